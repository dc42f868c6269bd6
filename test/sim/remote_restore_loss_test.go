//go:build slow

package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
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
	"ottla/internal/protocol"
	"ottla/internal/tiered"
	"ottla/test/testenv"
)

// loseRecords has a cluster of one broker write records [from, to) to topic "r", and be lost. With
// from 0 the topic is new, else it is restored first.
func loseRecords(t *testing.T, seed uint64, store objstore.Store, from, to int) {
	t.Helper()
	w := newRemoteWorld(t, seed, 1, store)
	w.startAll()
	if from == 0 {
		w.createReplicated("r", 1, 1, remoteTopic...)
	} else {
		w.restore("r", 1)
	}
	w.writeNumbered(from, to)
	w.stopAll()
}

// restore makes a topic anew from what the object store has, as ottla tier restore does. It returns
// with which settings.
func (w *world) restore(topic string, replicas int16) tiered.TopicSettings {
	w.t.Helper()
	topics, err := tiered.StoredTopics(w.t.Context(), w.store)
	i := slices.IndexFunc(topics, func(s tiered.StoredTopic) bool { return s.Topic == topic })
	if err != nil || i < 0 {
		w.t.Fatalf("the store has the topics %v (%v)", topics, err)
	}
	var settings tiered.TopicSettings
	var epoch int32
	until(w.t, "read what the store has of the topic", func() (err error) {
		settings, epoch, err = topics[i].Restorable(w.t.Context(), w.store)
		return err
	})
	req := createTopicOf(topic, int32(settings.Partitions), replicas)
	for key, value := range settings.Config {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		req.Topics[0].Configs = append(req.Topics[0].Configs, c)
	}
	protocol.SetRestored(&req.Topics[0], topics[i].TopicID, epoch)
	if made := mustAsk[*kmsg.CreateTopicsResponse](w.brokers()[0], req).Topics[0]; made.ErrorCode != 0 {
		w.t.Fatalf("the topic is made as %+v", made)
	}
	return settings
}

// writeSoon writes one record to topic "r", which must be taken within ten minutes.
func (w *world) writeSoon(number int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Minute)
	defer cancel()
	cl := w.client(kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond))
	defer cl.Close()
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "r", Value: fmt.Appendf(nil, "%0200d", number)}).FirstErr(); err != nil {
		w.t.Fatalf("record %d is not taken: %v", number, err)
	}
}

// TestRestoredWithoutIndexes: the store has lost the indexes of the last segment. All others are
// restored.
func TestRestoredWithoutIndexes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := objstore.NewDirectory(vfs.NewMem(), "/cold")
		loseRecords(t, 1, store, 0, 40)
		var last tiered.SegmentName
		for o, err := range store.List(t.Context(), "") {
			if err != nil {
				t.Fatal(err)
			}
			if name, _, ok := tiered.ParseSegmentName(o.Name); ok {
				last = name
			}
		}
		if err := store.Delete(t.Context(), last.String()+tiered.IndexesSuffix); err != nil {
			t.Fatal(err)
		}
		w := newRemoteWorld(t, 2, 1, store)
		w.startAll()
		defer w.stopAll()
		w.restore("r", 1)
		w.writeSoon(int(last.BaseOffset))
		w.readNumbered(0, int(last.BaseOffset)+1)
	})
}

// TestLostReplicaTwice: a broker has a partition back from the object store, and hands it over to
// another, which is lost with all that was written since. The first one has it back again, whole.
func TestLostReplicaTwice(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 3, objstore.NewDirectory(vfs.NewMem(), "/cold"))
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 40)
		first := w.leaderOf("r")
		first.stop()
		first.loseDirectory("/data/r-0")
		if err := first.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.electUnclean("r")
		w.writeNumbered(40, 50)
		second := w.brokers()[0]
		if second == first {
			second = w.brokers()[1]
		}
		w.reassign("r", []int32{int32(second.id)})
		w.awaitReassigned("r")
		w.writeNumbered(50, 80)

		second.stop()
		second.loseDirectory("/data/r-0")
		if err := second.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.reassign("r", []int32{int32(first.id)})
		time.Sleep(time.Minute)
		second.isolate(true)
		time.Sleep(time.Minute)
		until(t, "elect a leader", func() error { return w.tryElectUnclean(first, "r") })
		second.isolate(false)
		w.writeNumbered(80, 90)
		w.readNumbered(0, 90)
	})
}

// TestNewProducerOfRestoredTopic: a producer of the new cluster is taken for none of the lost one.
func TestNewProducerOfRestoredTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := objstore.NewDirectory(vfs.NewMem(), "/cold")
		loseRecords(t, 1, store, 0, 1)
		w := newRemoteWorld(t, 2, 1, store)
		w.startAll()
		defer w.stopAll()
		w.restore("r", 1)
		w.writeSoon(1)
		if end := w.leaderOf("r").offset("r", -1); end != 2 {
			t.Errorf("after two acknowledged records the log ends at %d", end)
		}
	})
}

// TestRestoredWithDefaultRetention: the records of a restored topic are kept for as long as in the
// lost cluster, also where the topic had that from the cluster's default.
func TestRestoredWithDefaultRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := objstore.NewDirectory(vfs.NewMem(), "/cold")
		lost := newRemoteWorld(t, 1, 1, store)
		lost.nodes[1].settings["log.retention.ms"] = "-1"
		lost.startAll()
		lost.createReplicated("r", 1, 1, "remote.storage.enable=true", "internal.segment.bytes=2000", "local.retention.ms=1000")
		lost.writeNumbered(0, 40)
		lost.stopAll()
		time.Sleep(10 * time.Minute)

		w := newRemoteWorld(t, 2, 1, store)
		w.nodes[1].settings["log.retention.ms"] = "300000"
		w.startAll()
		defer w.stopAll()
		w.restore("r", 1)
		time.Sleep(time.Minute)
		if start := w.leaderOf("r").offset("r", -2); start != 0 {
			t.Errorf("the restored topic begins at offset %d", start)
		}
	})
}

// TestRestoredByLeaderWithoutStore: remote storage is not enabled on the broker that is to lead a
// restored topic. It takes no records at offsets that the store has.
func TestRestoredByLeaderWithoutStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := objstore.NewDirectory(vfs.NewMem(), "/cold")
		loseRecords(t, 1, store, 0, 40)
		w := newRemoteWorld(t, 2, 1, store)
		w.nodes[1].settings["remote.log.storage.system.enable"] = "false"
		w.startAll()
		defer w.stopAll()
		w.restore("r", 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cl := w.client(kgo.ProducerLinger(0))
		defer cl.Close()
		if r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: "r", Value: []byte("new")}).First(); err == nil {
			t.Errorf("a new record is at offset %d", r.Offset)
		}
	})
}

// TestStartedOnceWithoutStore: a broker is started without its settings for remote storage by
// mistake, and then with them again. The store still has all records.
func TestStartedOnceWithoutStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 1, objstore.NewDirectory(vfs.NewMem(), "/cold"))
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 40)
		for _, with := range []bool{false, true} {
			w.brokers()[0].restartWithStore(with)
			time.Sleep(time.Minute)
		}
		w.writeNumbered(40, 60)
		w.readNumbered(0, 60)
	})
}

// restartWithStore stops a broker, and starts it with or without its object store.
func (n *node) restartWithStore(with bool) {
	n.w.t.Helper()
	n.stop()
	n.settings["remote.log.storage.system.enable"] = fmt.Sprint(with)
	if err := n.start(n.w.t.Context()); err != nil {
		n.w.t.Fatal(err)
	}
}

// TestStartedOnceWithEmptyStore: a broker is started while its store is not mounted. The records
// that it takes meanwhile can be read when the store is back.
func TestStartedOnceWithEmptyStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		mounted := memoryStore()
		w := newRemoteWorld(t, 1, 1, mounted)
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 40)
		n := w.brokers()[0]
		restartWith := func(store objstore.Store) {
			n.stop()
			w.store = store
			if err := n.start(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		restartWith(memoryStore())
		for number := 40; number < 60; number++ {
			w.writeSoon(number)
		}
		time.Sleep(time.Minute)
		restartWith(mounted)
		w.writeNumbered(60, 80)
		w.readNumbered(0, 80)
	})
}

// TestKilledAtStepsOfRestoration: the only broker is killed at every third call of the store by
// which a partition is restored, and soon once more.
func TestKilledAtStepsOfRestoration(t *testing.T) {
	t.Parallel()
	between := 3
	if testing.Short() {
		between = 12
	}
	for at := 1; at <= 24; at += between {
		for _, gap := range []bool{false, true} {
			t.Run(fmt.Sprintf("step=%d,gap=%v", at, gap), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { restoreKilledAt(t, at, gap) })
			})
		}
	}
}

func restoreKilledAt(t *testing.T, at int, gap bool) {
	store := objstore.NewDirectory(vfs.NewMem(), "/cold")
	loseRecords(t, 1, store, 0, 40)
	var segments []tiered.SegmentName
	for o, err := range store.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		if name, suffix, _ := tiered.ParseSegmentName(o.Name); suffix == tiered.LogSuffix {
			segments = append(segments, name)
		}
	}
	from, to := int64(0), int64(0)
	if gap {
		from, to = segments[2].BaseOffset, segments[3].BaseOffset
		if err := store.Delete(t.Context(), segments[2].String()+tiered.LogSuffix); err != nil {
			t.Fatal(err)
		}
	}
	s := &steppedStore{Store: store, at: -1, after: at%2 == 0, reached: make(chan struct{}), dead: make(chan struct{})}
	w := newRemoteWorld(t, 2, 1, s)
	w.startAll()
	defer w.stopAll()
	time.Sleep(5 * time.Second)
	s.mu.Lock()
	s.at = s.steps + 3 + at // restore makes three or so
	s.mu.Unlock()
	w.restore("r", 1)
	n := w.brokers()[0]
	select {
	case <-s.reached:
		n.kill()
		close(s.dead)
		w.startAll()
		time.Sleep(time.Duration(at) * 40 * time.Millisecond)
		n.kill()
		w.startAll()
	case <-time.After(time.Minute):
		t.Log("not reached")
		s.mu.Lock()
		s.at = 0
		s.mu.Unlock()
	}
	w.writeNumbered(40, 50)
	cl := w.client(kgo.ConsumeTopics("r"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	next := int64(0)
	for next < 50 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if gap && next == from {
				next = to
			}
			if r.Offset != next || string(r.Value) != fmt.Sprintf("%0200d", next) {
				t.Errorf("offset %d has %s, want that of %d", r.Offset, r.Value, next)
			}
			next = r.Offset + 1
		})
	}
	if next != 50 {
		t.Errorf("no more records from offset %d on", next)
	}
}

// TestRestoredTwiceAfterUncleanElection: the store still has the records of a leader that an
// unclean election has replaced. They do not count, however often the topic is restored.
func TestRestoredTwiceAfterUncleanElection(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := objstore.NewDirectory(vfs.NewMem(), "/cold")
		lost := newRemoteWorld(t, 1, 3, store)
		lost.startAll()
		lost.createReplicated("r", 2, 1, remoteTopic...)
		lost.registerApacheBroker(99) // without fencing the store gets a second history
		lost.writeNumbered(0, 20)
		leader, follower := lost.leaderAndFollower("r")
		follower.isolate(true)
		lost.writeNumbered(20, 100) // which only the leader has
		leader.kill()
		follower.isolate(false)
		until(t, "elect a leader", func() error { return lost.tryElectUnclean(follower, "r") })
		lost.writeNumbered(20, 40)
		lost.readNumbered(0, 40)
		lost.stopAll()
		for i, restarts := range []int{2, 0, 0} { // each is another leader epoch
			w := newRemoteWorld(t, uint64(2+i), 1, store)
			w.startAll()
			w.restore("r", 1)
			w.readNumbered(0, 40+10*i)
			for range restarts {
				w.brokers()[0].kill()
				w.startAll()
				time.Sleep(time.Minute)
			}
			w.writeNumbered(40+10*i, 50+10*i)
			w.readNumbered(0, 50+10*i)
			w.stopAll()
		}
	})
}

// TestRestoringLeaderIsLost: the broker that restores a partition dies for good. Another one that
// is elected restores it as well, and the first one follows if it comes back after all.
func TestRestoringLeaderIsLost(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, after := range []time.Duration{0, 500 * time.Millisecond, 2 * time.Second, 30 * time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := objstore.NewDirectory(vfs.NewMem(), "/cold")
				loseRecords(t, 1, store, 0, 40)
				w := newRemoteWorld(t, 2, 3, &badStore{Store: store, rng: rand.New(rand.NewPCG(3, uint64(after)))})
				w.startAll()
				defer w.stopAll()
				w.restore("r", 3)
				time.Sleep(after)
				leader := w.leaderOf("r")
				leader.kill()
				time.Sleep(30 * time.Second)
				if p, err := w.partition("r"); err != nil || p.Leader < 0 {
					through := w.brokers()[0]
					if through == leader {
						through = w.brokers()[1]
					}
					until(t, "elect a leader", func() error { return w.tryElectUnclean(through, "r") })
				}
				w.writeNumbered(40, 60)
				w.readNumbered(0, 60)
				if err := leader.start(t.Context()); err != nil {
					t.Fatal(err)
				}
				w.awaitInSync("r", 3)
				w.writeNumbered(60, 70)
				w.readNumbered(0, 70)
			})
		})
	}
}

// TestMovedWhileRestored: a partition is moved to another log directory while the store is asked
// for what it has of it.
func TestMovedWhileRestored(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, after := range []time.Duration{0, 300 * time.Millisecond, time.Second, 3 * time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := objstore.NewDirectory(vfs.NewMem(), "/cold")
				loseRecords(t, 1, store, 0, 40)
				w := newRemoteWorld(t, 2, 1, &badStore{Store: store, rng: rand.New(rand.NewPCG(3, uint64(after)))})
				n := w.brokers()[0]
				n.settings["log.dirs"], n.settings["metadata.log.dir"] = "/data/a,/data/b", "/data/meta"
				w.startAll()
				defer w.stopAll()
				w.restore("r", 1)
				time.Sleep(after)
				to := "/data/a"
				if _, err := n.fs.Stat("/data/a/r-0"); err == nil {
					to = "/data/b"
				}
				n.move("r", to)
				w.writeNumbered(40, 60)
				w.readNumbered(0, 60)
				time.Sleep(time.Minute)
				n.kill()
				w.startAll()
				w.readNumbered(0, 60)
				if _, err := n.fs.Stat(to + "/r-0"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestMovedWithRecordsInRemoteStorage: a replica that has old records in the object store only is
// moved to another log directory, and still has them.
func TestMovedWithRecordsInRemoteStorage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 1, objstore.NewDirectory(vfs.NewMem(), "/cold"))
		n := w.brokers()[0]
		n.settings["log.dirs"], n.settings["metadata.log.dir"] = "/data/a,/data/b", "/data/meta"
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 40)
		to := "/data/a"
		if n.dirOf("r-0") == to {
			to = "/data/b"
		}
		n.move("r", to)
		w.writeNumbered(40, 60)
		if now := n.dirOf("r-0"); now != to {
			t.Errorf("the replica is still in %s", now)
		}
		w.readNumbered(0, 60)
	})
}

// TestRestoredWithDamage: the store has lost a byte of a segment's manifest, or of its indexes. The
// partition is restored without that segment.
func TestRestoredWithDamage(t *testing.T) {
	t.Parallel()
	for _, suffix := range []string{tiered.ManifestSuffix, tiered.IndexesSuffix} {
		t.Run(suffix, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := objstore.NewDirectory(vfs.NewMem(), "/cold")
				loseRecords(t, 1, store, 0, 40)
				var last objstore.Object
				for o, err := range store.List(t.Context(), "") {
					if err != nil {
						t.Fatal(err)
					}
					if strings.HasSuffix(o.Name, suffix) {
						last = o
					}
				}
				in, err := store.Get(t.Context(), last.Name, 0, last.Size)
				if err != nil {
					t.Fatal(err)
				}
				b, err := io.ReadAll(in)
				if err != nil {
					t.Fatal(err)
				}
				b[len(b)/2] ^= 1
				if err := errors.Join(in.Close(), store.Put(t.Context(), last.Name, bytes.NewReader(b), last.Size)); err != nil {
					t.Fatal(err)
				}
				name, _, _ := tiered.ParseSegmentName(last.Name)
				w := newRemoteWorld(t, 2, 1, store)
				w.startAll()
				defer w.stopAll()
				w.restore("r", 1)
				w.writeSoon(int(name.BaseOffset))
				w.readNumbered(0, int(name.BaseOffset)+1)
			})
		})
	}
}

// TestEmptiedTopicLeavesNothing: all records of a topic are deleted, and then the topic. Nothing of
// it stays in the store, neither its settings.
func TestEmptiedTopicLeavesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &steppedStore{Store: memoryStore()}
		w := newRemoteWorld(t, 1, 1, s)
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 20)
		w.deleteRecords(w.leaderOf("r"), "r", 20)
		time.Sleep(time.Minute)
		w.deleteTopic("r")
		s.await(t, "the deleted topic", func(n int) bool { return n == 0 })
	})
}
