package group

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// TestStreamsScripts runs the stories in testdata/streams. They have the commands of TestScripts
// and a few more. Records are printed if a command has the argument "records".
func TestStreamsScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/streams", func(t *testing.T, path string) {
		s := &streamsScript{script{world: newWorld(t)}, map[string]*thread{}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) (out string) {
			s.t = t
			answer := s.command(d)
			s.checkReplay()
			for line := range strings.Lines(short(s.show(nil) + answer)) {
				if d.HasArg("records") || !strings.HasPrefix(line, "record ") {
					out += line
				}
			}
			return out
		})
	})
}

type streamsScript struct {
	script
	threads map[string]*thread
}

func (s *streamsScript) command(d *datadriven.TestData) (out string) {
	switch d.Cmd {
	case "threads":
		for _, id := range args(d, "beat") {
			out += s.beat(id, d)
		}
		return out
	case "configure":
		delta := metadata.NewDelta(s.image)
		if err := delta.Replay(&records.ConfigRecord{ResourceType: int8(metadata.GroupConfig), ResourceName: "g", Name: d.CmdArgs[0].Key, Value: &d.CmdArgs[0].Vals[0]}); err != nil {
			s.t.Fatal(err)
		}
		s.image = delta.Apply(s.image.Offset+1, 1)
		return s.show(s.take(s.machine.SetImage(s.now, s.image, nil)))
	case "writable":
		s.machine.SetWritable(d.HasArg("yes"))
		return ""
	case "creation": // ends the task to create topics, with the input as its failure
		task := s.machine.group("g").(*streamsGroup).creation.task
		if task == nil {
			return "none\n"
		}
		s.machine.Step(s.now, 0, Op{Request: Created{task, d.Input}})
		t := task.Topics[0]
		return fmt.Sprintf("%s partitions %d replicas %d %s=%s\n", t.Topic, t.NumPartitions, t.ReplicationFactor, t.Configs[0].Name, *t.Configs[0].Value)
	case "send-description":
		r := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: "g", MemberID: opt(d, "member", ""), TopologyEpoch: opt(d, "topology", int32(0))}
		r.TopologyDescription.Subtopologies = make([]kmsg.TopologyDescriptionSubtopology, opt(d, "parts", 1))
		_, answers := s.do(r, "c")
		return code(answers[0].Response.(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse).ErrorCode) + "\n"
	case "describe-streams":
		_, answers := s.do(&kmsg.StreamsGroupDescribeRequest{Version: 1, Groups: []string{"g"}, IncludeTopologyDescription: true}, "c")
		g := answers[0].Response.(*kmsg.StreamsGroupDescribeResponse).Groups[0]
		return fmt.Sprintf("%s %s assignor %s members %d description status %d\n", code(g.ErrorCode), g.State, str(g.AssignorName), len(g.Members), g.TopologyDescriptionStatus)
	}
	return s.script.command(d)
}

// beat sends the next heartbeat of a thread, whose process is named by its first letter. The thread
// has done what it was told, unless it is "slow". The answer may be "lost".
func (s *streamsScript) beat(id string, d *datadriven.TestData) string {
	if s.threads[id] == nil {
		s.threads[id] = &thread{id: id, process: id[:1]}
	}
	c := s.threads[id]
	if d.HasArg("instance") {
		c.instance = kmsg.StringPtr(opt(d, "instance", ""))
	}
	if !d.HasArg("slow") {
		c.has = c.told
	}
	r := c.request()
	r.Version, r.MemberEpoch, r.ShutdownApplication = opt(d, "v", r.Version), opt(d, "epoch", c.epoch), d.HasArg("shutdown")
	if r.Topology != nil {
		r.Topology = wordTopology(opt(d, "source", "t"))
		r.Topology.Epoch = opt(d, "topology", int32(0))
	}
	if d.HasArg("lag") {
		c.report(r, opt(d, "lag", int64(0)))
	}
	if d.HasArg("endpoint") {
		r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: id}
	}
	resp := s.streamsBeat(r)
	if resp.ErrorCode != 0 {
		return fmt.Sprintf("%s %s: %s\n", id, code(resp.ErrorCode), str(resp.ErrorMessage))
	}
	if !d.HasArg("lost") {
		c.take(resp)
	}
	return showStreamsAnswer(resp)
}

func showStreamsAnswer(r *kmsg.StreamsGroupHeartbeatResponse) string {
	out := fmt.Sprintf("%s epoch %d", r.MemberID, r.MemberEpoch)
	if r.ActiveTasks != nil {
		out += " " + showTasks(toldTasks(r))
	}
	if r.TopologyDescriptionRequired {
		out += ", is to send the description"
	}
	for _, s := range r.Status {
		out += fmt.Sprintf("\n  status %d: %s", s.StatusCode, s.StatusDetail)
	}
	for _, e := range r.PartitionsByUserEndpoint {
		for _, p := range e.ActivePartitions {
			out += fmt.Sprintf("\n  %s serves %s%v", e.UserEndpoint.Host, p.Topic, p.Partitions)
		}
	}
	return out + "\n"
}
