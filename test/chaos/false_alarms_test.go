//go:build chaos

package chaos

import (
	"context"
	"flag"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var saturateFlag = flag.Duration("saturate", 0, "how long each case of TestNoFalseAlarms lasts")

// mostShrinks is how often brokers may drop out of ISRs in one case of TestNoFalseAlarms.
const mostShrinks = 3

// TestNoFalseAlarms writes as fast as it can while other processes saturate the cores and the disk.
// All nodes are equally slow, so none may be treated as sick. `make false-alarms` runs it.
func TestNoFalseAlarms(t *testing.T) {
	if *saturateFlag <= 0 {
		t.Skip("runs only with -saturate")
	}
	t.Run("near", func(t *testing.T) { checkNoFalseAlarms(t, 0) })
	t.Run("far", func(t *testing.T) { checkNoFalseAlarms(t, 100*time.Millisecond) })
}

func checkNoFalseAlarms(t *testing.T, roundTrip time.Duration) {
	c := newCluster(t, (*node).asDeployed, func(n *node) {
		n.own = append(n.own, "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0")
	})
	if all := hosts()[1 : nodes+1]; roundTrip > 0 {
		defer c.impair(all, all, impairment{delay: roundTrip / 2})()
	}
	c.start()
	c.createTopic(faultTopic, slices.Repeat(rotations(), 4), "min.insync.replicas=2",
		"segment.bytes=33554432", "retention.bytes=33554432", "file.delete.delay.ms=1000")
	c.awaitTopics(faultTopic)
	controller := c.awaitController()
	w := &alarmWatch{cluster: c, epochs: map[int32]int32{}}
	c.await("the leaders are known", w.poll)

	for range runtime.NumCPU() {
		defer keepRunning(t, "sha256sum", "/dev/zero")()
	}
	defer keepRunning(t, "dd", "if=/dev/zero", "of="+filepath.Join(t.TempDir(), "busy"), "bs=1M", "count=256", "conv=fsync,notrunc")()
	var written atomic.Int64
	defer c.flood(&written)()
	began := time.Now()
	for time.Since(began) < *saturateFlag && !t.Failed() {
		pause(t.Context(), 50*time.Millisecond)
		c.await("the leaders are known", w.poll)
	}
	t.Logf("%.1f MB/s for %.0fs, %d ISR shrink episodes", float64(written.Load())/1e6/time.Since(began).Seconds(), time.Since(began).Seconds(), w.shrinks)
	if now := c.awaitController(); now != controller {
		t.Errorf("the active controller changed from %d to %d", controller, now)
	}
	if written.Load() == 0 {
		t.Error("no record was acknowledged")
	}
}

// keepRunning runs a program again and again, until stop is called.
func keepRunning(t *testing.T, name string, args ...string) (stop func()) {
	return inBackground(func(ctx context.Context) {
		for ctx.Err() == nil {
			if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil && ctx.Err() == nil {
				t.Errorf("%s: %v: %s", name, err, out)
				return
			}
		}
	})
}

// flood writes as fast as it can until stop is called, and counts the acknowledged bytes.
func (c *cluster) flood(written *atomic.Int64) (stop func()) {
	cl := c.newClient(kgo.DefaultProduceTopic(faultTopic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProduceRequestTimeout(30*time.Second), kgo.MaxBufferedBytes(32<<20))
	return inBackground(func(ctx context.Context) {
		defer cl.Close()
		value := make([]byte, 10_000)
		for ctx.Err() == nil {
			cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				if err == nil {
					written.Add(int64(len(value)))
				}
			})
		}
	})
}

// An alarmWatch fails the test when the cluster treats a node as sick. Each node leads partitions,
// so the leader epochs also reveal a fencing between two polls. An ISR shrink that short is missed.
type alarmWatch struct {
	*cluster
	epochs  map[int32]int32 // the leader epoch of each partition
	out     map[int32]bool  // the brokers that are missing from an ISR
	shrinks int             // how often a broker has become one of those
}

func (w *alarmWatch) poll(ctx context.Context) error {
	brokers, all, err := w.viewOf(ctx, 1, faultTopic)
	if err != nil {
		return err
	}
	now := time.Now().Format("15:04:05.000")
	if len(brokers) < nodes {
		w.t.Errorf("%s a broker is fenced: %d are left", now, len(brokers))
	}
	out := map[int32]bool{}
	for _, p := range all {
		if epoch, known := w.epochs[p.Partition]; known && epoch != p.LeaderEpoch {
			w.t.Errorf("%s partition %d went from leader epoch %d to %d, and has leader %d", now, p.Partition, epoch, p.LeaderEpoch, p.Leader)
		}
		w.epochs[p.Partition] = p.LeaderEpoch
		for _, id := range p.Replicas {
			if !slices.Contains(p.ISR, id) {
				out[id] = true
			}
		}
	}
	for id := range out {
		if !w.out[id] {
			w.shrinks++
			w.t.Logf("%s broker %d left an ISR", now, id)
		}
	}
	w.out = out
	if w.shrinks > mostShrinks {
		w.t.Errorf("%d ISR shrink episodes, want at most %d", w.shrinks, mostShrinks)
	}
	return nil
}
