//go:build slow

package sim

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// corruptUnderLeader writes ten records to two replicas, and changes a byte of the sixth under the
// running leader. The page stays cached.
func (w *world) corruptUnderLeader() (topic uuid.UUID, values []string, leader, follower *node) {
	topic = w.createReplicated("r", 2, 1)
	w.awaitInSync("r", 2)
	values = w.writeTen("r", topic)
	leader, follower = w.leaderAndFollower("r")
	time.Sleep(time.Second) // until reads go to the file
	leader.corruptRecord(values[5])
	return topic, values, leader, follower
}

// pollValues returns the first n values that a client gets within ten seconds, and its errors.
func pollValues(cl *kgo.Client, n int) (values []string, errs []error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for len(values) < n && ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { errs = append(errs, err) })
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values, errs
}

// TestConsumerWaitsForRepair: a batch comes corrupt from the leader's disk. A consumer and a share
// group get the original records within seconds, and no error.
func TestConsumerWaitsForRepair(t *testing.T) {
	t.Parallel()
	for name, reader := range map[string]func(*testing.T, *world) *kgo.Client{
		"consumer":    func(_ *testing.T, w *world) *kgo.Client { return w.client(kgo.ConsumeTopics("r")) },
		"share group": func(t *testing.T, w *world) *kgo.Client { return w.queueReader(t) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWorld(t, 1, 1, 3)
				defer w.stopAll()
				_, want, leader, _ := w.corruptUnderLeader()
				leader.fs.DropCaches()
				cl := reader(t, w)
				defer cl.Close()
				if got, errs := pollValues(cl, len(want)); !slices.Equal(got, want) || len(errs) > 0 {
					t.Errorf("the client gets %q and the errors %v, want %q", got, errs, want)
				}
			})
		})
	}
}

// TestRefetchedBatchIsVerified: a batch is corrupt in the leader's page cache, so no read notices.
// The consumer rejects it and fetches it again, until the leader verifies and repairs it.
func TestRefetchedBatchIsVerified(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		defer w.stopAll()
		_, want, _, _ := w.corruptUnderLeader()
		cl := w.client(kgo.ConsumeTopics("r"))
		defer cl.Close()
		if got, errs := pollValues(cl, len(want)); !slices.Equal(got, want) {
			t.Errorf("the consumer gets %q and the errors %v, want %q", got, errs, want)
		}
	})
}

// TestWaitForRepairEnds: the only intact copy is on a broker that is down. A consumer gets empty
// responses that a mirror cannot take for a gap, then the error, and the records once that broker
// is back.
func TestWaitForRepairEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		defer w.stopAll()
		topic, want, leader, follower := w.corruptUnderLeader()
		follower.kill()
		leader.fs.DropCaches()
		for range 2 {
			resp := mustAsk[*kmsg.FetchResponse](leader, fetchOf(map[uuid.UUID]int64{topic: 5}, -1))
			if p := resp.Topics[0].Partitions[0]; p.ErrorCode != 0 || len(p.RecordBatches) > 0 || p.HighWatermark != 10 || resp.ThrottleMillis == 0 {
				t.Fatalf("while a repair may be expected, the response is %+v", resp)
			}
			time.Sleep(20 * time.Second)
		}
		p := mustAsk[*kmsg.FetchResponse](leader, fetchOf(map[uuid.UUID]int64{topic: 5}, -1)).Topics[0].Partitions[0]
		if p.ErrorCode != kerr.CorruptMessage.Code {
			t.Fatalf("after 40 s a fetch gives %v, want CORRUPT_MESSAGE", kerr.ErrorForCode(p.ErrorCode))
		}
		w.startThese(follower)
		time.Sleep(90 * time.Second) // the next attempt at a repair
		if got := leader.readAll(topic, 10); !slices.Equal(got, want) {
			t.Errorf("after the repair the leader serves %q, want %q", got, want)
		}
	})
}
