package replica

import (
	"slices"

	"ottla/internal/metadata"
)

// A log refuses a batch that would overtake its producer's first one, if it can tell that the
// producer is new: see [producerstate.State.CheckFirst]. This file has what the metadata adds to
// the log's own knowledge, besides [metadata.Image.FirstProducerID].

// ownIDSpan is how far from the next producer id those of this cluster are taken to lie. A cluster
// that ottla has formed begins at a random id below 2^48.
const ownIDSpan = 1 << 32

// isOwnProducer reports whether a producer id is taken for one of this cluster. A producer that has
// moved here from another cluster continues the sequence that it had there. mirrored says that the
// partition has been a copy of another cluster's.
func isOwnProducer(img *metadata.Image, mirrored bool, id int64) bool {
	next := img.NextProducerID
	if next < ownIDSpan { // the ids began at 0, as in all clusters that Apache Kafka has formed
		return id < next && !mirrored
	}
	return id > next-ownIDSpan && id-ownIDSpan < next // the image may lack its block yet
}

// trackNewProducers tells the logs of the producer ids that the controller has assigned since the
// image before. A log that cannot tell new producers from forgotten ones can from then on.
func (s *Set) trackNewProducers(before, now *metadata.Image) {
	if before.NextProducerID < 0 || before.NextProducerID == now.NextProducerID {
		return
	}
	for p := range s.Partitions {
		if log := p.view.Load().log; log != nil && log.Producers().TrackFrom(before.NextProducerID) {
			p.beganTracking = true
		}
	}
}

// untrackOnRejoin takes back what trackNewProducers has told a replica that was out of sync. Its
// metadata may have been behind when it skipped deleted or compacted batches, as after a pause.
// Their producers then have ids from blocks of which it has learned later. A delta with several
// changes of the partition may hide that the replica has left the ISR.
func (p *Partition) untrackOnRejoin(c metadata.PartitionChange, img *metadata.Image) {
	if !p.beganTracking || c.Old == nil || !slices.Contains(c.New.ISR, p.set.nodeID) {
		return
	}
	if slices.Contains(c.Old.ISR, p.set.nodeID) && c.New.PartitionEpoch <= c.Old.PartitionEpoch+1 {
		return
	}
	p.beganTracking = false
	if log := p.view.Load().log; log != nil {
		log.Producers().SetFirstID(img.NextProducerID)
	}
}

// UntrackProducer is [storage.Producers.Untrack]. It does nothing if the log is not open.
func (p *Partition) UntrackProducer(id int64) {
	if log := p.view.Load().log; log != nil {
		log.Producers().Untrack(id)
	}
}

// IsProducerTooMany is [storage.Producers.IsTooMany]; false if the log is not open.
func (p *Partition) IsProducerTooMany(id int64) bool {
	log := p.view.Load().log
	return log != nil && log.Producers().IsTooMany(id)
}
