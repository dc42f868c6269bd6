package system

import (
	"fmt"
	"slices"
	"sync"
	"time"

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
			if isNew && isRefusal(err) && !ignoresSequences(err) && r.history.mustKnowAllProducers(to) {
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

// mustKnowAllProducers reports whether each replica of a partition can tell a new producer from one
// that it has forgotten. One that has missed records cannot, nor one of a recreated topic.
func (h *history) mustKnowAllProducers(p *partition) bool {
	return !h.isLossy(p) && get(h, func() bool {
		now := time.Now()
		mayBeGone := func(e *entry) bool { return e.mayBeDeleted(now) || e.mayBeCompacted(now) }
		return !h.damaged && p.mirrored == nil && !p.topic.wasRecreated() && !slices.ContainsFunc(p.entries, mayBeGone)
	})
}
