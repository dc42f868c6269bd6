//go:build slow

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

// An interruption is how a start ends too early. It is asked before each file operation of the
// start.
type interruption struct {
	name string
	// fails returns the operation's error. at is the operation at which it is to happen, counted
	// from 1 like op.Count; end ends the start as SIGTERM does.
	fails func(op vfs.Op, count, at int64, end func()) error
	kills bool // the process is gone then, and the page cache may be, too
}

var interruptions = []interruption{
	{name: "stopped", fails: func(_ vfs.Op, count, at int64, end func()) error {
		if count == at {
			end()
		}
		return nil
	}},
	{name: "killed", kills: true, fails: func(_ vfs.Op, count, at int64, _ func()) error {
		if count >= at {
			return errPower
		}
		return nil
	}},
	{name: "fsync fails", fails: func(op vfs.Op, count, at int64, _ func()) error {
		if count >= at && (op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir) {
			return syscall.EIO
		}
		return nil
	}},
	{name: "no descriptors", fails: func(op vfs.Op, count, at int64, _ func()) error {
		if count >= at && op.Kind == vfs.OpOpen {
			return syscall.EMFILE
		}
		return nil
	}},
}

// TestStartInterrupted ends starts at random moments, twice in a row, and checks that the next one
// finds every partition with its record, and nothing set aside.
func TestStartInterrupted(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, partitions := range []int32{1, 1000} {
		var disk *vfs.Mem
		var operations atomic.Int64 // of a start that is not interrupted
		synctest.Test(t, func(t *testing.T) {
			disk = writtenTo(t, partitions)
			n := loneNode(t, 0, disk.Crash(1, nil))
			n.fs.Inject(func(vfs.Op) error { operations.Add(1); return nil })
			n.w.startAll()
			n.fs.Inject(nil)
			n.w.stopAll()
		})
		for _, how := range interruptions {
			seeds(t, func(t *testing.T, seed uint64) {
				if partitions > 1 && seed%10 != 1 {
					return // those take long
				}
				n := loneNode(t, seed, disk.Crash(1, nil))
				for range 2 {
					n.interruptStart(how, 1+n.w.rng.Int64N(operations.Load()))
				}
				n.w.startAll()
				defer n.w.stopAll()
				n.checkRecords(fmt.Sprintf("%s, %d partitions", how.name, partitions), partitions)
			})
		}
	}
}

// loneNode is a world of one node, broker and controller, with a disk.
func loneNode(t *testing.T, seed uint64, disk *vfs.Mem) *node {
	w := newWorld(t, seed, 1, 0)
	n := w.nodes[0]
	n.combined, n.fs = true, disk
	return n
}

// writtenTo returns the disk of a node that was stopped cleanly, with one record in each partition
// of the topic t.
func writtenTo(t *testing.T, partitions int32) *vfs.Mem {
	t.Helper()
	disk := emptyDisk(t)
	n := loneNode(t, 0, disk)
	n.w.startAll()
	defer n.w.stopAll()
	id := mustAsk[*kmsg.CreateTopicsResponse](n, createTopicOf("t", partitions, 1)).Topics[0].TopicID
	synctest.Wait() // until the partitions are open
	for _, p := range mustAsk[*kmsg.ProduceResponse](n, produceOf(id, partitions, "x", -1)).Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			t.Fatalf("produce to partition %d: %v", p.Partition, err)
		}
	}
	return disk
}

// interruptStart starts the node and has that end at a file operation.
func (n *node) interruptStart(how interruption, at int64) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var count atomic.Int64
	n.fs.Inject(func(op vfs.Op) error { return how.fails(op, count.Add(1), at, cancel) })
	if n.start(ctx) == nil {
		_ = n.process.Close() // whose disk may fail
		n.process = nil
	}
	n.fs.Inject(nil)
	time.Sleep(time.Minute) // until what waited for a descriptor has ended
	if how.kills {
		n.fs = n.fs.Crash(n.w.rng.Float64(), rand.New(rand.NewPCG(n.w.seed, uint64(at))))
	}
}

// checkRecords checks that each partition of t has its record, and that nothing was set aside.
func (n *node) checkRecords(when string, partitions int32) {
	n.w.t.Helper()
	entries, err := n.fs.ReadDir("/data")
	if err != nil {
		n.w.t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), "-stray") {
			n.w.t.Fatalf("seed %d, %s: %s was set aside", n.w.seed, when, e.Name())
		}
	}
	synctest.Wait() // until the partitions are open
	list := kmsg.NewPtrListOffsetsRequest()
	list.SetVersion(7)
	list.ReplicaID = -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = "t"
	for p := range partitions {
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp = p, -1
		topic.Partitions = append(topic.Partitions, rp)
	}
	list.Topics = append(list.Topics, topic)
	for _, p := range mustAsk[*kmsg.ListOffsetsResponse](n, list).Topics[0].Partitions {
		if p.ErrorCode != 0 || p.Offset != 1 {
			n.w.t.Fatalf("seed %d, %s: partition %d ends at %d, error code %d", n.w.seed, when, p.Partition, p.Offset, p.ErrorCode)
		}
	}
}
