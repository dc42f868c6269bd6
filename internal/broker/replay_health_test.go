package broker_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/test/testnode"
)

// TestReplayGroupIsNotBehind: only the name of a share group with dead letters makes a group that
// of its replays.
func TestReplayGroupIsNotBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"offsets.topic.num.partitions": "1"})
		defer testnode.MustClose(t, b)
		c := connect()
		pass := func(d time.Duration) { _ = sleep.For(t.Context(), d) } // the test outlasts it
		c.Produce(c.CreateTopic("dlq.workers", 1), 0, testnode.Batch(100))
		testnode.Ask[*kmsg.IncrementalAlterConfigsResponse](c, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: metadata.DeadLetterTopicKey, Value: new("dlq.workers")}},
		}}})
		testnode.Ask[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "workers"})
		pass(health.BehindAfter + time.Minute)
		for _, group := range []string{"workers.replay", "video.replay"} {
			testnode.Ask[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: "dlq.workers", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}},
			}}})
		}
		pass(time.Minute)
		var behind []string
		for _, p := range b.Problems() {
			if p.Kind == health.GroupBehind {
				behind = append(behind, p.Group)
			}
		}
		if !slices.Equal(behind, []string{"video.replay"}) {
			t.Errorf("these groups are behind: %q", behind)
		}
	})
}
