//go:build slow

package sim

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/objstore"
	"ottla/test/testenv"
)

// changeThrough changes settings of topic "r" by a request to one broker.
func (w *world) changeThrough(n *node, settings ...string) {
	w.t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "r"}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	if r := mustAsk[*kmsg.IncrementalAlterConfigsResponse](n, req).Resources[0]; r.ErrorCode != 0 {
		w.t.Fatalf("the settings %q are refused: %+v", settings, r)
	}
}

// TestStaleSettingsDeleteNothing: a leader is partitioned from the controller, and misses a change
// of the settings by which its records would be deleted a little later. All are there when it is
// the last replica.
func TestStaleSettingsDeleteNothing(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const local, off = "local.retention.ms=-2", "remote.storage.enable=false,remote.log.delete.on.disable=true"
	const compacted = "cleanup.policy=compact,min.cleanable.dirty.ratio=0.01,"
	for _, x := range []struct{ name, before, last, missed string }{
		{"retention", off + "," + local, "retention.ms=30000", "retention.ms=-1"},
		{"retention in the store", "local.retention.ms=1000", "retention.ms=30000", "retention.ms=-1"},
		{"withdrawal from the store", "local.retention.ms=1000", off + ",local.retention.ms=30000", "remote.storage.enable=true"},
		{"compaction", off + "," + local, compacted + "min.compaction.lag.ms=30000", "cleanup.policy=delete"},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, leader, follower, third := startWithMetadataApart(t, memoryStore(), "log.cleaner.backoff.ms=1000")
				w.changeThrough(third, strings.Split(x.before, ",")...)
				values := append(valuesOf("key", 15), valuesOf("key", 15)...)
				w.writeKeyed(third, values)
				time.Sleep(10 * time.Second)
				w.changeThrough(third, strings.Split(x.last, ",")...)
				time.Sleep(time.Second)
				w.net.Cut(leader.host(), w.controllers()[0].host())
				w.changeThrough(third, x.missed)
				time.Sleep(time.Minute)
				w.net.Heal(leader.host(), w.controllers()[0].host())
				time.Sleep(15 * time.Second)
				w.awaitInSync("r", 2)
				follower.stop()
				if start := leader.offset("r", -2); start != 0 {
					t.Fatalf("the log begins at %d", start)
				}
				w.expect(0, values)
			})
		})
	}
}

// A pausingStore holds up one look for the cluster's claim, which is a leader's last step before
// a deletion in the store.
type pausingStore struct {
	objstore.Store
	armed          atomic.Bool
	paused, resume chan struct{}
}

func (s *pausingStore) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	if prefix == "ottla-clusters/" && s.armed.Swap(false) {
		close(s.paused)
		<-s.resume
	}
	return s.Store.List(ctx, prefix)
}

// TestPausedAfterDisablingIsConfirmed: a leader is about to delete in the store, and is paused.
// Remote storage is switched on again, and the follower deletes its segments. The former leader
// then deletes only what was below the floor.
func TestPausedAfterDisablingIsConfirmed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &pausingStore{Store: memoryStore(), paused: make(chan struct{}), resume: make(chan struct{})}
		w, leader, follower, third := startWithMetadataApart(t, s)
		w.writeNumbered(0, 14) // 7 in a segment
		w.changeThrough(third, "local.retention.ms=-2")
		w.writeNumbered(14, 40)
		w.changeThrough(third, "remote.storage.enable=false", "remote.log.delete.on.disable=true", "local.retention.ms=1000")
		time.Sleep(2 * time.Second) // within the grace time
		s.armed.Store(true)
		<-s.paused
		w.net.Cut(leader.host(), w.controllers()[0].host())
		w.changeThrough(third, "remote.storage.enable=true", "local.retention.ms=1000")
		time.Sleep(30 * time.Second)
		here := follower.offset("r", -4)
		close(s.resume)
		time.Sleep(10 * time.Second)
		leader.kill()
		if start := follower.offset("r", -2); start != 14 || here != 40 {
			t.Fatalf("the log begins at %d, and on the follower's disk at %d", start, here)
		}
		w.awaitSegments(4)
		w.readNumbered(14, 40)
	})
}

// startExpiring starts a cluster with one broker, whose topic "r" has ten records.
func startExpiring(t *testing.T, controllers int, electionTimeout string) (*world, *node) {
	w := newWorld(t, 1, controllers, 1)
	for _, n := range w.nodes {
		n.settings = map[string]string{"log.retention.check.interval.ms": "1000", "controller.quorum.election.timeout.ms": electionTimeout}
	}
	w.startAll()
	t.Cleanup(w.stopAll)
	w.createReplicated("r", 1, 1, "retention.ms=-1")
	w.writeValues(valuesOf("old", 10))
	return w, w.brokers()[0]
}

// TestControllerWithoutMajorityConfirmsNothing: the active controller has lost the others, and does
// not know it yet. They may have elected another one.
func TestControllerWithoutMajorityConfirmsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, broker := startExpiring(t, 3, "30000")
		active := w.nodes[w.describeQuorum(broker).LeaderID-1]
		w.changeThrough(broker, "retention.ms=3000")
		for _, other := range w.controllers() {
			w.net.Cut(active.host(), other.host())
		}
		time.Sleep(15 * time.Second)
		if id := w.describeQuorum(broker).LeaderID; id != int32(active.id) {
			t.Fatalf("controller %d knows that it is deposed, and names %d", active.id, id)
		}
		if now := broker.offset("r", -2); now != 0 {
			t.Errorf("the log start has risen to %d", now)
		}
		if want := "retention and compaction wait: the controllers"; strings.Count(w.log.String(), want) != 1 {
			t.Errorf("the broker is to log once: %s\n%s", want, w.log.String())
		}
		for _, other := range w.controllers() {
			w.net.Heal(active.host(), other.host())
		}
		broker.awaitStart(10)
	})
}

// TestOtherChangesDoNotStarveRetention: the metadata changes during each barrier, also the defaults
// of all brokers, but not in what the deletion rests on.
func TestOtherChangesDoNotStarveRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, broker := startExpiring(t, 1, "1000")
		controller := w.controllers()[0]
		w.net.Delay(broker.host(), controller.host(), 150*time.Millisecond)
		w.changeThrough(broker, "retention.ms=2000")
		for i := 0; broker.offset("r", -2) == 0; i++ {
			if i == 200 {
				t.Fatal("nothing is deleted after ten seconds")
			}
			req := kmsg.NewPtrIncrementalAlterConfigsRequest()
			req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeBroker,
				Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "max.connections", Value: kmsg.StringPtr(fmt.Sprint(1000 + i))}},
			}}
			if r := mustAsk[*kmsg.IncrementalAlterConfigsResponse](controller, req).Resources[0]; r.ErrorCode != 0 {
				t.Fatalf("the setting is refused: %+v", r)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}
