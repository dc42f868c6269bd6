package controller

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// TestUncleanElectionComparesLogs: the replicas 2, 3 and 4 are out of sync when their leader is
// fenced. Each log ends at the offset that is its broker's id.
func TestUncleanElectionComparesLogs(t *testing.T) {
	for name, c := range map[string]struct {
		bySetting, late bool
		meanwhile       string // a command of the scripts, after the reports
		reporting       []int32
		want            int32
	}{
		"the setting, all have reported":          {bySetting: true, reporting: []int32{2, 4, 3}, want: 4},
		"the setting, one has not":                {bySetting: true, reporting: []int32{2, 3}, want: metadata.NoLeader},
		"the setting, one does not":               {bySetting: true, reporting: []int32{2, 3}, late: true, want: 3},
		"the setting, an Apache broker registers": {bySetting: true, reporting: []int32{2, 3}, meanwhile: "register id=5", want: 2},
		"a request, the first has reported":       {reporting: []int32{2, 3}, want: 3},
		"a request, the first has not reported":   {reporting: []int32{3, 4}, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := newMirrorScript(t)
			for id := 2; id <= 4; id++ {
				s.do(fmt.Sprintf("register id=%d ottla", id))
				s.do(fmt.Sprintf("heartbeat id=%d", id))
			}
			handle := func(req kmsg.Request) {
				turn := newTurn(&s.world, s.img, s.now)
				turn.handle(req)
				s.commit(turn, nil)
			}
			handle(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 3, 4}}},
				Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: uncleanKey, Value: new(fmt.Sprint(c.bySetting))}, {Name: minISRKey, Value: new("1")}},
			}}})
			s.do("isr t:0 isr=1")
			s.do("heartbeat id=1 fence")
			report := func(broker int32) {
				handle(&protocol.ReportLogEndsRequest{BrokerID: broker, BrokerEpoch: s.epochOf(broker), Logs: []protocol.LogEnd{{
					TopicID: s.img.TopicByName("t").ID, LeaderEpoch: 1, EndOffset: int64(broker),
				}}})
			}
			for _, broker := range c.reporting {
				report(broker)
			}
			if c.meanwhile != "" {
				s.do(c.meanwhile)
			}
			if c.late {
				s.now = s.now.Add(uncleanWait)
				report(2)
			}
			if !c.bySetting {
				handle(&kmsg.ElectLeadersRequest{ElectionType: uncleanElection})
			}
			if got := s.img.PartitionByName("t", 0).Leader; got != c.want {
				t.Errorf("broker %d leads, want %d", got, c.want)
			}
		})
	}
}

func TestBestOfAll(t *testing.T) {
	logOf := func(broker int32, end int64, incomplete bool) report {
		return report{broker: broker, LogEnd: protocol.LogEnd{EndOffset: end, Incomplete: incomplete}}
	}
	for name, reports := range map[string][]report{
		"the intact one of equal logs":        {logOf(2, 100, true), logOf(3, 100, false)},
		"the longer one, although incomplete": {logOf(2, 50, false), logOf(3, 100, true)},
		"the silent one, rather than no log":  {logOf(2, protocol.NoLog, true)},
	} {
		if got := (&ballot{reports: reports}).bestOfAll([]int32{2, 3}); got != 3 {
			t.Errorf("%s: got broker %d, want 3", name, got)
		}
	}
}
