//go:build slow

package sim

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/health"
	"ottla/internal/protocol/records"
)

// TestMarkerLostInUncleanElection: the new leader has the records of an aborted transaction, but
// not its marker. They are not committed with the producer's next transaction.
func TestMarkerLostInUncleanElection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 4, nil, "remote.log.storage.system.enable=false", "transaction.state.log.replication.factor=4")
		w.createReplicated("r", 2, 1)
		cl := w.teller("t")
		defer cl.Close()
		until(t, "begin a transaction", cl.BeginTransaction)
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "r", Value: []byte("aborted")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		leader, follower := w.leaderAndFollower("r")
		follower.stop()
		if err := cl.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // the coordinator completes the transaction
		leader.stop()
		w.startThese(follower)
		until(t, "elect", func() error { return w.tryElectUnclean(follower, "r") })
		w.writeWithin(cl, "committed", nil, kgo.TryCommit)
		if got := w.committedUpTo("committed"); !slices.Equal(got, []string{"committed"}) {
			t.Errorf("read %q", got)
		}
		if problems := kinds(follower.process.Problems()); !strings.Contains(problems, string(health.IncompleteLeader)) {
			t.Errorf("the leader's problems are %q", problems)
		}
	})
}

// TestMarkersWithSlowReplication: a partition gets records all the time, and their replication
// takes longer than its leader waits for a marker. A coordinator's retries succeed all the same.
func TestMarkersWithSlowReplication(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"r", records.GroupTopic} {
		t.Run(topic, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startRemoteWorld(t, 2, nil, "remote.log.storage.system.enable=false", "offsets.topic.replication.factor=2", "offsets.topic.num.partitions=1")
				id := w.createReplicated("r", 2, 2)
				var traffic kmsg.Request = produceOf(id, 1, "v", 1)
				if topic == records.GroupTopic {
					until(t, "find the coordinator", func() error {
						req := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"}
						return kerr.ErrorForCode(mustAsk[*kmsg.FindCoordinatorResponse](w.brokers()[0], req).ErrorCode)
					})
					traffic = &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1,
						Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "r", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}}
				}
				time.Sleep(5 * time.Second)
				leader, follower := w.leaderAndFollower(topic)
				w.net.Delay(leader.host(), follower.host(), 600*time.Millisecond)
				ctx, stop := context.WithCancel(t.Context())
				var clients sync.WaitGroup
				defer clients.Wait()
				defer stop()
				clients.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
						clients.Go(func() { _, _ = w.ask(ctx, leader, traffic) })
					}
				})
				time.Sleep(3 * time.Second)
				req := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{
					{ProducerID: 7, Committed: true, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}}},
				}}
				for range 2 { // an equal marker may end the next transaction, and has to wait again
					var codes []int16
					for len(codes) < 10 && !slices.Contains(codes, 0) {
						codes = append(codes, mustAsk[*kmsg.WriteTxnMarkersResponse](leader, req).Markers[0].Topics[0].Partitions[0].ErrorCode)
						time.Sleep(50 * time.Millisecond)
					}
					if codes[0] != kerr.RequestTimedOut.Code || !slices.Contains(codes, 0) {
						t.Fatalf("the attempts get the codes %v, want timeouts and then success", codes)
					}
				}
			})
		})
	}
}
