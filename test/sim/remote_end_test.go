//go:build slow

package sim

import (
	"context"
	"fmt"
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

// TestRemoteStorageEnds: remote storage is switched off for a topic while a new replica has next to
// nothing on its disk, and the leader is killed at some time after that. What the local retention
// keeps is there for good, whoever leads, and the store keeps nothing before that.
func TestRemoteStorageEnds(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, after := range []time.Duration{0, 500 * time.Millisecond, 3 * time.Second, 10 * time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { endRemoteStorage(t, after) })
		})
	}
}

// endRemoteStorage kills the leader so long after remote storage was switched off.
func endRemoteStorage(t *testing.T, after time.Duration) {
	const written, kept = 200, 100 // one record a second, of which the local retention keeps so many
	store := objstore.NewDirectory(vfs.NewMem(), "/cold")
	w := newRemoteWorld(t, 1, 3, store)
	for _, n := range w.nodes {
		n.settings["follower.fetch.last.tiered.offset.enable"] = "true"
	}
	w.startAll()
	defer w.stopAll()
	w.createReplicated("r", 2, 1, "remote.storage.enable=true", "internal.segment.bytes=2000", "retention.ms=-1", fmt.Sprintf("local.retention.ms=%d", kept*1000))
	cl := w.writer()
	defer cl.Close()
	began := time.Now()
	for i := range written {
		r := &kgo.Record{Topic: "r", Value: fmt.Appendf(nil, "%0200d", i)}
		until(t, "write", func() error { return cl.ProduceSync(t.Context(), r).FirstErr() })
		time.Sleep(time.Second)
	}
	leader, follower := w.leaderAndFollower("r")
	added := w.brokers()[slices.IndexFunc(w.brokers(), func(n *node) bool { return n != leader && n != follower })]
	w.reassign("r", []int32{int32(leader.id), int32(added.id)})
	w.awaitReassigned("r")
	w.awaitInSync("r", 2)
	if here, there := leader.offset("r", -4), added.offset("r", -4); here > written-kept || there < written-kept/2 {
		t.Fatalf("the leader begins at %d on its disk, the new replica at %d", here, there)
	}
	alter(t, cl, "remote.storage.enable=false", "remote.log.delete.on.disable=true")
	disabled := time.Since(began)
	time.Sleep(after)
	leader.kill()
	time.Sleep(20 * time.Second)
	w.readNumbered(int(added.offset("r", -2)), written)
	if err := leader.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.awaitInSync("r", 2)
	time.Sleep(30 * time.Second) // the log start does not follow the local retention any further
	start, may := added.offset("r", -2), int64(disabled/time.Second)-kept+2
	if start > may || start < may-14 { // 7 records in a segment
		t.Fatalf("the log begins at %d, and the local retention kept what was behind %d", start, may)
	}
	if first, _, _ := tiered.ParseSegmentName(slices.Min(segmentsIn(t, store))); first.BaseOffset != start {
		t.Fatalf("the log begins at %d, and the store at %d", start, first.BaseOffset)
	}
	added.kill()
	time.Sleep(20 * time.Second)
	if now := leader.offset("r", -2); now != start {
		t.Errorf("the log begins at %d, and with another leader at %d", start, now)
	}
	w.readNumbered(int(start), written)
}

// segmentsIn returns the names of the segments that an object store has.
func segmentsIn(t *testing.T, store objstore.Store) (names []string) {
	t.Helper()
	for o, err := range store.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(o.Name, tiered.LogSuffix) {
			names = append(names, o.Name)
		}
	}
	return names
}

// TestRemoteStorageBeginsAgain: remote storage is switched off for a topic, and later on again.
// The copies of records that are still in the log stay valid.
func TestRemoteStorageBeginsAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 1, memoryStore())
		w.nodes[1].settings["remote.log.manager.task.interval.ms"] = "30000"
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, "remote.storage.enable=true", "internal.segment.bytes=2000", "retention.ms=-1")
		w.writeNumbered(0, 40)
		cl := w.client()
		defer cl.Close()
		alter(t, cl, "remote.storage.enable=false", "remote.log.delete.on.disable=true")
		time.Sleep(2 * time.Minute)
		copies := segmentsIn(t, w.store)
		alter(t, cl, "remote.storage.enable=true", "local.retention.ms=1000")
		time.Sleep(time.Minute)
		w.readNumbered(0, 40)
		if now := segmentsIn(t, w.store); len(copies) == 0 || len(now) != 6 || !slices.Equal(now[:len(copies)], copies) {
			t.Errorf("the store had %q, and has %q", copies, now)
		}
	})
}

// withdrawing starts a cluster whose topic "r" has 20 records, in remote storage only.
func withdrawing(t *testing.T) (*world, *kgo.Client) {
	w := newRemoteWorld(t, 1, 3, memoryStore())
	w.startAll()
	t.Cleanup(w.stopAll)
	w.createReplicated("r", 2, 1, remoteTopic...)
	w.writeValues(valuesOf("old", 20))
	until(t, "copy all", func() error {
		for _, id := range w.partitionOf("r").Replicas {
			if here := w.nodes[id-1].offset("r", -4); here < 20 {
				return fmt.Errorf("node %d begins at %d on its disk", id, here)
			}
		}
		return nil
	})
	cl := w.client()
	t.Cleanup(cl.Close)
	return w, cl
}

// awaitStart waits until a node's log of topic "r" begins at an offset.
func (n *node) awaitStart(want int64) {
	n.w.t.Helper()
	until(n.w.t, "wait for the log start", func() error {
		if start := n.offset("r", -2); start != want {
			return fmt.Errorf("it is %d, want %d", start, want)
		}
		return nil
	})
}

// TestFollowerKnowsBeforeStoreIsEmptied: remote storage is switched off. Nothing is deleted there
// while the log of a follower still has it, since that one may lead at any time.
func TestFollowerKnowsBeforeStoreIsEmptied(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, cl := withdrawing(t)
		_, follower := w.leaderAndFollower("r")
		all := len(segmentsIn(t, w.store))
		alter(t, cl, "remote.storage.enable=false", "remote.log.delete.on.disable=true")
		for len(segmentsIn(t, w.store)) == all {
			time.Sleep(5 * time.Millisecond)
		}
		if start := follower.offset("r", -2); start != 20 {
			t.Errorf("the store is being emptied, and the follower's log begins at %d", start)
		}
	})
}

// TestRetentionWhileRemoteStorageEnds: remote storage is switched off while a replica is away.
// The retention goes on.
func TestRetentionWhileRemoteStorageEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, cl := withdrawing(t)
		leader, follower := w.leaderAndFollower("r")
		follower.stop()
		alter(t, cl, "remote.storage.enable=false", "remote.log.delete.on.disable=true", "retention.ms=1000")
		leader.awaitStart(20)
	})
}

// TestRemoteStorageEndsWithoutItsSetting: remote.log.delete.on.disable is taken back before remote
// storage has ended. It ends all the same.
func TestRemoteStorageEndsWithoutItsSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, cl := withdrawing(t)
		alter(t, cl, "remote.storage.enable=false", "remote.log.delete.on.disable=true")
		alter(t, cl, "remote.log.delete.on.disable=false")
		w.leaderOf("r").awaitStart(20)
		w.awaitSegments(0)
	})
}

// awaitSegments waits until the object store has so many segments.
func (w *world) awaitSegments(n int) {
	w.t.Helper()
	until(w.t, "wait for the store", func() error {
		if left := segmentsIn(w.t, w.store); len(left) != n {
			return fmt.Errorf("it has %q", left)
		}
		return nil
	})
}

// A slowDeleter takes five seconds to delete the records of a segment.
type slowDeleter struct{ objstore.Store }

func (s slowDeleter) Delete(ctx context.Context, name string) error {
	if strings.HasSuffix(name, tiered.LogSuffix) {
		time.Sleep(5 * time.Second)
	}
	return s.Store.Delete(ctx, name)
}

// TestRemoteStorageBeginsWhileEmptied: remote storage is switched on again while the store is being
// emptied. The follower gives up no segment for a copy that is about to go, so it can lead.
func TestRemoteStorageBeginsWhileEmptied(t *testing.T) {
	t.Parallel()
	for _, cutOff := range []bool{false, true} {
		t.Run(fmt.Sprint("cutOff=", cutOff), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { beginWhileEmptied(t, cutOff) })
		})
	}
}

// beginWhileEmptied may have the leader cut off from the controller, so that it hears of nothing.
func beginWhileEmptied(t *testing.T, cutOff bool) {
	w, leader, follower, _ := startWithMetadataApart(t, slowDeleter{memoryStore()})
	w.writeNumbered(0, 14) // these leave the disks, and are deleted first
	w.change("local.retention.ms=-2")
	w.writeNumbered(14, 40)
	w.change("remote.storage.enable=false", "remote.log.delete.on.disable=true", "local.retention.ms=1000")
	leader.awaitStart(14)
	time.Sleep(6 * time.Second)
	if cutOff {
		w.net.Cut(leader.host(), w.controllers()[0].host())
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "r", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "remote.storage.enable", Value: kmsg.StringPtr("true")}, {Name: "local.retention.ms", Value: kmsg.StringPtr("1000")},
		},
	}}
	if r := mustAsk[*kmsg.IncrementalAlterConfigsResponse](follower, req).Resources[0]; r.ErrorCode != 0 {
		t.Fatalf("the settings are refused: %+v", r)
	}
	time.Sleep(15 * time.Second)
	leader.kill()
	w.readNumbered(14, 40)
}

// TestRemoteStorageBeginsWhileFollowerIsCutOff: remote storage is switched on again, with a short
// local retention, while the leader does not reach its follower. The log start stays.
func TestRemoteStorageBeginsWhileFollowerIsCutOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, cl := withdrawing(t)
		leader, follower := w.leaderAndFollower("r")
		w.net.Cut(leader.host(), follower.host())
		alter(t, cl, "remote.storage.enable=false", "remote.log.delete.on.disable=true", "local.retention.ms=-2")
		time.Sleep(2 * time.Second)
		alter(t, cl, "remote.storage.enable=true", "local.retention.ms=1000")
		time.Sleep(time.Second)
		w.net.Heal(leader.host(), follower.host())
		time.Sleep(5 * time.Second)
		if start := leader.offset("r", -2); start != 0 {
			t.Errorf("the log begins at %d", start)
		}
	})
}

// TestStartTakenBackAfterRemoteStorageBeganAgain: remote storage was off for a while. The
// follower is elected before it hears that the first segment was deleted. It has the others.
func TestStartTakenBackAfterRemoteStorageBeganAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, leader, follower, _ := startWithMetadataApart(t, memoryStore())
		w.change("local.retention.ms=-2")
		w.writeNumbered(0, 40) // 7 in a segment
		w.change("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		time.Sleep(10 * time.Second)
		w.change("remote.storage.enable=true", "local.retention.ms=1000")
		time.Sleep(10 * time.Second)
		w.net.Cut(leader.host(), follower.host())
		w.change("retention.bytes=8000")
		w.awaitSegments(5)
		w.change("retention.bytes=-1")
		leader.kill()
		follower.awaitStart(7)
		w.readNumbered(7, 40)
	})
}

// TestRestartWhileRemoteStorageEnds: remote.log.delete.on.disable is taken back before remote
// storage has ended, and the brokers are restarted. They keep what the local retention keeps, and
// later the retention empties the store.
func TestRestartWhileRemoteStorageEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, cl := withdrawing(t)
		alter(t, cl, "remote.storage.enable=false", "remote.log.delete.on.disable=true", "local.retention.ms=-2")
		alter(t, cl, "remote.log.delete.on.disable=false")
		for _, n := range w.brokers() {
			n.stop()
			w.startAll()
			time.Sleep(5 * time.Second)
		}
		if start := w.leaderOf("r").offset("r", -2); start != 0 {
			t.Fatalf("the log begins at %d", start)
		}
		w.expect(0, valuesOf("old", 20))
		w.change("retention.ms=1000")
		w.awaitSegments(0)
	})
}

// TestKilledAfterRetentionOfUncopied: retention deletes segments that were never copied, and the
// broker is killed. The log does not begin with them again, as if remote storage had them.
func TestKilledAfterRetentionOfUncopied(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, memoryStore())
		w.createReplicated("r", 1, 1, append(remoteTopic, "remote.log.copy.disable=true")...)
		w.writeNumbered(0, 40) // 7 in a segment
		n := w.leaderOf("r")
		w.change("retention.bytes=8000")
		n.awaitStart(7)
		n.kill()
		w.startAll()
		time.Sleep(5 * time.Second)
		if start := n.offset("r", -2); start != 7 {
			t.Fatalf("the log begins at %d, want 7", start)
		}
		w.readNumbered(7, 40)
	})
}

// TestTombstoneWhileRemoteStorageEnds: remote storage is switched off for a compacted topic, and
// its copies stay. A value that the store has is deleted meanwhile. It does not
// rise when remote storage is switched on again, even if the leader ran without its store by
// mistake. The tombstone goes once the log start has passed all copies.
func TestTombstoneWhileRemoteStorageEnds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ again, withoutStore bool }{{true, false}, {true, true}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { deleteWhileRemoteStorageEnds(t, c.again, c.withoutStore) })
		})
	}
}

func deleteWhileRemoteStorageEnds(t *testing.T, again, withoutStore bool) {
	w, leader, follower, _ := startWithMetadataApart(t, memoryStore(), "log.cleaner.backoff.ms=1000")
	w.change("cleanup.policy=compact,delete", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=1000", "local.retention.ms=3600000")
	c := &compactedTopic{t: t, w: w, plain: w.writer(), want: map[string]string{}}
	defer c.plain.Close()
	fill := func() {
		for range 3 {
			c.fill()
			time.Sleep(5 * time.Second)
		}
	}
	c.put(c.plain, "deleted", "old")
	for _, v := range valuesOf("kept", 20) { // else the first segment is joined with later ones
		c.want[v[:8]] = v
		c.put(c.plain, v[:8], v)
	}
	fill()
	follower.stop()
	w.change("remote.storage.enable=false", "remote.log.delete.on.disable=true")
	tombstone := leader.offset("r", -1)
	c.put(c.plain, "deleted", "")
	if withoutStore {
		leader.restartWithStore(false)
		fill()
		leader.restartWithStore(true)
		if !strings.Contains(w.log.String(), "tombstones stay") {
			t.Error("the log does not say why tombstones stay")
		}
	} else {
		fill()
	}
	if again {
		w.change("remote.storage.enable=true", "local.retention.ms=1000")
		time.Sleep(10 * time.Second)
		if leader.offset("r", -4) == 0 {
			t.Fatal("the leader still has all of the topic")
		}
		c.check()
		return
	}
	w.startAll()
	w.awaitInSync("r", 2)
	w.deleteRecords(w.leaderOf("r"), "r", tombstone)
	w.awaitSegments(0)
	fill()
	reader := w.client(kgo.ConsumeTopics("r"))
	defer reader.Close()
	for last := false; !last; {
		reader.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			if last = last || string(r.Key) == "phase"; string(r.Key) == "deleted" {
				t.Errorf("the deleted key is still at offset %d", r.Offset)
			}
		})
	}
}
