//go:build slow

package sim

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
)

// TestNewReplicaOfShortenedRemoteTopic: the first records of a topic are deleted, as retention does
// it, and then a new replica takes over. It has all others, also those in remote storage only.
func TestNewReplicaOfShortenedRemoteTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 2, memoryStore())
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

// TestElectedBehindWhatIsCopied: a follower hears that records were copied which it never gets. It
// is elected in a cluster without fencing, and takes others at their offsets. It keeps those until
// they are copied themselves.
func TestElectedBehindWhatIsCopied(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, leader, follower, third := startWithMetadataApart(t, memoryStore())
		w.registerApacheBroker(99)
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
// other, and copies its records. Then the first leads again. Without fencing the store has both
// histories, and readers get the first one's records only.
func TestRemoteStorageAfterTwoUncleanElections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, first, second, _ := startWithMetadataApart(t, memoryStore())
		w.registerApacheBroker(99)
		// The logs part where a segment ends.
		both, own := valuesOf("both", 14), valuesOf("first", 30)
		w.writeValues(both)
		second.kill()
		w.writeValues(own)
		time.Sleep(10 * time.Second)
		w.electInPlaceOf(first, second)
		w.writeValues(valuesOf("second", 20))
		time.Sleep(20 * time.Second)
		w.electInPlaceOf(second, first)
		time.Sleep(20 * time.Second)
		w.expect(0, slices.Concat(both, own))
	})
}

// TestUncleanElectionWaitsForRemoteMetadata: a leader that may lack what the store has takes no
// record until it has fenced its predecessor.
func TestUncleanElectionWaitsForRemoteMetadata(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, first, second, third := startWithMetadataApart(t, memoryStore())
		w.writeNumbered(0, 10)
		second.kill()
		w.writeNumbered(10, 30)
		third.kill()
		w.electInPlaceOf(first, second)
		var restarted sync.WaitGroup
		restarted.Go(func() {
			time.Sleep(20 * time.Second)
			if err := third.start(t.Context()); err != nil {
				t.Error(err)
			}
		})
		w.writeSoon(30)
		restarted.Wait()
		w.readNumbered(0, 31)
	})
}

// electInPlaceOf kills the leader of topic "r", starts a replica that is behind, and elects it.
func (w *world) electInPlaceOf(leader, behind *node) {
	w.t.Helper()
	leader.kill()
	if err := behind.start(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	until(w.t, "elect a leader", func() error { return w.tryElectUnclean(behind, "r") })
}

// TestElectedBeforeItTookUpTheLog: a new replica knows only where the log starts when the leader is
// lost. It is elected, and gets what the object store has.
func TestElectedBeforeItTookUpTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &steppedStore{Store: memoryStore(), reached: make(chan struct{}), dead: make(chan struct{})}
		w := startRemoteWorld(t, 3, s)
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
	t.Parallel()
	replaceCutOffLeader(t, true, 0, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")
}

// TestCutOffLeaderWithRetention: the records of such a leader expire, and its log begins behind its
// successor's. It leaves the successor's segments all the same.
func TestCutOffLeaderWithRetention(t *testing.T) {
	t.Parallel()
	t.Run("fencing", func(t *testing.T) { replaceCutOffLeader(t, true, 35, "retention.ms=60000") })
	t.Run("mixed", func(t *testing.T) { replaceCutOffLeader(t, false, 5, "retention.ms=60000") })
}

// replaceCutOffLeader has two leaders write 40 s apart, and reads the log after another 40 s.
// It is to begin at start then. With fencing, the second continues after the first one's copies.
func replaceCutOffLeader(t *testing.T, fencing bool, start int, settings ...string) {
	synctest.Test(t, func(t *testing.T) {
		w, leader, follower, third := startWithMetadataApart(t, memoryStore(), "log.cleaner.backoff.ms=1000", "replica.lag.time.max.ms=2000")
		w.change(settings...)
		if !fencing {
			w.registerApacheBroker(99)
		}
		topic := mustAsk[*kmsg.MetadataResponse](leader, metadataOf("r")).Topics[0].TopicID
		both, own := valuesOf("both", 5), valuesOf("follower", 10)
		w.writeKeyed(third, both)
		w.net.Cut(leader.host(), follower.host())
		w.writeKeyed(third, valuesOf("leader", 30))
		time.Sleep(40 * time.Second)
		w.net.Cut(leader.host(), w.controllers()[0].host())
		until(t, "elect a leader", func() error {
			if p := w.partitionAt(third, "r"); p.Leader >= 0 {
				return fmt.Errorf("node %d leads", p.Leader)
			}
			return w.tryElectUnclean(follower, "r")
		})
		w.writeKeyed(third, own)
		time.Sleep(40 * time.Second)
		leader.kill()
		if fencing {
			both = append(both, valuesOf("leader", 30)...)
		}
		if end, err := follower.offset("r", -1), follower.fetchError(topic, -1, int64(len(both))); int(end) != len(both)+len(own) || err != nil {
			t.Fatalf("the log ends at %d, and a fetch of the new leader's first record gets %v", end, err)
		}
		w.expect(start, slices.Concat(both, own)[start:])
	})
}

// TestRetentionOfOverlappingSegments: the segments of two leaders begin at other offsets, so the
// store has some records twice. retention.bytes counts them once.
func TestRetentionOfOverlappingSegments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, first, second, _ := startWithMetadataApart(t, memoryStore())
		second.stop()
		w.change("local.retention.ms=-2", "internal.segment.bytes=1700")
		w.writeNumbered(0, 14) // 6 in a segment
		w.change("internal.segment.bytes=2000", "remote.log.copy.disable=true")
		w.startAll()
		time.Sleep(5 * time.Second)
		w.awaitInSync("r", 2)
		w.writeNumbered(14, 15)
		first.stop()
		w.change("local.retention.ms=1000", "remote.log.copy.disable=false")
		w.writeNumbered(15, 40)
		const size = 270 // bytes of a record in its batch
		for kept := 39; kept > 20; kept-- {
			w.change(fmt.Sprint("retention.bytes=", kept*size))
			time.Sleep(2 * time.Second)
			if start := int(second.offset("r", -2)); 40-start < kept {
				t.Fatalf("retention.bytes is that of %d records, and %d are left", kept, 40-start)
			}
		}
		if start := second.offset("r", -2); start < 12 {
			t.Errorf("the log still begins at %d", start)
		}
	})
}

// TestCompactedTopicAfterTwoUncleanElections: each of two replicas leads for a while without the
// other, and then the first again. The log has what was copied, and a new replica can take it up.
func TestCompactedTopicAfterTwoUncleanElections(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, copied := range []bool{false, true} {
		t.Run(fmt.Sprint("copied=", copied), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { electTwiceWhileCompacted(t, copied) })
		})
	}
}

func electTwiceWhileCompacted(t *testing.T, copied bool) {
	w, first, second, third := startWithMetadataApart(t, memoryStore(), "log.cleaner.backoff.ms=1000")
	w.change("cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")
	both, own := valuesOf("both", 14), valuesOf("first", 20)
	w.writeKeyed(third, both)
	time.Sleep(10 * time.Second)
	w.change(fmt.Sprint("remote.log.copy.disable=", !copied))
	second.kill()
	w.writeKeyed(third, own)
	time.Sleep(10 * time.Second)
	w.electInPlaceOf(first, second)
	w.change("remote.log.copy.disable=false")
	w.writeKeyed(third, valuesOf("second", 30))
	time.Sleep(20 * time.Second)
	w.electInPlaceOf(second, first)
	time.Sleep(20 * time.Second)
	if !copied {
		own = nil
	}
	want := slices.Concat(both, own, valuesOf("second", 30))
	w.expect(0, want)
	w.reassign("r", []int32{int32(third.id)})
	time.Sleep(10 * time.Second)
	if leader := w.leaderOf("r"); leader != third {
		t.Fatalf("node %d still leads", leader.id)
	}
	w.expect(0, want)
}

// TestCompactedByLostRecords: a leader replaces a value that both replicas have, and compacts. An
// unclean election follows. The key has the new value, which was copied, whether the elected
// replica had the old one on its disk or not. When the other is back, both give up their segments.
func TestCompactedByLostRecords(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, stored := range []bool{false, true} {
		for _, elections := range []int{1, 2} {
			t.Run(fmt.Sprint("stored=", stored, ",elections=", elections), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { loseWhatReplaced(t, stored, elections) })
			})
		}
	}
}

func loseWhatReplaced(t *testing.T, stored bool, elections int) {
	w, loser, winner, third := startWithMetadataApart(t, memoryStore(), "log.cleaner.backoff.ms=1000", "auto.leader.rebalance.enable=false")
	w.change("cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=1000", fmt.Sprint("remote.log.copy.disable=", !stored))
	c := &compactedTopic{t: t, w: w, plain: w.writer(), want: map[string]string{"replaced": "new"}}
	defer c.plain.Close()
	keep := func(values []string) {
		w.writeKeyed(third, values)
		for _, v := range values {
			c.want[v[:12]] = v
		}
		time.Sleep(10 * time.Second)
	}
	c.put(c.plain, "replaced", "old")
	if elections == 2 {
		c.put(c.plain, "deleted", "old")
	}
	keep(valuesOf("both", 13))
	w.change("remote.log.copy.disable=true")
	winner.kill()
	if elections == 2 {
		c.put(c.plain, "deleted", "")
		w.writeKeyed(third, valuesOf("winner", 40))
		time.Sleep(10 * time.Second)
		c.want["deleted"] = "old" // the tombstone is not copied, and the election loses it
		loser, winner = winner, loser
		w.electInPlaceOf(winner, loser)
	}
	c.put(c.plain, "replaced", "new")
	keep(valuesOf("loser", 20))
	w.change("remote.log.copy.disable=false")
	time.Sleep(20 * time.Second)
	w.electInPlaceOf(loser, winner)
	for _, running := range [][]*node{{winner}, {winner, loser}} {
		if len(running) == 2 {
			w.startAll()
		}
		end := winner.offset("r", -1)
		for range 3 {
			c.fill()
			time.Sleep(10 * time.Second)
		}
		c.check()
		for _, n := range running {
			if start := n.offset("r", -4); start < end {
				t.Fatalf("node %d still has offsets %d to %d on its disk", n.id, start, end)
			}
		}
	}
}

// TestFormerLeaderOfCompactedTopic: a leader waits for the store while its leadership moves on, and
// its successor copies more. The former leader leaves nothing in the store that stays for good.
func TestFormerLeaderOfCompactedTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &steppedStore{Store: memoryStore(), reached: make(chan struct{}), dead: make(chan struct{})}
		w := startRemoteWorld(t, 3, s, "log.cleaner.backoff.ms=1000", "auto.leader.rebalance.enable=false")
		w.createReplicated("r", 3, 2, append(remoteTopic, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")...)
		c := &compactedTopic{t: t, w: w, plain: w.writer(), want: map[string]string{}}
		defer c.plain.Close()
		fill := func() {
			c.fill()
			time.Sleep(15 * time.Second)
		}
		fill()
		s.mu.Lock()
		s.at = s.steps + 1
		s.mu.Unlock()
		c.fill()
		<-s.reached
		ids := w.partitionOf("r").Replicas
		w.reassign("r", []int32{ids[1], ids[0], ids[2]})
		until(t, "elect a leader", func() error { return w.tryElect(w.brokers()[0], "r", preferred) })
		w.nodes[ids[2]-1].stop()
		fill()
		close(s.dead)
		time.Sleep(5 * time.Second)
		w.startAll()
		old := segmentsIn(t, s)
		fill()
		for _, name := range segmentsIn(t, s) {
			if slices.Contains(old, name) {
				t.Errorf("all its records are replaced, and the store still has %s", name)
			}
		}
		c.check()
	})
}

// TestCutOffLeaderStopsCopying: a leader loses the controller, and its replica is moved away. Its
// successor compacts the store by later records. The former leader does not copy its own segments
// again and again in their place.
func TestCutOffLeaderStopsCopying(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, leader, follower, third := startWithMetadataApart(t, memoryStore(), "log.cleaner.backoff.ms=1000")
		w.change("cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "local.retention.ms=-2")
		w.writeKeyed(third, valuesOf("both", 20))
		time.Sleep(10 * time.Second)
		w.net.Cut(leader.host(), w.controllers()[0].host())
		time.Sleep(20 * time.Second)
		w.reassignThrough(third, "r", []int32{int32(follower.id), int32(third.id)})
		w.writeKeyed(third, valuesOf("successor", 20))
		time.Sleep(20 * time.Second)
		before := third.offset("__remote_log_metadata", -1)
		time.Sleep(10 * time.Second)
		if n := third.offset("__remote_log_metadata", -1) - before; n > 0 {
			t.Errorf("nobody writes, and there are %d more records about segments", n)
		}
		leader.kill()
	})
}

// TestNewReplicaIsKilled: a new replica of a topic whose first records are deleted is killed before
// its next checkpoint. It is elected when it is back, and its log begins where the leader's did.
func TestNewReplicaIsKilled(t *testing.T) {
	t.Parallel()
	for _, copied := range []bool{false, true} {
		t.Run(fmt.Sprint("copied=", copied), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { killNewReplica(t, copied) })
		})
	}
}

func killNewReplica(t *testing.T, copied bool) {
	w, first, second, _ := startWithMetadataApart(t, memoryStore())
	w.reassign("r", []int32{int32(first.id)})
	w.awaitReassigned("r")
	w.change(fmt.Sprint("remote.log.copy.disable=", !copied))
	w.writeNumbered(0, 40)
	time.Sleep(5 * time.Second)
	w.deleteRecords(first, "r", 10)
	w.reassign("r", []int32{int32(first.id), int32(second.id)})
	for len(w.partitionOf("r").ISR) < 2 {
		time.Sleep(10 * time.Millisecond)
	}
	second.kill()
	time.Sleep(20 * time.Second)
	w.electInPlaceOf(first, second)
	time.Sleep(10 * time.Second)
	if start := second.offset("r", -2); start != 10 {
		t.Fatalf("the log begins at %d, want 10", start)
	}
	w.readNumbered(10, 40)
}
