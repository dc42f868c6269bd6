package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol/records"
)

// TestRecordsOfOtherReleases: a coordinator before Kafka 4.1 left a record that is to be deleted.
// One of a later release left a member in an unknown state.
func TestRecordsOfOtherReleases(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 2)
	beat := func(epoch int32) string {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", "m", epoch, -1
		if epoch == 0 {
			r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 30000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		_, answers := w.do(r, "c")
		return code(answers[0].Response.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
	}
	tombstones := func() int {
		n := 0
		for _, r := range w.log {
			if _, ok := r.Key.(*records.ConsumerGroupPartitionMetadataKey); ok && r.Value == nil {
				n++
			}
		}
		return n
	}
	old := func() {
		w.machine.Replay(runner.Record{Key: &records.ConsumerGroupPartitionMetadataKey{GroupID: "g"}, Value: &records.ConsumerGroupPartitionMetadataValue{}})
	}
	old()
	if got := beat(0); got != "ok" || tombstones() != 1 {
		t.Errorf("join: %s, %d tombstones", got, tombstones())
	}
	w.machine.Replay(runner.Record{Key: &records.ConsumerGroupCurrentMemberAssignmentKey{GroupID: "g", MemberID: "m"},
		Value: &records.ConsumerGroupCurrentMemberAssignmentValue{MemberEpoch: 2, PreviousMemberEpoch: 2, State: 9}})
	if got := beat(2); got != "FENCED_MEMBER_EPOCH" {
		t.Errorf("heartbeat in a state of a later release: %s", got)
	}
	if got := beat(0); got != "ok" || w.machine.consumer("g").members["m"].state != memberStable {
		t.Errorf("joining again: %s", got)
	}
	if got := beat(-1); got != "ok" {
		t.Errorf("leave: %s", got)
	}
	old()
	w.do(&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}}, "c")
	if tombstones() != 2 || w.machine.group("g") != nil {
		t.Errorf("after the group was deleted: %d tombstones, group %v", tombstones(), w.machine.group("g"))
	}
}

// TestStaticMemberAway: while a static member is away its partitions have epoch 0.
func TestStaticMemberAway(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 2)
	instance := "i"
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.InstanceID, r.RebalanceTimeoutMillis = 1, "g", "m", &instance, 30000
	r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	w.do(r, "c")
	away := *r
	away.MemberEpoch = leaveStaticEpoch
	w.do(&away, "c")
	mem := w.machine.consumer("g").members["m"]
	if got, want := fmt.Sprint(mem.epoch, len(mem.assigned), mem.assigned.equal(mem.assigned.as(0))), "-2 2 true"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	w.checkReplay()
}

// TestGroupSettingsInBounds: the broker's bounds limit the settings of a group.
func TestGroupSettingsInBounds(t *testing.T) {
	w := newWorld(t, "group.consumer.max.assignment.interval.ms=5000")
	s := newSettings(w.config).timing(consumerTiming, map[string]string{
		"consumer.session.timeout.ms": "1000", "consumer.heartbeat.interval.ms": "7000", "consumer.assignment.interval.ms": "9000",
	})
	if got, want := strings.Join([]string{s.sessionTimeout.String(), s.heartbeatInterval.String(), s.assignmentInterval.String()}, " "), "45s 7s 5s"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestGroupSettingsChange: changed settings, of a group or of the broker, count from the next
// heartbeat on.
func TestGroupSettingsChange(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 1)
	heartbeat := func(epoch int32) (intervalMs int32) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", "m", epoch, 30000
		r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		_, answers := w.do(r, "c")
		return answers[0].Response.(*kmsg.ConsumerGroupHeartbeatResponse).HeartbeatIntervalMillis
	}
	want := func(what string, got, want int32) {
		t.Helper()
		if got != want {
			t.Errorf("%s: heartbeats every %d ms, want %d", what, got, want)
		}
	}
	want("join", heartbeat(0), 5000)

	w.config = parse(t, "group.consumer.heartbeat.interval.ms=6000")
	w.machine.Configure(w.config)
	want("the broker's setting", heartbeat(2), 6000)

	d := metadata.NewDelta(w.image)
	seven := "7000"
	if err := d.Replay(&records.ConfigRecord{ResourceType: int8(metadata.GroupConfig), ResourceName: "g", Name: "consumer.heartbeat.interval.ms", Value: &seven}); err != nil {
		t.Fatal(err)
	}
	w.image = d.Apply(w.image.Offset+1, 1)
	w.take(w.machine.SetImage(w.now, w.image, nil))
	want("the group's own", heartbeat(2), 7000)
}

// TestExpressionsAreMatchedSeldom: expressions are matched against all topics when a topic came or
// went, not when anything else in the cluster changes.
func TestExpressionsAreMatchedSeldom(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 1)
	looks := 0
	beat := func(epoch int32) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", "m", epoch, 30000
		r.SubscribedTopicRegex, r.Topics = kmsg.StringPtr("."), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if epoch > 0 {
			r.SubscribedTopicRegex = nil
		}
		w.tickets++
		w.started[w.tickets] = r
		op := Op{Request: r, MayDescribe: func(string) bool { looks++; return true }}
		op.Match(nil, w.image, w.config)
		w.take(w.machine.Step(w.now, w.tickets, op))
	}
	want := func(what string, want int) {
		t.Helper()
		if looks != want {
			t.Errorf("%s: %d topics were looked at, want %d", what, looks, want)
		}
	}
	beat(0)
	want("join", 1)
	w.topic("t", 2)
	beat(2)
	want("a topic has another partition", 1)
	w.topic("u", 1)
	beat(2)
	want("another topic", 3)
	w.topic("t", 0)
	beat(2)
	want("a topic less", 4)
	w.checkReplay()
}

// TestHeartbeatThatRepeatsATopic: a heartbeat of some megabytes may name one partition of a topic
// again and again. Meanwhile the other groups of the coordinator's partition wait.
func TestHeartbeatThatRepeatsATopic(t *testing.T) {
	c := newCrowd(t, 1, 1)
	c.settle(1)
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", c.ids[0], c.epochs[0], -1
	for range 150_000 {
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: c.ofTopic["t"], Partitions: []int32{0}})
	}
	began := time.Now()
	c.ask(r)
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("it took %v", took)
	}
}

// TestSlowExpression: a short regular expression takes seconds to be matched against a thousand
// topics. No other client of the coordinator waits for that.
func TestSlowExpression(t *testing.T) {
	w := newWorld(t)
	d := metadata.NewDelta(w.image)
	for i := range 1000 {
		if err := d.Replay(&records.TopicRecord{Name: fmt.Sprintf("a-topic-with-a-name-%04d", i), TopicID: uuid.UUID{0: 't', 14: byte(i >> 8), 15: byte(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	w.image = d.Apply(w.image.Offset+1, 1)
	w.take(w.machine.SetImage(w.now, w.image, nil))
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis = 1, "g", "m", 30000
	r.SubscribedTopicRegex, r.Topics = kmsg.StringPtr("(.*a?){1000}z"), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	began := time.Now()
	out := w.machine.Step(w.now, 1, Op{Request: r})
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("a heartbeat took %v", took)
	}
	isReport := func(task any) bool { _, is := task.(*rebalance.Rebalance); return is }
	if len(slices.DeleteFunc(out.Tasks, isReport)) != 1 {
		t.Errorf("the tasks are %v, want one to match the expression", out.Tasks)
	}
}
