package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestNewReplicaOfShortenedRemoteTopic: the first records of a topic are deleted, as retention does
// it, and then a new replica takes over. It has all others, also those in remote storage only.
func TestNewReplicaOfShortenedRemoteTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 2, memoryStore())
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 40)
		first := w.leaderOf("r")
		w.deleteRecords(first, "r", 10)
		second := w.brokers()[1-slices.Index(w.brokers(), first)]
		w.reassign("r", []int32{int32(second.id)})
		w.awaitReassigned("r")
		time.Sleep(10 * time.Second)
		if start := second.offset("r", -2); start != 10 {
			t.Fatalf("the log begins at %d, and the store has %q", start, segmentsIn(t, w.store))
		}
		w.readNumbered(10, 40)
	})
}

// writeValues writes records with these values to topic "r", one after the other.
func (w *world) writeValues(values []string) {
	w.t.Helper()
	cl := w.client(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))
	defer cl.Close()
	for _, v := range values {
		r := &kgo.Record{Topic: "r", Value: []byte(v)}
		until(w.t, "write", func() error { return cl.ProduceSync(w.t.Context(), r).FirstErr() })
	}
}

// valuesOf returns n values that say who has them.
func valuesOf(who string, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("%s %d %0200d", who, i, 0))
	}
	return values
}

// TestElectedBehindWhatIsCopied: a follower hears that records were copied which it never gets. It
// is elected, and takes others at their offsets. It keeps those until they are copied themselves.
func TestElectedBehindWhatIsCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 3, memoryStore())
		for _, n := range w.nodes {
			n.settings["rlmm.config.remote.log.metadata.topic.replication.factor"] = "1"
			n.settings["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
			n.settings["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
		}
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 2, 1, remoteTopic...)
		time.Sleep(10 * time.Second) // until the brokers have made __remote_log_metadata
		leader, follower := w.leaderAndFollower("r")
		third := w.brokers()[slices.IndexFunc(w.brokers(), func(n *node) bool { return n != leader && n != follower })]
		w.reassign("__remote_log_metadata", []int32{int32(third.id)})
		w.awaitReassigned("__remote_log_metadata")
		both, own := valuesOf("both", 10), valuesOf("follower", 20)
		w.writeValues(both)
		w.net.Cut(leader.host(), follower.host())
		w.writeValues(valuesOf("leader", 30))
		time.Sleep(20 * time.Second)
		leader.kill()
		third.kill() // nobody learns more about remote storage
		until(t, "elect a leader", func() error { return w.tryElectUnclean(follower, "r") })
		w.writeValues(own)
		time.Sleep(20 * time.Second)
		if err := third.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.expect(0, slices.Concat(both, own))
	})
}

// TestRemoteStorageAfterTwoUncleanElections: each of two replicas leads for a while without the
// other, and copies its records. Then the first leads again. Readers get its records only.
func TestRemoteStorageAfterTwoUncleanElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 3, memoryStore())
		for _, n := range w.nodes {
			n.settings["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
		}
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 2, 1, remoteTopic...)
		time.Sleep(10 * time.Second) // until the brokers have made __remote_log_metadata
		// The logs part where a segment ends.
		both, own := valuesOf("both", 14), valuesOf("first", 30)
		w.writeValues(both)
		first, second := w.leaderAndFollower("r")
		second.kill()
		w.writeValues(own)
		time.Sleep(10 * time.Second)
		for _, turn := range []struct {
			ends, leads *node
			writes      []string
		}{{first, second, valuesOf("second", 20)}, {second, first, nil}} {
			turn.ends.kill()
			if err := turn.leads.start(t.Context()); err != nil {
				t.Fatal(err)
			}
			until(t, "elect a leader", func() error { return w.tryElectUnclean(turn.leads, "r") })
			w.writeValues(turn.writes)
			time.Sleep(20 * time.Second)
		}
		w.expect(0, slices.Concat(both, own))
	})
}

// TestRestoredWithinTransaction: the store has a record of a transaction, and not the marker that
// aborted it. Readers of committed records do not get it, and get what is written afterwards.
func TestRestoredWithinTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memoryStore()
		lost := newRemoteWorld(t, 1, 3, store)
		lost.startAll()
		lost.createReplicated("r", 1, 1, "remote.storage.enable=true", "internal.segment.bytes=2000", "retention.ms=-1")
		before, beside, after := valuesOf("before", 2), valuesOf("beside", 10), valuesOf("after", 1)
		lost.writeValues(before)
		cl := lost.client(kgo.TransactionalID("aborting"))
		until(t, "begin a transaction", cl.BeginTransaction)
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "r", Value: []byte("aborted")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		lost.writeValues(beside)
		if err := cl.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		cl.Close()
		time.Sleep(10 * time.Second)
		lost.stopAll()

		w := newRemoteWorld(t, 2, 1, store)
		w.startAll()
		defer w.stopAll()
		w.restore("r", 1)
		w.writeValues(after)
		copied := w.leaderOf("r").offset("r", -4)
		reader := w.client(kgo.ConsumeTopics("r"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		defer reader.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var got []string
		for !slices.Contains(got, after[0]) && ctx.Err() == nil {
			reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if want := slices.Concat(before, beside[:copied-3], after); !slices.Equal(got, want) {
			t.Errorf("the reader gets %.10q, want %.10q", got, want)
		}
	})
}

// TestElectedBeforeItTookUpTheLog: a new replica knows only where the log starts when the leader is
// lost. It is elected, and gets what the object store has.
func TestElectedBeforeItTookUpTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &steppedStore{Store: memoryStore(), reached: make(chan struct{}), dead: make(chan struct{})}
		w := newRemoteWorld(t, 1, 3, s)
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 40)
		first := w.leaderOf("r")
		w.deleteRecords(first, "r", 10)
		time.Sleep(5 * time.Second)
		second := w.brokers()[(slices.Index(w.brokers(), first)+1)%3]
		s.mu.Lock()
		s.at = s.steps + 1
		s.mu.Unlock()
		w.reassign("r", []int32{int32(first.id), int32(second.id)})
		<-s.reached
		first.kill()
		time.Sleep(20 * time.Second)
		close(s.dead)
		until(t, "elect a leader", func() error { return w.tryElectUnclean(second, "r") })
		time.Sleep(10 * time.Second)
		if start, end := second.offset("r", -2), second.offset("r", -1); start != 10 || end != 40 {
			t.Fatalf("the log has the offsets from %d up to %d", start, end)
		}
		w.readNumbered(10, 40)
	})
}

// TestCutOffLeaderOfCompactedTopic: a leader loses the controller and does not hear of an unclean
// election. It takes none of its successor's segments for one that its own have replaced.
func TestCutOffLeaderOfCompactedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 3, memoryStore())
		for _, n := range w.nodes {
			n.settings["rlmm.config.remote.log.metadata.topic.replication.factor"] = "1"
			n.settings["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
			n.settings["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
			n.settings["log.cleaner.backoff.ms"], n.settings["replica.lag.time.max.ms"] = "1000", "2000"
		}
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("r", 2, 1, append(remoteTopic, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")...)
		time.Sleep(5 * time.Second) // until the brokers have made __remote_log_metadata
		leader, follower := w.leaderAndFollower("r")
		third := w.brokers()[slices.IndexFunc(w.brokers(), func(n *node) bool { return n != leader && n != follower })]
		w.reassign("__remote_log_metadata", []int32{int32(third.id)})
		w.awaitReassigned("__remote_log_metadata")
		write := func(values []string) { // each with a key of its own
			cl := w.client(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))
			defer cl.Close()
			if err := cl.UpdateSeedBrokers(third.address()); err != nil {
				t.Fatal(err)
			}
			for _, v := range values {
				r := &kgo.Record{Topic: "r", Key: []byte(v[:12]), Value: []byte(v)}
				until(t, "write", func() error { return cl.ProduceSync(t.Context(), r).FirstErr() })
			}
		}
		both, own := valuesOf("both", 5), valuesOf("follower", 10)
		write(both)
		w.net.Cut(leader.host(), follower.host())
		write(valuesOf("leader", 30))
		time.Sleep(10 * time.Second)
		w.net.Cut(leader.host(), w.controllers()[0].host())
		until(t, "elect a leader", func() error {
			if p := w.partitionAt(third, "r"); p.Leader >= 0 {
				return fmt.Errorf("node %d leads", p.Leader)
			}
			return w.tryElectUnclean(follower, "r")
		})
		write(own)
		time.Sleep(10 * time.Second)
		leader.kill()
		if end, err := follower.offset("r", -1), follower.fetchError(topic, -1, 5); end != 15 || err != nil {
			t.Fatalf("the log ends at %d, and a fetch of the new leader's first record gets %v", end, err)
		}
		w.expect(0, slices.Concat(both, own))
	})
}
