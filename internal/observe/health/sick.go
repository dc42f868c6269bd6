package health

import (
	"cmp"
	"fmt"
)

// Sickness is what a broker knows about brokers that run and hold others up.
type Sickness struct {
	// Evicted is the follower that this broker keeps out of its ISRs. Demoted is the broker whose
	// leaderships the controller has moved.
	Evicted, Demoted SickBroker
	// StalledDirs are the paths of this node's directories whose disk completes no write, or
	// no read.
	StalledDirs []string
	// FullMetadataDir is the directory in which the metadata log waits for free space, or empty.
	FullMetadataDir string
	// Isolated says that this broker refuses clients, because its metadata is stale.
	Isolated bool
}

// A SickBroker is a broker and what is wrong with it. The zero value is none.
type SickBroker struct {
	ID    int32
	Cause string // as in the label cause of the metrics
	Path  string // of the directory, if that is known
}

func (b SickBroker) symptom() string {
	disk := "a disk"
	if b.Path != "" {
		disk = "the disk of " + b.Path
	}
	return cmp.Or(map[string]string{
		"silent":       "it does not respond",
		"late":         "it stopped replicating",
		"slow":         "it is much slower than its peers",
		"disk_stalled": disk + " is stalled",
		"disk_full":    disk + " is full",
	}[b.Cause], b.Cause)
}

func (s *Sickness) problems(node int32) (out []Problem) {
	add := func(sick int32, subject string, p Problem) { // the symptom may change, so it is not in the subject
		p.Kind, p.Path, p.subject, p.Culprit = BrokerSick, brokersPage, subject, nodeCulprit(sick)
		out = append(out, p)
	}
	if b := s.Demoted; b.Cause != "" {
		add(b.ID, fmt.Sprintf("broker %d demoted", b.ID), Problem{Severity: Warning, What: fmt.Sprintf("Broker %d is demoted: %s", b.ID, b.symptom()),
			Means: "Other in-sync replicas lead in its place. Check its process, disks and network."})
	}
	if b := s.Evicted; b.Cause != "" {
		add(b.ID, fmt.Sprintf("broker %d evicted", b.ID), Problem{Severity: Warning, OfNode: true, What: fmt.Sprintf("Broker %d is evicted by broker %d: %s", b.ID, node, b.symptom()),
			Means: "It stays out of the ISRs that can do without it until it has been well for a while. Check its process, disks and network."})
	}
	for _, path := range s.StalledDirs {
		add(node, path+" stalled", Problem{Severity: Critical, OfNode: true, Unready: s.Isolated, What: fmt.Sprintf("The disk of %s on node %d is stalled", path, node),
			Means: "All its writes hang, or all its reads. Check the device, and what else uses it."})
	}
	if path := s.FullMetadataDir; path != "" {
		add(node, path+" full", Problem{Severity: Critical, OfNode: true, Unready: s.Isolated, What: fmt.Sprintf("The metadata disk %s of node %d is full", path, node),
			Means: "The node cannot follow the metadata. Remove what is not ottla's, or stop the node and run `ottla log free`."})
	}
	return out
}
