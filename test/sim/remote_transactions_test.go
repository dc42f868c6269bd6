//go:build slow

package sim

import (
	"context"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/tiered"
)

// A compactedTopic is topic "r" of one broker, which is compacted and in remote storage. It knows
// what the topic has to say.
type compactedTopic struct {
	w      *world
	t      *testing.T
	store  objstore.Store
	plain  *kgo.Client
	want   map[string]string
	phases int
}

// withCompactedTopic calls run with a compactedTopic that has these settings, too.
func withCompactedTopic(t *testing.T, store objstore.Store, run func(c *compactedTopic), settings ...string) {
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 1, store)
		for _, n := range w.nodes {
			n.settings["transaction.state.log.replication.factor"], n.settings["transaction.state.log.min.isr"] = "1", "1"
			n.settings["share.coordinator.state.topic.replication.factor"], n.settings["offsets.topic.replication.factor"] = "1", "1"
			n.settings["log.cleaner.backoff.ms"], n.settings["log.cleaner.dedupe.buffer.size"] = "5000", "1048577"
			// Hours may pass.
			n.settings["remote.log.manager.task.interval.ms"], n.settings["log.retention.check.interval.ms"] = "5000", "5000"
			n.settings["metadata.max.idle.interval.ms"] = "60000"
		}
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, append([]string{"remote.storage.enable=true", "internal.segment.bytes=2000", "min.cleanable.dirty.ratio=0.01"}, settings...)...)
		c := &compactedTopic{t: t, w: w, store: store, want: map[string]string{}}
		c.plain = c.w.client(kgo.ProducerLinger(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer c.plain.Close()
		run(c)
	})
}

// put writes a value, or deletes it if it is empty.
func (c *compactedTopic) put(cl *kgo.Client, key, value string) {
	c.t.Helper()
	r := &kgo.Record{Topic: "r", Key: []byte(key), Value: []byte(value)}
	if value == "" {
		r.Value = nil
	}
	if err := cl.ProduceSync(c.t.Context(), r).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
}

// transact writes a value in a transaction.
func (c *compactedTopic) transact(cl *kgo.Client, key, value string, end kgo.TransactionEndTry) {
	c.t.Helper()
	if err := cl.BeginTransaction(); err != nil {
		c.t.Fatal(err)
	}
	c.put(cl, key, value)
	if err := cl.EndTransaction(c.t.Context(), end); err != nil {
		c.t.Fatal(err)
	}
}

// fill writes some segments, of always the same keys.
func (c *compactedTopic) fill() {
	c.t.Helper()
	for i := range 20 {
		c.want[fmt.Sprint("fill-", i)] = fmt.Sprintf("%0300d", c.phases)
		c.put(c.plain, fmt.Sprint("fill-", i), c.want[fmt.Sprint("fill-", i)])
	}
	c.phases++
	c.want["phase"] = fmt.Sprint(c.phases)
	c.put(c.plain, "phase", c.want["phase"])
}

// check reads the topic from its beginning.
func (c *compactedTopic) check() {
	c.t.Helper()
	if got := c.w.table(c.phases); !maps.Equal(got, c.want) {
		for key, value := range got {
			if c.want[key] != value {
				c.t.Errorf("%s is %q, want %q", key, value, c.want[key])
			}
		}
		for key, value := range c.want {
			if _, there := got[key]; !there {
				c.t.Errorf("%s is lost, want %q", key, value)
			}
		}
	}
}

func memoryStore() objstore.Store { return objstore.NewDirectory(vfs.NewMem(), "/cold") }

// TestRemoteCompactionAfterAbort: a producer aborts a transaction. Later it deletes a value in one
// that it commits. The value does not rise again when the tombstone goes.
func TestRemoteCompactionAfterAbort(t *testing.T) {
	t.Parallel()
	withCompactedTopic(t, memoryStore(), func(c *compactedTopic) {
		cl := c.w.teller("teller")
		defer cl.Close()
		c.put(c.plain, "deleted", "old")
		c.transact(cl, "aborted", "never", kgo.TryAbort)
		time.Sleep(time.Minute) // until that is a segment of its own in the store
		c.transact(cl, "deleted", "", kgo.TryCommit)
		for range 4 {
			c.fill()
			time.Sleep(6 * time.Minute)
		}
		c.check()
	}, "cleanup.policy=compact", "local.retention.ms=1000", "delete.retention.ms=300000")
}

// TestCompactionOfCopiedTransaction: a topic had the policy delete when its segments were copied.
// One of them has records of a transaction that was aborted in the next segment. They replace
// nothing when the topic is compacted.
func TestCompactionOfCopiedTransaction(t *testing.T) {
	t.Parallel()
	withCompactedTopic(t, memoryStore(), func(c *compactedTopic) {
		cl := c.w.teller("teller")
		defer cl.Close()
		c.abortAcrossSegments(cl)
		time.Sleep(20 * time.Second)
		alter(c.t, c.plain, "cleanup.policy=compact")
		time.Sleep(time.Minute)
		alter(c.t, c.plain, "local.retention.ms=1000")
		c.fill()
		time.Sleep(time.Minute)
		c.check()
	}, "cleanup.policy=delete", "local.retention.ms=3600000")
}

// TestRemoteCompactionFromWithinBatch: records are deleted up to the middle of a batch. The other
// records of the batch are still there when remote storage was compacted.
func TestRemoteCompactionFromWithinBatch(t *testing.T) {
	t.Parallel()
	withCompactedTopic(t, memoryStore(), func(c *compactedTopic) {
		var batch []*kgo.Record
		for i := range 4 {
			batch = append(batch, &kgo.Record{Topic: "r", Key: fmt.Append(nil, i), Value: []byte("one of four")})
		}
		if err := c.plain.ProduceSync(c.t.Context(), batch...).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
		c.want["2"], c.want["3"] = "one of four", "one of four"
		c.fill()
		time.Sleep(time.Minute)
		c.w.deleteRecords(c.w.leaderOf("r"), "r", 2)
		c.fill()
		time.Sleep(time.Minute)
		c.check()
	}, "cleanup.policy=compact,delete", "local.retention.ms=1000")
}

// TestRemoteCompactionOfManyKeys: a topic had the policy delete when its segments were copied, and
// has more keys than fit into log.cleaner.dedupe.buffer.size. It takes several rounds to compact
// it.
func TestRemoteCompactionOfManyKeys(t *testing.T) {
	t.Parallel()
	withCompactedTopic(t, memoryStore(), func(c *compactedTopic) {
		const keys = 30_000 // a MiB has room for 22,000
		for range 2 {
			for i := 0; i < keys; i += 1000 {
				batch := make([]*kgo.Record, 1000)
				for j := range batch {
					batch[j] = &kgo.Record{Topic: "r", Key: fmt.Append(nil, i+j), Value: []byte("value")}
				}
				if err := c.plain.ProduceSync(c.t.Context(), batch...).FirstErr(); err != nil {
					c.t.Fatal(err)
				}
			}
		}
		time.Sleep(time.Minute)
		before := c.stored()
		alter(c.t, c.plain, "cleanup.policy=compact")
		time.Sleep(time.Minute)
		if after := c.stored(); after > before*2/3 {
			c.t.Errorf("the store has %d bytes, and had %d before each second record was replaced", after, before)
		}
	}, "cleanup.policy=delete", "local.retention.ms=1000")
}

// stored returns how many bytes of records the store has.
func (c *compactedTopic) stored() (n int64) {
	for o, err := range c.store.List(c.t.Context(), "") {
		if err != nil {
			c.t.Fatal(err)
		}
		if strings.HasSuffix(o.Name, tiered.LogSuffix) {
			n += o.Size
		}
	}
	return n
}

// A stallingStore takes two minutes for the first indexes that are read from it.
type stallingStore struct {
	objstore.Store
	stalled atomic.Bool
}

func (s *stallingStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if strings.HasSuffix(name, tiered.IndexesSuffix) && !s.stalled.Swap(true) {
		time.Sleep(2 * time.Minute)
	}
	return s.Store.Get(ctx, name, off, n)
}

// TestMarkerLeavesDiskDuringRemoteCompaction is TestCompactionOfCopiedTransaction, but the segment
// with the marker is copied and leaves the disk when the store is already being compacted.
func TestMarkerLeavesDiskDuringRemoteCompaction(t *testing.T) {
	t.Parallel()
	withCompactedTopic(t, &stallingStore{Store: memoryStore()}, func(c *compactedTopic) {
		cl := c.w.teller("teller")
		defer cl.Close()
		c.transact(cl, "earlier", "aborted", kgo.TryAbort) // the round begins with these indexes
		c.abortAcrossSegments(cl)
		time.Sleep(20 * time.Second)
		alter(c.t, c.plain, "cleanup.policy=compact")
		time.Sleep(10 * time.Second)
		alter(c.t, c.plain, "local.retention.ms=1000")
		c.fill()
		time.Sleep(3 * time.Minute)
		c.check()
	}, "cleanup.policy=delete", "local.retention.ms=3600000")
}

// abortAcrossSegments gives key k a value, and then another in a transaction that is aborted in a
// later segment.
func (c *compactedTopic) abortAcrossSegments(cl *kgo.Client) {
	c.want["k"] = "committed"
	c.put(c.plain, "k", "committed")
	if err := cl.BeginTransaction(); err != nil {
		c.t.Fatal(err)
	}
	c.put(cl, "k", "aborted")
	c.fill()
	if err := cl.EndTransaction(c.t.Context(), kgo.TryAbort); err != nil {
		c.t.Fatal(err)
	}
}

// TestAbortedCompactedBeforeTiering: only the follower has compacted an aborted transaction away
// when tiered storage is enabled. It deletes its first segments for the leader's copies, which have
// the aborted record, and hides that when it leads.
func TestAbortedCompactedBeforeTiering(t *testing.T) {
	t.Parallel()
	settings := []string{"cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "local.retention.ms=86400000"}
	withAbsence(t, settings, func(a *absence) {
		a.leader.stop()
		a.leader.settings["log.cleaner.backoff.ms"] = "86400000"
		a.restart(a.leader)
		until(a.t, "elect a leader", func() error { return a.w.tryElect(a.leader, "r", preferred) })
		a.writeDistinct("first", 1) // the first batch of a leader epoch keeps its header
		a.begin("k", "aborted")
		a.writeDistinct("a", 30)
		a.end(kgo.TryAbort)
		a.want["later"] = "committed"
		for range 5 { // so do the last five of a producer
			a.transact(a.txn, "later", "committed", kgo.TryCommit)
		}
		a.compactFor(3, 10*time.Second)
		a.w.change("remote.storage.enable=true", "min.cleanable.dirty.ratio=1", "local.retention.bytes=14000")
		time.Sleep(30 * time.Second)
		if here := a.follower.offset("r", -4); here == 0 || here > 25 {
			a.t.Fatalf("the follower's disk starts at offset %d, want one within the transaction", here)
		}
		a.checkAt(a.follower)
	})
}
