//go:build chaos

package chaos

import (
	"flag"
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
// acknowledged with acks=all is lost, and of acks=1 only what was acknowledged just before.
func TestPowerCut(t *testing.T) {
	c := startCluster(t)
	all := startProducers(c, "all")
	one := startProducers(c, "one", kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	rng := rand.New(rand.NewPCG(*seedFlag, 0))
	var cuts []time.Duration
	for range *cutsFlag {
		all.awaitAnswers()
		one.awaitAnswers()
		pause(t.Context(), time.Duration(rng.IntN(3000))*time.Millisecond)
		cuts = append(cuts, c.now())
		c.cutAllPower()
		for _, n := range c.nodes {
			n.restorePower()
		}
		c.awaitInSync()
	}
	all.finishProducing()
	one.finishProducing()
	all.check()
	one.checkLossBefore(cuts)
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
