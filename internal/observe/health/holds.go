package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/protocol"
)

const (
	// LongHold is how long retention or compaction waits for a reader before that is a problem.
	LongHold = time.Hour
	// MissShown is for how long an overridden hold, or what a share group has missed, is a problem.
	MissShown = 24 * time.Hour
)

// Holds say how retention and compaction on a broker meet tables and share groups.
type Holds struct {
	Now    time.Time
	Held   []HeldPartition // in any order
	Missed []QueueMiss     // in the partitions that the broker leads, in any order
	Full   bool            // the metadata has hardly space for the holds of more share groups
}

// A HeldPartition has records that a reader needs from Offset on.
type HeldPartition struct {
	Reader     protocol.Reader
	Topic      string
	Partition  int32
	Offset     int64
	Compaction bool // it is about compaction, and not about retention
	// Since is when the wait for the reader began, and OverriddenAt when a short disk last ended
	// it. Each may be zero.
	Since, OverriddenAt time.Time
}

// A QueueMiss is what a share group has missed in one partition.
type QueueMiss struct {
	Reader protocol.Reader
	Jobs   protocol.MissedJobs
}

// problems lists at most one problem of each kind. Only Means names readers and topics.
func (h *Holds) problems(node int32) (out []Problem) {
	add := func(p Problem) {
		p.OfNode = true
		out = append(out, p)
	}
	if held := h.where(func(p *HeldPartition) bool { return !p.OverriddenAt.IsZero() && h.Now.Sub(p.OverriddenAt) < MissShown }); len(held) > 0 {
		add(Problem{Kind: HoldOverridden, Severity: Critical, Path: brokersPage,
			What: fmt.Sprintf("A disk of broker %d ran short, and records were removed that a table or queue may still need", node),
			Means: fmt.Sprintf("The broker has stopped waiting for %s. Free space on the disk. %s shows what the reader has missed.",
				describeHeld(held), describeCommand(held[0].Reader))})
	}
	if held := h.where(func(p *HeldPartition) bool { return !p.Since.IsZero() && h.Now.Sub(p.Since) >= LongHold }); len(held) > 0 {
		add(Problem{Kind: RetentionHeld, Severity: Warning, Path: brokersPage,
			What: fmt.Sprintf("Retention or compaction on broker %d has long been waiting for a table or queue", node),
			Means: fmt.Sprintf("For up to %s it has waited for %s. The records stay until the disk runs short. %s shows why the reader is behind. "+
				"Let it continue, delete it, or set ottla.retention.wait.for.readers=false on the topic.",
				humanize.Duration(h.Now.Sub(held[0].Since)), describeHeld(held), describeCommand(held[0].Reader))})
	}
	if h.Full {
		out = append(out, Problem{Kind: RetentionHeld, Severity: Warning, Path: groupsPage, subject: "full",
			What:  "The metadata has hardly space to make retention wait for another queue",
			Means: "Retention and compaction will not wait for further partitions of share groups. Delete the share groups that are no longer used."})
	}
	if p, ok := h.missed(node); ok {
		add(p)
	}
	return out
}

// where returns the held partitions that pass, the longest wait first.
func (h *Holds) where(passes func(*HeldPartition) bool) []HeldPartition {
	held := slices.DeleteFunc(slices.Clone(h.Held), func(p HeldPartition) bool { return !passes(&p) })
	slices.SortFunc(held, func(a, b HeldPartition) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Reader.Name, b.Reader.Name))
	})
	return held
}

// describeHeld names each reader once, with its first partition.
func describeHeld(held []HeldPartition) string {
	var names []string
	named := map[protocol.Reader]bool{}
	for _, p := range held {
		if named[p.Reader] {
			continue
		}
		cleanup := "retention"
		if named[p.Reader] = true; p.Compaction {
			cleanup = "compaction"
		}
		names = append(names, fmt.Sprintf("%s (%s of %s-%d, from offset %d)", p.Reader, cleanup, p.Topic, p.Partition, p.Offset))
	}
	return list(names, len(names))
}

func describeCommand(r protocol.Reader) string {
	return "`" + quote.Command("ottla "+string(r.Kind)+" describe", "", fmt.Sprintf("%.255s", r.Name)) + "`"
}

func (h *Holds) missed(node int32) (_ Problem, ok bool) {
	recent := slices.DeleteFunc(slices.Clone(h.Missed), func(m QueueMiss) bool { return h.Now.Sub(time.UnixMilli(m.Jobs.AtMs)) >= MissShown })
	if len(recent) == 0 {
		return Problem{}, false
	}
	slices.SortFunc(recent, func(a, b QueueMiss) int {
		return cmp.Or(cmp.Compare(a.Reader.Name, b.Reader.Name), cmp.Compare(a.Jobs.Topic, b.Jobs.Topic), cmp.Compare(a.Jobs.Partition, b.Jobs.Partition))
	})
	var names []string
	for _, m := range slices.CompactFunc(recent, func(a, b QueueMiss) bool { return a.Reader == b.Reader }) {
		names = append(names, fmt.Sprintf("%s (%s)", m.Reader, m.Jobs))
	}
	return Problem{Kind: QueueMissed, Severity: Warning, Path: groupsPage,
		What: fmt.Sprintf("Jobs on broker %d were removed before a queue had finished them", node),
		Means: fmt.Sprintf("They will not be delivered to %s. %s lists all partitions. Produce the jobs again if they are needed. "+
			"Trims, retention.bytes and a disk that runs short do not wait for a queue.", list(names, len(names)), describeCommand(recent[0].Reader))}, true
}
