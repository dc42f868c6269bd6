//go:build slow

package sim

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
)

// TestDeletedRecordsStayDeleted: records that were deleted up to an offset are not there again
// after a kill right behind the answer.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := loneNode(t, 1, emptyDisk(t))
		w := n.w
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("t", 1, 1)
		for i := range 10 {
			w.write("t", topic, fmt.Sprint(i))
		}
		time.Sleep(time.Minute)
		w.deleteRecords(n, "t", 5)
		n.kill()
		w.startAll()
		synctest.Wait()
		if start := n.offset("t", -2); start != 5 {
			t.Errorf("the log begins at %d again, the records before 5 were deleted", start)
		}
	})
}

// TestLogStartRots: while all brokers are stopped, a bit of the file rots that says where a log
// begins. The broker does not hide records for that, and have the others delete theirs.
func TestLogStartRots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		for i := range 10 {
			w.write("r", topic, fmt.Sprint(i))
		}
		w.awaitInSync("r", 3)
		w.deleteRecords(w.leaderOf("r"), "r", 4)
		time.Sleep(time.Minute)
		for _, n := range w.brokers() {
			n.stop()
		}
		last := w.brokers()[2]
		const file = "/data/log-start-offset-checkpoint"
		b, err := vfs.ReadFile(last.fs, file)
		if err != nil || !bytes.HasSuffix(b, []byte("r 0 4\n")) {
			t.Fatalf("%s says %q, %v", file, b, err)
		}
		b[len(b)-2] ^= 2 // 6
		if err := vfs.WriteFileAtomic(last.fs, file, b); err != nil {
			t.Fatal(err)
		}
		if err := last.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		w.startAll()
		w.awaitInSync("r", 3)
		time.Sleep(2 * time.Second)
		for _, n := range w.brokers() {
			if got := n.readFrom(topic, 4); len(got) != 6 {
				t.Errorf("node %d has the records %v from offset 4 on", n.id, got)
			}
		}
	})
}

// deleteRecords deletes the records of partition 0 before an offset.
func (w *world) deleteRecords(leader *node, topic string, before int64) {
	w.t.Helper()
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.SetVersion(2)
	req.TimeoutMillis = 10_000
	t, p := kmsg.NewDeleteRecordsRequestTopic(), kmsg.NewDeleteRecordsRequestTopicPartition()
	p.Offset = before
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	if err := kerr.ErrorForCode(mustAsk[*kmsg.DeleteRecordsResponse](leader, req).Topics[0].Partitions[0].ErrorCode); err != nil {
		w.t.Fatalf("seed %d: delete records: %v", w.seed, err)
	}
}

// offset returns the offset of partition 0 that ListOffsets has for a timestamp.
func (n *node) offset(topic string, timestamp int64) int64 {
	n.w.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(8)
	req.ReplicaID = -2 // a follower answers, too
	t, p := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = timestamp
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return mustAsk[*kmsg.ListOffsetsResponse](n, req).Topics[0].Partitions[0].Offset
}
