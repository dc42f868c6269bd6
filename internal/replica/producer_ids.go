package replica

import (
	"ottla/internal/metadata"
	"ottla/internal/storage"
)

// A log refuses a batch that would overtake its producer's first one, if it can tell that the
// producer is new: see [producerstate.State.CheckFirst]. This file has what the metadata adds to
// the log's own knowledge.

// ownIDSpan is how far from the next producer id those of this cluster are taken to lie. A cluster
// that ottla has formed begins at a random id below 2^48.
const ownIDSpan = 1 << 32

// isOwnProducer reports whether this cluster may have handed out a producer id. A producer that has
// moved here from another cluster continues the sequence that it had there.
func isOwnProducer(img *metadata.Image, id int64) bool {
	next := img.NextProducerID
	return next > 0 && id > next-ownIDSpan && id-ownIDSpan < next
}

// trackNewProducers tells the logs of the producer ids that the controller has assigned since the
// image before. A log that cannot tell new producers from forgotten ones can from then on.
func (s *Set) trackNewProducers(before, now *metadata.Image) {
	if before.NextProducerID < 0 || before.NextProducerID == now.NextProducerID {
		return
	}
	for p := range s.Partitions {
		if log := p.view.Load().log; log != nil {
			log.Producers().TrackFrom(before.NextProducerID)
		}
	}
}

// firstProducerIDOf returns the firstProducerID for a log that has just been opened. Only a
// snapshot keeps it over a restart. Without one, the topic may have replaced another before the
// broker's start.
func (p *Partition) firstProducerIDOf(log *storage.Log) (int64, error) {
	if p.producerIDAtStart <= p.firstProducerID {
		return p.firstProducerID, nil
	}
	if saved, err := log.HasProducerSnapshot(); saved || err != nil {
		return p.firstProducerID, err
	}
	return p.producerIDAtStart, nil
}

// untrackIfUnclean lets all producers of today continue if target's leader may lack acknowledged
// batches. Followers do so too, since they may lead later.
func (p *Partition) untrackIfUnclean(log *storage.Log, target *metadata.Partition) {
	if target.LeaderRecoveryState == metadata.Recovering {
		log.Producers().SetFirstID(p.set.Image().NextProducerID)
	}
}

// deletedTopics has the next producer id as of each deletion of a topic, by the topic's name. A
// producer with a lower id may continue its sequence in a new topic of that name. Only the
// goroutine that applies the metadata uses it.
type deletedTopics map[string]int64

// maxDeletedTopics bounds deletedTopics to 3 MB.
const maxDeletedTopics = 10_000

// add notes a deletion. At the limit it forgets a random other one.
func (d deletedTopics) add(name string, nextProducerID int64) {
	for other := range d {
		if len(d) < maxDeletedTopics {
			break
		}
		delete(d, other)
	}
	d[name] = nextProducerID
}
