//go:build slow

package sim

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/test/testenv"
)

// TestFullDisk fills the disk of a lone node. Records are refused, but can be read. The node can be
// killed and started there, and once a topic is deleted it takes records again.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		n := loneNode(t, seed, emptyDisk(t))
		n.settings = map[string]string{"ottla.disk.reserve.bytes": "1000000"}
		w := n.w
		w.startAll()
		defer w.stopAll()
		stays, goes := w.createReplicated("stays", 1, 1), w.createReplicated("goes", 1, 1)
		n.fs.SetCapacity(10 << 20)
		time.Sleep(2 * time.Second) // until the node has looked
		record := strings.Repeat("x", 100_000)
		n.fill(goes, record)
		written := []string{"a", "b"}
		for _, value := range written {
			if err := w.writeOnce(n, stays, value+record); !errors.Is(err, kerr.KafkaStorageError) {
				t.Fatalf("seed %d: a record on the full disk: %v", seed, err)
			}
		}
		time.Sleep(2 * time.Second)
		if got := kinds(n.process.Problems()); got != "little_space" {
			t.Errorf("seed %d: the node tells of %q", seed, got)
		}
		before := len(n.readReplica(goes))
		w.commitOffset("goes", int64(before))
		if w.rng.IntN(2) == 0 {
			n.kill()
		} else {
			n.stop()
		}
		w.startAll()
		synctest.Wait() // until the partitions are open
		if after := len(n.readReplica(goes)); after != before || before < 50 {
			t.Errorf("seed %d: %d records can be read after a restart on the full disk, %d before", seed, after, before)
		}
		w.deleteTopic("goes")
		time.Sleep(5 * time.Second)
		for _, value := range written {
			if err := w.writeOnce(n, stays, value); err != nil {
				t.Errorf("seed %d: a record after a topic was deleted: %v", seed, err)
			}
		}
		time.Sleep(20 * time.Second)
		if got := kinds(n.process.Problems()); got != "" {
			t.Errorf("seed %d: the node still tells of %q", seed, got)
		}
	})
}

// TestDiskFullOfOthers: somebody else fills the disk to the last byte. The node waits, and so does
// a start, until there is room.
func TestDiskFullOfOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := loneNode(t, 1, emptyDisk(t))
		w := n.w
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("t", 1, 1)
		w.write("t", topic, "a")
		n.fs.SetCapacity(1)
		time.Sleep(time.Minute)
		if err := n.process.Err(); err != nil {
			t.Fatalf("the node has ended: %v", err)
		}
		n.fs.SetCapacity(0)
		time.Sleep(5 * time.Second)
		w.write("t", topic, "b")
		n.kill()
		n.fs.SetCapacity(1)
		time.AfterFunc(time.Minute, func() { n.fs.SetCapacity(0) })
		began := time.Now()
		w.startAll()
		synctest.Wait()
		if took := time.Since(began); took < time.Minute {
			t.Errorf("the node started within %v, without room", took)
		}
		if got := n.readReplica(topic); len(got) != 2 {
			t.Errorf("the node has records %q", got)
		}
	})
}

// TestEmergencyRetention: where that is asked for, a full disk costs the oldest segments, and no
// producer is refused for long.
func TestEmergencyRetention(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := loneNode(t, 1, emptyDisk(t))
		n.settings = map[string]string{"ottla.disk.reserve.bytes": "1000000", "ottla.disk.emergency.retention": "true", "log.segment.bytes": "1048576"}
		w := n.w
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("t", 1, 1)
		n.fs.SetCapacity(10 << 20)
		record := strings.Repeat("x", 100_000)
		for range 200 {
			w.write("t", topic, record)
		}
		if got := len(n.readFrom(topic, 199)); got != 1 {
			t.Errorf("the last record is not there")
		}
	})
}

// fill writes records until one is refused.
func (n *node) fill(topic uuid.UUID, value string) {
	n.w.t.Helper()
	for range 1000 {
		err := n.w.writeOnce(n, topic, value)
		if errors.Is(err, kerr.KafkaStorageError) {
			return
		}
		if err != nil {
			n.w.t.Fatalf("seed %d: %v", n.w.seed, err)
		}
	}
	n.w.t.Fatalf("seed %d: the disk does not get full", n.w.seed)
}

func (w *world) deleteTopic(name string) {
	w.t.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.SetVersion(6)
	req.TimeoutMillis = 10_000
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.Topic = &name
	req.Topics = append(req.Topics, topic)
	resp, err := w.askFor(15*time.Second, w.brokers()[0], req)
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
	}
	if err != nil {
		w.t.Fatalf("seed %d: delete topic %s: %v", w.seed, name, err)
	}
}

// TestTrimReachesFullBroker: a leader's disk fills, and it follows from then on. DeleteRecords
// moves its log start offset, although it cannot append what comes with that.
func TestTrimReachesFullBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		for _, n := range w.nodes {
			n.settings = map[string]string{"ottla.disk.reserve.bytes": "4000000"}
		}
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("t", 3, 2)
		for range 3 {
			w.write("t", topic, "old")
		}
		full, _ := w.leaderAndFollower("t")
		full.fs.SetCapacity(4000000)
		time.Sleep(2 * time.Second)
		w.write("t", topic, "new")

		cl := w.client()
		defer cl.Close()
		before := kadm.Offsets{}
		before.AddOffset("t", 0, 2, -1)
		deleted, err := kadm.NewClient(cl).DeleteRecords(t.Context(), before)
		if got := deleted["t"][0]; err != nil || got.Err != nil || got.LowWatermark != 2 {
			t.Errorf("DeleteRecords: %+v, %v; want the low watermark 2", got, err)
		}
	})
}
