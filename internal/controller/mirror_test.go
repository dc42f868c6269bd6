package controller

import (
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A mirrorScript has the broker 1 of ottla in service.
type mirrorScript struct{ *script }

func newMirrorScript(t *testing.T) mirrorScript {
	s := mirrorScript{newScript(t)}
	for _, line := range []string{"bootstrap", "register id=1 ottla", "heartbeat id=1"} {
		s.do(line)
	}
	return s
}

// do runs a line of a script, and returns what it prints.
func (s mirrorScript) do(line string) string {
	cmd, args, err := datadriven.ParseLine(line)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.run(s.t, &datadriven.TestData{Cmd: cmd, CmdArgs: args})
}

func (s mirrorScript) alter(op protocol.MirrorOp) *protocol.AlterMirrorResponse {
	turn := newTurn(&s.world, s.img, s.now)
	defer s.commit(turn, nil)
	spec := protocol.MirrorSpec{Name: "m", Source: "source:9092", SourceClusterID: "source", Topics: ".*"}
	return turn.handle(&protocol.AlterMirrorRequest{Op: op, Spec: spec})(0).(*protocol.AlterMirrorResponse)
}

func (s mirrorScript) report(req protocol.ReportMirrorRequest) {
	req.BrokerID, req.BrokerEpoch, req.Mirror = 1, s.epochOf(1), "m"
	turn := newTurn(&s.world, s.img, s.now)
	if resp := turn.handle(&req)(0).(*protocol.ReportMirrorResponse); resp.ErrorCode != 0 || len(resp.Refusals) > 0 {
		s.t.Fatalf("%+v", resp)
	}
	s.commit(turn, nil)
}

func (s mirrorScript) expect(when string, phase protocol.MirrorPhase, epoch int32) {
	s.t.Helper()
	restored := s.img.AsDelta().Image() // from a snapshot
	for _, img := range []*metadata.Image{s.img, restored} {
		if p := img.PartitionByName("t", 0); p.Mirrored.Phase != phase || p.LeaderEpoch != epoch {
			s.t.Fatalf("%s: the partition is %s in leader epoch %d, want %s in %d", when, p.Mirrored.Phase, p.LeaderEpoch, phase, epoch)
		}
	}
}

func TestMirrorPhases(t *testing.T) {
	s := newMirrorScript(t)
	if resp := s.alter(protocol.CreateMirror); resp.ErrorCode != 0 {
		t.Fatal(resp.ErrorMessage)
	}
	version := s.img.Mirror("m").Version
	topic := func(name string) protocol.ReportMirrorRequest {
		return protocol.ReportMirrorRequest{MirrorVersion: version, Topics: []protocol.SourceTopic{{Topic: name, Partitions: []protocol.SourcePartition{{LeaderEpoch: 50}}}}}
	}
	s.report(topic("t"))
	s.expect("after its creation", protocol.PhaseMirroring, 60)
	step := func(in, source int32) protocol.ReportMirrorRequest {
		return protocol.ReportMirrorRequest{Steps: []protocol.MirrorStep{{TopicID: s.img.TopicByName("t").ID, LeaderEpoch: in, SourceEpoch: source, End: 7, Reset: 9}}}
	}
	s.report(step(60, 58))
	s.expect("after elections at the source", protocol.PhaseMirroring, 68)

	s.alter(protocol.FailOverMirror)
	s.expect("after the failover", protocol.PhaseStopping, 69)
	s.report(step(68, 70))
	s.expect("after a step that was late", protocol.PhaseStopping, 69)
	if s.report(topic("late")); s.img.TopicByName("late") != nil {
		t.Error("a mirror that has stopped has created a topic")
	}
	for _, op := range []protocol.MirrorOp{protocol.DeleteMirror, protocol.ResumeMirror} {
		if resp := s.alter(op); resp.ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("%s while the partition stops: %+v", op, resp)
		}
	}
	s.report(step(69, -1))
	s.expect("after the leader's step", protocol.PhaseStopped, 70)

	s.alter(protocol.DeleteMirror)
	if m := s.img.PartitionByName("t", 0).Mirrored; s.img.Mirror("m") != nil || m.Mirror != "" || m.Reset != 9 || m.Epoch != 70 {
		t.Errorf("after the mirror's deletion the partition has %+v", m)
	}
}

// TestMirrorsAndOtherBrokers: a cluster has either mirrors, or brokers that know none.
func TestMirrorsAndOtherBrokers(t *testing.T) {
	s := newMirrorScript(t)
	s.alter(protocol.CreateMirror)
	if s.do("register id=2"); s.img.Broker(2) != nil {
		t.Fatal("a broker of Apache Kafka has joined a cluster with a mirror")
	}
	s.alter(protocol.DeleteMirror)
	s.do("register id=2")
	if resp := s.alter(protocol.CreateMirror); resp.ErrorCode != kerr.UnsupportedVersion.Code || !strings.Contains(resp.ErrorMessage, "nodes [2] run Apache Kafka") {
		t.Errorf("create beside a broker of Apache Kafka: %+v", resp)
	}
}

// The previous release would store such a mirror, and could not connect to its source.
func TestMirrorWithKerberosNeedsTheLatestLevel(t *testing.T) {
	spec := protocol.MirrorSpec{Name: "m", Source: "source:9092", SourceClusterID: "source", Topics: ".*",
		SourceConfig: []protocol.Setting{{Key: "sasl.mechanism", Value: "GSSAPI"}}}
	for level, refused := range map[protocol.OttlaVersion]bool{protocol.OttlaVersionLatest - 1: true, protocol.OttlaVersionLatest: false} {
		s := newMirrorScript(t)
		turn := newTurn(&s.world, s.img, s.now)
		turn.emit(metadata.OttlaVersionRecord(level))
		if err := turn.checkMirror(&spec); (err != nil) != refused {
			t.Errorf("level %d: %v", level, err)
		}
	}
}
