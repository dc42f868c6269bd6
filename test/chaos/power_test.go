//go:build chaos

package chaos

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"ottla/test/chaos/history"
)

var cutsFlag = flag.Int("cuts", 5, "how often the power of all nodes is cut")

// TestPowerCut cuts the power of all nodes at the same time, again and again. Nothing that was
// acknowledged with acks=all is lost, and of acks=1 only what was acknowledged just before. Nothing
// that was read vanishes, and no group skips a record.
func TestPowerCut(t *testing.T) {
	c := startCluster(t)
	all := startProducers(c, "all")
	acks1 := []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}
	one := startProducers(c, "one", acks1...)
	unread := startProducers(c, "unread", acks1...) // only the background sync saves its records
	all.startConsumers()
	one.startConsumers()
	rng := rand.New(rand.NewPCG(*seedFlag, 0))
	var cuts []time.Duration
	for range *cutsFlag {
		all.awaitAnswers()
		one.awaitAnswers()
		unread.awaitAnswers()
		pause(t.Context(), time.Duration(rng.IntN(3000))*time.Millisecond)
		cuts = append(cuts, c.now())
		c.cutAllPower()
		for _, n := range c.nodes {
			n.restorePower()
		}
		c.awaitInSync()
	}
	all.awaitCommits()
	one.awaitCommits()
	one.stopAndAwaitVisible()
	all.finishConsuming(all.finishProducing())
	one.finishConsuming(one.finishProducing())
	unread.finishProducing()
	all.check()
	one.check(history.Lost, history.Doubled, history.Reordered, history.Moved)
	one.checkLossBefore(cuts)
	unread.checkLossBefore(cuts)
}

// awaitCommits waits until each group has committed more in each partition. A member does not
// repeat a commit that a power cut has interrupted, so it needs further records.
func (w *clients) awaitCommits() {
	w.t.Helper()
	for group := range protocols {
		before := w.committed(group)
		w.cluster.await("the groups commit again", func(context.Context) error {
			for p, offset := range w.committed(group) {
				if offset <= before[p] {
					return fmt.Errorf("%s has stopped at offset %d of partition %d", group, offset, p)
				}
			}
			return nil
		})
	}
}

// stopAndAwaitVisible stops the producers, and waits until the reader has their last records. Those
// of acks=1 are acknowledged before they count for the end offset.
func (w *clients) stopAndAwaitVisible() {
	w.t.Helper()
	since := w.cluster.now() // earlier records may be lost
	w.awaitAnswers()
	w.stopProducing()
	w.producing.Wait()
	w.cluster.await("the reader has the last records", func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for p, position := range w.position {
			if slices.ContainsFunc(w.partitions[p].Sent, func(s history.Send) bool { return s.Acknowledged >= since && s.Offset >= position }) {
				return fmt.Errorf("it is at offset %d of partition %d", position, p)
			}
		}
		return nil
	})
}

// cutAllPower cuts the power of all nodes at the same time.
func (c *cluster) cutAllPower() {
	c.t.Helper()
	var all errgroup.Group
	for _, n := range c.nodes {
		all.Go(n.cutPower)
	}
	if err := all.Wait(); err != nil {
		c.t.Fatal(err)
	}
}

// checkLossBefore says how long before one of the moments the records were acknowledged that are
// lost. That is a second at most, but several on a machine that has no time.
func (w *clients) checkLossBefore(moments []time.Duration) {
	const late = 500 * time.Millisecond // a busy client may hear of an acknowledgement after the cut
	lost, oldest := 0, time.Duration(0)
	for i := range w.partitions {
		kept := map[history.Value]bool{}
		for _, v := range w.partitions[i].Log {
			kept[v] = true
		}
		for _, s := range w.partitions[i].Sent {
			if s.Offset == history.Unknown || kept[s.Value] {
				continue
			}
			lost++
			next, _ := slices.BinarySearch(moments, s.Acknowledged-late)
			if next == len(moments) {
				w.t.Errorf("partition %d: lost without a reason: %v, acknowledged after %v", i, s.Value, s.Acknowledged)
				continue
			}
			oldest = max(oldest, moments[next]-s.Acknowledged)
		}
	}
	w.t.Logf("with acks=1, %d records are lost; the oldest was acknowledged %v before", lost, oldest)
	if oldest > 5*time.Second {
		w.t.Error("that is too long before")
	}
}
