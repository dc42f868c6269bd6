//go:build slow

package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A streamsThread is a member of streams group g. It takes and gives up tasks at once.
type streamsThread struct {
	id     string
	epoch  int32
	active []int32
}

func (s *streamsThread) beat(coordinator *node) error {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.ProcessID, req.RebalanceTimeoutMillis = "g", s.id, s.epoch, &s.id, 60_000
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: s.active}}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if s.epoch == 0 {
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"in"}}}}
	}
	resp := mustAsk[*kmsg.StreamsGroupHeartbeatResponse](coordinator, req)
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	if s.epoch = resp.MemberEpoch; resp.ActiveTasks != nil {
		s.active = nil
		for _, tasks := range resp.ActiveTasks {
			s.active = append(s.active, tasks.Partitions...)
		}
	}
	return nil
}

// TestStreamsGroupOutlivesItsCoordinator: the coordinator loses its power while a task is to move.
// The next one fences nobody, and no task has two owners. Then streams.version goes to 0 and back.
func TestStreamsGroupOutlivesItsCoordinator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		for _, n := range w.brokers() {
			n.settings = map[string]string{"offsets.topic.num.partitions": "1"}
		}
		w.startAll()
		defer w.stopAll()
		mustAsk[*kmsg.CreateTopicsResponse](w.brokers()[0], createTopicOf("in", 2, 3))
		mustAsk[*kmsg.FindCoordinatorResponse](w.brokers()[0], &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}})
		time.Sleep(2 * time.Second)
		coordinator, a, b := w.leaderOf(records.GroupTopic), &streamsThread{id: "a"}, &streamsThread{id: "b"}
		run := func(wantA, wantB int, members ...*streamsThread) {
			t.Helper()
			for _, m := range slices.Repeat(members, 4) {
				if err := m.beat(coordinator); err != nil {
					t.Fatalf("member %s: %v", m.id, err)
				}
				if slices.ContainsFunc(a.active, func(p int32) bool { return slices.Contains(b.active, p) }) {
					t.Fatalf("a task has two owners: %v, %v", a, b)
				}
				time.Sleep(2 * time.Second)
			}
			if len(a.active) != wantA || len(b.active) != wantB {
				t.Fatalf("%v, %v; want %d and %d tasks", a, b, wantA, wantB)
			}
		}
		run(2, 0, a)
		run(2, 0, b)
		coordinator.crash()
		time.Sleep(20 * time.Second)
		coordinator = w.leaderOf(records.GroupTopic)
		run(1, 1, b, a)

		const upgrade, downgrade = 1, 2
		setVersion := func(level int16, kind int8) {
			req := &kmsg.UpdateFeaturesRequest{Version: 2, TimeoutMillis: 10_000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
				{Feature: protocol.FeatureStreams, MaxVersionLevel: level, UpgradeType: kind}}}
			if err := kerr.ErrorForCode(mustAsk[*kmsg.UpdateFeaturesResponse](coordinator, req).ErrorCode); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		setVersion(0, downgrade)
		if err := a.beat(coordinator); err != kerr.UnsupportedVersion {
			t.Fatalf("with streams.version=0: %v", err)
		}
		setVersion(1, upgrade)
		run(1, 1, a, b)
	})
}
