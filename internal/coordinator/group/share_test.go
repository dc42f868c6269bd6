package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol/records"
)

// A shareWorld is a world with a share coordinator. Its share group is g.
type shareWorld struct {
	*script
	states *share.Machine
}

func newShareWorld(t tester, set ...string) *shareWorld {
	w := newWorld(t, set...)
	return &shareWorld{&script{world: w}, share.New(w.image, w.config)}
}

// group returns the share group, or nil.
func (w *shareWorld) group() *shareGroup {
	g, _ := w.machine.findShare("g", false)
	return g
}

func (w *shareWorld) ask(op share.Op) share.Result {
	w.states.SetImage(w.now, w.image, nil)
	return w.states.Step(w.now, 0, op).Answers[0].Response.(share.Result)
}

func notAvailable(share.Op) share.Result {
	return share.Result{Code: kerr.CoordinatorNotAvailable.Code}
}

// persist ends the group's task, if it has one.
func (w *shareWorld) persist(perform func(share.Op) share.Result) []runner.Answer {
	if g := w.group(); g != nil && g.changing != nil {
		return w.endTask(g.changing, perform)
	}
	return nil
}

func (w *shareWorld) endTask(task *ChangeShareState, perform func(share.Op) share.Result) []runner.Answer {
	changed := ShareStateChanged{Task: task}
	for _, op := range task.Ops {
		changed.Results = append(changed.Results, perform(op))
	}
	out := w.machine.Step(w.now, 0, Op{Request: changed})
	out.Answers = out.Answers[1:] // the first is that of the operation itself
	return w.take(out)
}

func (w *shareWorld) beat(member string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	_, answers := w.do(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}, "c")
	return answers[0].Response.(*kmsg.ShareGroupHeartbeatResponse)
}

// converge has all members heartbeat until they have their partitions.
func (w *shareWorld) converge() {
	for range 3 {
		w.persist(w.ask)
		w.persist(w.ask) // a new partition's start offset is a task of its own
		w.advance(time.Second)
		if g := w.group(); g != nil {
			for _, id := range g.sorted() {
				w.beat(id, g.members[id].epoch)
			}
		}
	}
}

// describeForTest prints the durable state of the group.
func (g *shareGroup) describeForTest() []string {
	out := []string{fmt.Sprintf("%s epoch %d target %d subscribers %v", g.id, g.epoch, g.assignmentEpoch, g.subscribers), "  " + g.topics.show()}
	for _, name := range slices.Sorted(maps.Keys(g.subscriptions)) {
		out = append(out, fmt.Sprintf("  subscribed to %s at %d partitions", name, g.subscriptions[name].partitions))
	}
	for _, id := range g.sorted() {
		mem := g.members[id]
		out = append(out, fmt.Sprintf("  %s epoch %d after %d has %s target %s", id, mem.epoch, mem.previousEpoch, showAssignment(mem.assigned), showAssignment(g.target[id])))
	}
	return out
}

func (s sharedTopics) show() string {
	out := "topics"
	for _, id := range sortedTopics(s) {
		out += fmt.Sprintf(" %+v", s[id])
	}
	return out
}

func TestShareScript(t *testing.T) {
	w := newShareWorld(t)
	datadriven.RunTest(t, "testdata/share.txt", func(t *testing.T, d *datadriven.TestData) string {
		defer w.checkReplay()
		var b strings.Builder
		var answers []runner.Answer
		if req := shareRequest(d); req != nil {
			_, answers = w.do(req, "c")
		} else if d.Cmd != "persist" {
			return w.command(d)
		} else if d.HasArg("fail") {
			answers = w.persist(notAvailable)
		} else {
			answers = w.persist(w.ask)
		}
		b.WriteString(w.show(nil))
		for _, a := range answers {
			fmt.Fprintln(&b, showShareAnswer(a.Response.(kmsg.Response)))
		}
		return b.String()
	})
}

func shareRequest(d *datadriven.TestData) kmsg.Request {
	switch d.Cmd {
	case "share":
		return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: opt(d, "group", "g"), MemberID: opt(d, "member", ""),
			MemberEpoch: opt(d, "epoch", int32(0)), SubscribedTopicNames: args(d, "topics")}
	case "alter":
		return alterShare(args(d, "offsets")...)
	case "forget":
		return forgetShare(args(d, "topics")...)
	}
	return nil
}

func alterShare(offsets ...string) kmsg.Request {
	r := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g"}
	for _, a := range offsets {
		topic, p, o := parseOffset(a)
		r.Topics = append(r.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic,
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: p, StartOffset: o}}})
	}
	return r
}

func forgetShare(topics ...string) kmsg.Request {
	r := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g"}
	for _, topic := range topics {
		r.Topics = append(r.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	return r
}

func showShareAnswer(resp kmsg.Response) (out string) {
	switch r := resp.(type) {
	case *kmsg.ShareGroupHeartbeatResponse:
		if r.ErrorCode != 0 {
			return code(r.ErrorCode) + " " + str(r.ErrorMessage)
		}
		out = fmt.Sprintf("%s epoch %d, again in %d ms", str(r.MemberID), r.MemberEpoch, r.HeartbeatIntervalMillis)
		if r.Assignment != nil {
			a := assignment{}
			for _, t := range r.Assignment.TopicPartitions {
				a[t.TopicID] = t.Partitions
			}
			out += ", assigned " + showAssignment(a)
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		out = "alter " + code(r.ErrorCode)
		for _, t := range r.Topics {
			out += fmt.Sprintf(", %s-%d %s", t.Topic, t.Partitions[0].Partition, code(t.Partitions[0].ErrorCode))
		}
	case *kmsg.DeleteShareGroupOffsetsResponse:
		out = "forget " + code(r.ErrorCode)
		for _, t := range r.Topics {
			out += fmt.Sprintf(", %s %s", t.Topic, code(t.ErrorCode))
		}
	default:
		out = showAnswer(resp)
	}
	return out
}

// showShareValue prints the value of a share group's record; another is empty.
func showShareValue(value records.Message) string {
	switch v := value.(type) {
	case *records.ShareGroupMetadataValue:
		return fmt.Sprint("epoch ", v.Epoch)
	case *records.ShareGroupMemberMetadataValue:
		return fmt.Sprint(v.SubscribedTopicNames)
	case *records.ShareGroupTargetAssignmentMetadataValue:
		return fmt.Sprint("epoch ", v.AssignmentEpoch)
	case *records.ShareGroupTargetAssignmentMemberValue:
		return showAssignment(assignmentOf(v.TopicPartitions))
	case *records.ShareGroupCurrentMemberAssignmentValue:
		return fmt.Sprintf("epoch %d after %d has %s", v.MemberEpoch, v.PreviousMemberEpoch, showAssignment(assignmentOf(v.AssignedPartitions)))
	case *records.ShareGroupStatePartitionMetadataValue:
		return sharedTopicsOf(v).show()
	}
	return ""
}

// TestShareGroupUnderFaults: members, administrators and topics come and go, the coordinator moves,
// and tasks fail or lose their answers. Still only partitions with a state are assigned, no state
// is orphaned, and in the end each partition has a member and each member a partition.
func TestShareGroupUnderFaults(t *testing.T) {
	topic, member := rapid.SampledFrom([]string{"t", "u", "v"}), rapid.SampledFrom([]string{"a", "b", "c", "d"})
	rapid.Check(t, func(t *rapid.T) {
		w := newShareWorld(t)
		w.topic("t", 2)
		unreliable := func(op share.Op) share.Result {
			switch rapid.IntRange(0, 4).Draw(t, "fate") {
			case 3:
				w.ask(op)
				return notAvailable(op)
			case 4:
				return notAvailable(op)
			}
			return w.ask(op)
		}
		t.Repeat(map[string]func(*rapid.T){
			"join": func(t *rapid.T) {
				w.beat(member.Draw(t, "member"), 0, rapid.SliceOfN(topic, 1, 3).Draw(t, "topics")...)
			},
			"leave": func(t *rapid.T) { w.beat(member.Draw(t, "member"), leaveEpoch) },
			"wait": func(t *rapid.T) {
				w.advance(rapid.SampledFrom([]time.Duration{time.Second, time.Minute}).Draw(t, "for"))
			},
			"topic": func(t *rapid.T) {
				name := topic.Draw(t, "topic")
				w.topic(name, (w.topics[name]+1)%4)
			},
			"administer": func(t *rapid.T) {
				name := topic.Draw(t, "topic")
				requests := []kmsg.Request{alterShare(name + "-0@5"), forgetShare(name), &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}}
				w.do(rapid.SampledFrom(requests).Draw(t, "request"), "c")
			},
			"persist": func(*rapid.T) { w.persist(unreliable) },
			"move": func(*rapid.T) {
				g := w.group()
				w.restart()
				if g != nil && g.changing != nil {
					w.endTask(g.changing, unreliable)
				}
			},
			"": func(*rapid.T) {
				w.checkReplay()
				w.checkStates()
			},
		})
		w.converge()
		w.checkStates()
		if g := w.group(); g != nil {
			w.checkAssignment(g)
		}
	})
}

// readers counts the members that have a partition.
func (g *shareGroup) readers(k share.Key) (n int) {
	for _, mem := range g.members {
		if mem.assigned.has(k.TopicID, k.Partition) {
			n++
		}
	}
	return n
}

func (w *shareWorld) checkStates() {
	g := w.group()
	for name, n := range w.topics {
		for p := range n {
			k := share.Key{Group: "g", TopicID: w.ofTopic[name], Partition: p}
			exists := w.ask(share.Op{Kind: share.Read, Key: k}).Code == 0
			if exists && (g == nil || g.topics[k.TopicID].name != name) {
				w.t.Fatalf("the group does not know of its state of %s-%d", name, p)
			}
			if !exists && g != nil && (g.readers(k) > 0 || slices.Contains(w.machine.sharePartitions("g"), k)) {
				w.t.Fatalf("%s-%d has no state, and is assigned or called initialised", name, p)
			}
		}
	}
}

func (w *shareWorld) checkAssignment(g *shareGroup) {
	for name, n := range w.topics {
		for p := range n {
			if readers := g.readers(g.key(w.ofTopic[name], p)); (readers > 0) != g.isSubscribed(name) {
				w.t.Fatalf("%s-%d has %d members:\n%s", name, p, readers, joined(g.describeForTest()))
			}
		}
	}
	for id, mem := range g.members {
		if exists := slices.ContainsFunc(mem.SubscribedTopicNames, func(name string) bool { return w.topics[name] > 0 }); exists != (len(mem.assigned) > 0) {
			w.t.Fatalf("member %s has %s:\n%s", id, showAssignment(mem.assigned), joined(g.describeForTest()))
		}
	}
}

// TestThousandShareMembers: all get the one partition, for a few records each. When the topic
// grows, they spread evenly. When one leaves, no other is moved.
func TestThousandShareMembers(t *testing.T) {
	const members = 1000
	w := newShareWorld(t, "group.share.max.size=1000")
	w.topic("t", 1)
	for i := range members {
		w.beat(fmt.Sprint(i), 0, "t")
	}
	if got := w.beat("one more", 0, "t").ErrorCode; got != kerr.GroupMaxSizeReached.Code {
		t.Errorf("one more member: %s", code(got))
	}
	w.converge()
	g := w.group()
	if got := g.readers(g.key(w.ofTopic["t"], 0)); got != members || len(w.log) > 6*members {
		t.Errorf("%d members have the partition, after %d records", got, len(w.log))
	}
	w.topic("t", 4)
	w.converge()
	for p := range int32(4) {
		if got := g.readers(g.key(w.ofTopic["t"], p)); got != members/4 {
			t.Errorf("partition %d has %d members", p, got)
		}
	}
	w.beat("7", leaveEpoch)
	before := len(w.log)
	w.converge()
	for _, r := range w.log[before:] {
		if k, ok := r.Key.(*records.ShareGroupTargetAssignmentMemberKey); ok {
			t.Errorf("member %s was moved", k.MemberID)
		}
	}
}

// TestShareGroupUnwritable: while the log takes no records, members stay, and the end of a task
// writes nothing. The task is repeated later.
func TestShareGroupUnwritable(t *testing.T) {
	w := newShareWorld(t)
	w.topic("t", 1)
	epoch := w.beat("a", 0, "t").MemberEpoch
	before := len(w.log)
	w.machine.SetWritable(false)
	w.persist(w.ask)
	w.advance(time.Minute)
	stays, changes := w.beat("a", epoch).ErrorCode, w.beat("a", epoch, "u").ErrorCode
	if stays != 0 || changes != kerr.CoordinatorNotAvailable.Code || len(w.log) > before {
		t.Errorf("a heartbeat: %s; a new subscription: %s; %d records", code(stays), code(changes), len(w.log)-before)
	}
	w.machine.SetWritable(true)
	w.converge()
	if got := showAssignment(w.group().members["a"].assigned); got != "1:0" {
		t.Errorf("the member has %s", got)
	}
}

// TestShareMemberLosesTopicsAtOnce: it does not wait for the next target to be rid of a topic that
// is deleted, or to which it no longer subscribes.
func TestShareMemberLosesTopicsAtOnce(t *testing.T) {
	w := newShareWorld(t)
	w.topic("t", 1)
	w.topic("u", 1)
	w.beat("a", 0, "t", "u")
	w.persist(w.ask)
	w.advance(time.Second)
	w.beat("a", 2)
	w.topic("t", 0)
	got := []string{showShareAnswer(w.beat("a", 3)), showShareAnswer(w.beat("a", 3, "t"))}
	if want := []string{"a epoch 3, again in 5000 ms, assigned 2:0", "a epoch 3, again in 250 ms, assigned nothing"}; !slices.Equal(got, want) {
		t.Errorf("answers %q, want %q", got, want)
	}
}
