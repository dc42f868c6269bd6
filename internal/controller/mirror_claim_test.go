package controller

import (
	"testing"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A claimScript has a mirror that has claimed the topic t, of two partitions.
type claimScript struct{ mirrorScript }

func newClaimScript(t *testing.T) claimScript {
	s := claimScript{newMirrorScript(t)}
	s.do("create t partitions=2 factor=1")
	s.alter(protocol.CreateMirror)
	s.reportTopic()
	s.expect("after the first report", protocol.PhaseClaiming, 1)
	return s
}

func (s claimScript) reportTopic() {
	s.report(protocol.ReportMirrorRequest{MirrorVersion: s.img.Mirror("m").Version, Topics: []protocol.SourceTopic{{
		Topic: "t", Set: []protocol.Setting{{Key: "retention.ms", Value: "1"}}, Partitions: make([]protocol.SourcePartition, 3),
	}}})
}

// reportEnds reports where the logs of the first partitions end, in the claim's leader epoch.
func (s claimScript) reportEnds(ends ...int64) {
	var req protocol.ReportMirrorRequest
	for id, end := range ends {
		req.Steps = append(req.Steps, protocol.MirrorStep{TopicID: s.img.TopicByName("t").ID, Partition: int32(id), LeaderEpoch: 1, End: end})
	}
	s.report(req)
}

func (s claimScript) isChanged() bool {
	return s.img.TopicByName("t").PartitionCount() != 2 || len(s.img.Config(metadata.TopicResource("t"))) > 0
}

func TestTakeOverAwaitsAllLeaders(t *testing.T) {
	s := newClaimScript(t)
	s.reportEnds(0)
	s.reportTopic()
	if s.expect("while a leader has not checked", protocol.PhaseClaimed, 2); s.isChanged() {
		t.Error("the topic has changed before it is taken over")
	}
	s.reportEnds(0, 0)
	s.reportTopic()
	if s.expect("after all have", protocol.PhaseTruncating, 4); !s.isChanged() {
		t.Error("the topic lacks the source's settings and partitions")
	}
}

func TestClaimIsReleased(t *testing.T) {
	for name, release := range map[string]func(claimScript){
		"a record":              func(s claimScript) { s.reportEnds(0, 1) },
		"a record, found later": func(s claimScript) { s.reportEnds(0); s.reportEnds(0, 1) },
		"a timeout": func(s claimScript) {
			s.reportEnds(0)
			s.report(protocol.ReportMirrorRequest{Steps: []protocol.MirrorStep{{TopicID: s.img.TopicByName("t").ID, LeaderEpoch: 2}}})
		},
		"the mirror's update":   func(s claimScript) { s.alter(protocol.UpdateMirror) },
		"the mirror's failover": func(s claimScript) { s.alter(protocol.FailOverMirror) },
		"the mirror's deletion": func(s claimScript) { s.alter(protocol.DeleteMirror) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newClaimScript(t)
			release(s)
			for id, p := range s.img.TopicByName("t").Partitions() {
				if p.Mirrored != nil || p.LeaderEpoch < 2 || s.isChanged() {
					t.Errorf("partition %d is %+v in leader epoch %d; the topic has changed: %t", id, p.Mirrored, p.LeaderEpoch, s.isChanged())
				}
			}
		})
	}
}
