//go:build slow

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/tiered"
	"ottla/test/testenv"
)

const (
	beforeLoss = 100 // records of topic "r"
	afterwards = 120 // likewise, with those of the new cluster
)

// loseAll has a cluster write topic "r" and lose all its disks. Then a new cluster makes the topic
// anew from what the object store has, which fails now and then. damage may change that first.
// After so long the leader is killed for a moment.
func loseAll(t *testing.T, damage func(objstore.Store), killAfter time.Duration) *world {
	store := objstore.NewDirectory(vfs.NewMem(), "/cold")
	lost := newRemoteWorld(t, 1, 3, store)
	lost.startAll()
	lost.createReplicated("r", 3, 2, append(remoteTopic, "max.message.bytes=54321")...)
	lost.writeNumbered(0, beforeLoss)
	lost.stopAll()
	damage(store)

	w := newRemoteWorld(t, 2, 3, &badStore{Store: store, rng: rand.New(rand.NewPCG(2, uint64(killAfter)))})
	w.startAll()
	if settings := w.restore("r", 3); settings.Partitions != 1 || settings.Config["max.message.bytes"] != "54321" {
		t.Fatalf("the store has the settings %v", settings)
	}
	time.Sleep(killAfter)
	leader := w.leaderOf("r")
	leader.kill()
	if err := leader.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.writeNumbered(beforeLoss, afterwards)
	return w
}

// writeNumbered writes records with the numbers [from, to) to topic "r", and returns when they are
// copied to remote storage.
func (w *world) writeNumbered(from, to int) {
	w.t.Helper()
	cl := w.writer()
	defer cl.Close()
	for i := from; i < to; i++ {
		r := &kgo.Record{Topic: "r", Value: fmt.Appendf(nil, "%0200d", i)}
		until(w.t, "write", func() error { return cl.ProduceSync(w.t.Context(), r).FirstErr() })
	}
	time.Sleep(time.Minute)
}

// TestRestoredFromRemoteStorage: all replicas of a restored topic have the records at their old
// offsets, and go on behind them, whenever the restoration was interrupted.
func TestRestoredFromRemoteStorage(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, killAfter := range []time.Duration{0, time.Second, 5 * time.Second, 10 * time.Second, 20 * time.Second, time.Minute} {
		t.Run(killAfter.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := loseAll(t, func(objstore.Store) {}, killAfter)
				defer w.stopAll()
				w.readNumbered(0, afterwards)
				w.awaitInSync("r", 3)
				w.leaderOf("r").kill()
				time.Sleep(time.Minute)
				w.readNumbered(0, afterwards)
			})
		})
	}
}

// TestRestoredWithGap: the store has lost the records of a segment. All others are restored.
func TestRestoredWithGap(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var want []int64
		w := loseAll(t, func(store objstore.Store) {
			var segments []tiered.SegmentName
			for o, err := range store.List(t.Context(), "") {
				if err != nil {
					t.Fatal(err)
				}
				if name, suffix, _ := tiered.ParseSegmentName(o.Name); suffix == tiered.LogSuffix {
					segments = append(segments, name)
				}
			}
			gone := len(segments) / 2
			if err := store.Delete(t.Context(), segments[gone].String()+tiered.LogSuffix); err != nil {
				t.Fatal(err)
			}
			for offset := range int64(afterwards) {
				if offset < segments[gone].BaseOffset || offset >= segments[gone+1].BaseOffset {
					want = append(want, offset)
				}
			}
		}, time.Minute)
		defer w.stopAll()
		cl := w.client(kgo.ConsumeTopics("r"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var got []int64
		for len(got) < len(want) && ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if got = append(got, r.Offset); strings.TrimLeft(string(r.Value), "0") != strings.TrimLeft(fmt.Sprint(r.Offset), "0") {
					t.Errorf("offset %d has %s", r.Offset, r.Value)
				}
			})
		}
		if !slices.Equal(got, want) {
			t.Errorf("the restored topic has the offsets %v, want %v", got, want)
		}
	})
}

// TestLostReplicaInRemoteStorage: a partition's only replica has vanished from its disk. Who elects
// it all the same gets what the object store has, which is all.
func TestLostReplicaInRemoteStorage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 3, objstore.NewDirectory(vfs.NewMem(), "/cold"))
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, beforeLoss)
		leader := w.leaderOf("r")
		leader.stop()
		leader.loseDirectory("/data/r-0")
		if err := leader.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if p, err := w.partition("r"); err != nil || p.Leader >= 0 {
			t.Fatalf("the partition is led by %d (%v)", p.Leader, err)
		}
		w.electUnclean("r")
		w.writeNumbered(beforeLoss, afterwards)
		w.readNumbered(0, afterwards)
	})
}

// TestRestoredForgetsProducers: the new cluster may give out the ids of the lost one's producers.
// The log knows no sequence or epoch of theirs, not even of one whose transaction the restore
// aborts.
func TestRestoredForgetsProducers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := restoreAfter(t, func(lost *world) {
			cl := lost.client(kgo.TransactionalID("open"))
			defer cl.Close()
			lost.writeWithin(cl, "first", nil, kgo.TryCommit) // raises the epoch
			lost.writeWithin(cl, "second", valuesOf("beside", 10), kgo.TryCommit)
		}, func(objstore.Store) {})
		time.Sleep(10 * time.Second)
		req := kmsg.NewPtrDescribeProducersRequest()
		req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "r", Partitions: []int32{0}}}
		known := mustAsk[*kmsg.DescribeProducersResponse](w.leaderOf("r"), req).Topics[0].Partitions[0].ActiveProducers
		if len(known) != 1 || known[0].ProducerEpoch != 0 || known[0].LastSequence != -1 || known[0].CurrentTxnStartOffset != -1 {
			t.Errorf("the partition knows the producers %+v, want only a blank one whose transaction is aborted", known)
		}
	})
}
