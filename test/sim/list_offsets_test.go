//go:build slow

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/replica"
)

// TestListOffsetsOfTieredTopic asks for offsets that only the object store knows: from the first
// moment after a start, and after DeleteRecords. Each response is right or a retriable error.
func TestListOffsetsOfTieredTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, memoryStore(), "rlmm.config.remote.log.metadata.topic.min.isr=1")
		n := w.brokers()[0]
		w.createReplicated("r", 1, 1, remoteTopic...)
		base, cl := time.Now().Add(-time.Hour).UnixMilli(), w.writer()
		defer cl.Close()
		for i, value := range valuesOf("r", 30) {
			age := map[int]int64{1: 900, 3: 400, 12: 400}[i]
			r := &kgo.Record{Topic: "r", Value: []byte(value), Timestamp: time.UnixMilli(base + age)}
			until(t, "write", func() error { return cl.ProduceSync(t.Context(), r).FirstErr() })
		}
		time.Sleep(time.Minute)
		local, tiered := n.awaitListedOffset(replica.EarliestLocalTimestamp), n.awaitListedOffset(replica.LatestTieredTimestamp)
		if local <= 12 || tiered != local-1 {
			t.Fatalf("the local log begins at offset %d, and the store ends with %d", local, tiered)
		}
		for timestamp, want := range map[int64]int64{replica.MaxTimestamp: 1, base + 1: 1, replica.LatestTieredTimestamp: tiered} {
			n.stop()
			w.startAll()
			if got := n.awaitListedOffset(timestamp); got != want {
				t.Errorf("after a start, timestamp %d is at offset %d, want %d", timestamp, got, want)
			}
		}
		for _, c := range []struct{ before, want int64 }{{2, 3}, {4, 12}, {13, 13}} {
			var offsets kadm.Offsets
			offsets.AddOffset("r", 0, c.before, -1)
			until(t, "delete records", func() error {
				deleted, err := kadm.NewClient(cl).DeleteRecords(t.Context(), offsets)
				if err != nil {
					return err
				}
				return deleted.Error()
			})
			if got := n.awaitListedOffset(replica.MaxTimestamp); got != c.want {
				t.Errorf("without the records before %d, the highest timestamp is at offset %d, want %d", c.before, got, c.want)
			}
		}
	})
}

// awaitListedOffset returns the offset in the first response to ListOffsets for partition 0 of
// topic "r" that is no retriable error.
func (n *node) awaitListedOffset(timestamp int64) int64 {
	n.w.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(9)
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "r", Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		got := mustAsk[*kmsg.ListOffsetsResponse](n, req).Topics[0].Partitions[0]
		err := kerr.ErrorForCode(got.ErrorCode)
		if err == nil {
			return got.Offset
		}
		if !kerr.IsRetriable(err) || time.Since(began) > 10*time.Second {
			n.w.t.Fatalf("ListOffsets for timestamp %d: %v", timestamp, err)
		}
	}
}
