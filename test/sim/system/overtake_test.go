//go:build slow

package system

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func drawOvertake(d *draw) string {
	return fmt.Sprintf("topic=%s for=%v every=%s", d.topicName(), d.between(d.length/2, d.length), pick(d, "400ms", "1s"))
}

// overtake produces to partition 0 of a topic as the Java client does. It sends five batches
// "every" so often, and refreshes its metadata while they are in flight. If that names another
// leader, it sends a sixth batch there, and only then retries the five. Two of three times they are
// the first batches of a new producer id. All six have to be stored, in their order.
func overtake(r *run, s step) {
	p, refresher, to := r.newProducer(s), r.newClient(), r.topic(s.text("topic")).partition(0)
	defer p.close()
	defer refresher.close()
	if p.init(-1, -1) != nil {
		return
	}
	var recent []*batch
	r.during(s, s.duration("every"), func() bool {
		if p.conns[p.leaders[to]] == nil {
			_, _ = p.listOffset(to, latestOffset) // connects to the leader
			return !r.history.isDeleted(to)
		}
		batches := p.newBatches(to, retriedBatches+1)
		leader, epoch, responded := p.leaders[to], p.epochs[to], make(chan struct{})
		var refreshing sync.WaitGroup
		refreshing.Go(func() { refresher.sendToSuccessor(batches[retriedBatches], leader, epoch, responded) })
		acknowledged := p.pipeline(batches[:retriedBatches])
		close(responded)
		refreshing.Wait()

		isNew := len(recent) == 0
		var err error
		if recent, err = p.sendRest(batches, acknowledged, recent); err != nil {
			p.checkRefusal(err, to, recent)
			if isNew && isRefusal(err) && !ignoresSequences(err) && r.history.mustKnowAllProducers(to) && !r.letsContinue(to, p.id) {
				r.fail("order", "%v refuses one of the first batches of producer %d: %v", to, p.id, err)
			}
		}
		if err == nil && p.rng.IntN(3) == 0 {
			return true
		}
		recent = nil
		return p.init(-1, -1) == nil
	})
}

// sendToSuccessor asks the other brokers for the successor of a leader until stop is closed, and
// sends it a batch once.
func (c *client) sendToSuccessor(b *batch, leader, epoch int32, stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(200 * time.Millisecond):
		}
		if c.bootstrap = c.bootstrap%int32(c.brokers) + 1; c.bootstrap == leader {
			continue
		}
		states, _ := c.metadata(c.bootstrap)
		if now := states[b.partition.partitionID]; now.epoch > epoch && now.leader > 0 && now.leader != leader {
			_, err := call[*kmsg.ProduceResponse](c, now.leader, b.request(nil, -1))
			c.logf("sequence %d of producer %d overtakes five batches to %v: error %v", b.entries[0].sequence, b.entries[0].producer, b.partition, err)
			return
		}
	}
}

// keepQuiet writes a batch to each partition of a topic, and the next one only "for" some time
// later. As in librdkafka, its sequences belong to the topic's name, so they continue in a
// recreated topic. librdkafka takes OUT_OF_ORDER_SEQUENCE_NUMBER as fatal then, and Apache Kafka
// accepts the batch whatever has become of the first.
func keepQuiet(r *run, s step) {
	p, topic := r.newProducer(s), r.topic(s.text("topic"))
	defer p.close()
	if p.init(-1, -1) != nil {
		return
	}
	before := topic.allPartitions()
	for _, to := range before {
		if p.send(p.newBatch(to, nil)) != nil {
			return
		}
	}
	if !r.sleep(s.duration("for")) {
		return
	}
	after := topic.allPartitions()
	for i, to := range after[:min(len(before), len(after))] {
		p.sequences[to] = p.sequences[before[i]]
		err := p.send(p.newBatch(to, nil))
		// A leader that loses batches without an election cannot know that.
		if errors.Is(err, kerr.OutOfOrderSequenceNumber) && !r.history.isLossy(to) && !r.history.isLossy(before[i]) {
			r.fail("sequence", "%v refuses the second batch of the quiet producer %d: %v", to, p.id, err)
		}
	}
}

// mustKnowAllProducers reports whether each replica of a partition can tell a new producer from one
// that it has forgotten. One that has missed records cannot, nor one of a recreated topic.
func (h *history) mustKnowAllProducers(p *partition) bool {
	return !h.isLossy(p) && get(h, func() bool {
		now := time.Now()
		mayBeGone := func(e *entry) bool { return e.mayBeDeleted(now) || e.mayBeCompacted(now) }
		return !h.damaged && p.mirrored == nil && !p.topic.wasRecreated() && !slices.ContainsFunc(p.entries, mayBeGone)
	})
}

// letsContinue reports whether a node's metadata lets a producer begin at any sequence, as after a
// leader recovery. The tests of package metadata hold that it does so for no other cause.
func (r *run) letsContinue(p *partition, producerID int64) bool {
	return slices.ContainsFunc(r.machines, func(m *machine) bool {
		node := m.node()
		return node != nil && producerID < node.View().Image().FirstProducerID(p.topicName, p.index)
	})
}
