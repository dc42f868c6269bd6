package group

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/capacity"
)

// ordinaryMemory is the memory limit of a broker of the Helm chart, in bytes.
const ordinaryMemory = 2 << 30

// throwaways are applications that take a new group for each run, and commit 12 offsets.
var throwaways = []struct {
	name               string
	topics, partitions int
	protocol, metadata string
}{
	{"without members", 1, 12, "", ""},
	{"classic", 1, 12, "classic", ""},
	{"consumer", 1, 12, "consumer", ""},
	{"with metadata", 1, 12, "classic", "kgo-7a1c9f0e-3b52-4d8a-9c67-0e5f2b8d4a13"},
	{"of 12 topics", 12, 1, "classic", ""},
}

// runOnce lets a member join a group by a protocol, commit and leave. It returns the first error.
func (w *limitedWorld) runOnce(group, protocol string, commit *kmsg.OffsetCommitRequest) int16 {
	const user = "User:CN=probe,OU=monitoring,O=example"
	commit.Group, commit.Generation, commit.MemberID = group, -1, ""
	switch protocol {
	case "classic":
		join := joinAs(group, "")
		join.Version = 3
		joined := w.as(user, join).(*kmsg.JoinGroupResponse)
		if joined.ErrorCode != 0 {
			return joined.ErrorCode
		}
		w.as(user, &kmsg.SyncGroupRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID})
		commit.Generation, commit.MemberID = joined.Generation, joined.MemberID
		defer w.as(user, &kmsg.LeaveGroupRequest{Version: 3, Group: group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: joined.MemberID}}})
	case "consumer":
		joined := w.consumerBeat(user, group, "m", 0)
		if joined.ErrorCode != 0 {
			return joined.ErrorCode
		}
		commit.Generation, commit.MemberID = joined.MemberEpoch, "m"
		defer w.consumerBeat(user, group, "m", leaveEpoch)
	}
	return w.as(user, commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

// TestThrowawayGroupsFit: one user can have 100,000 groups of 12 offsets on 2 GiB. The test has a
// fiftieth of both, as one partition of the coordinator has.
func TestThrowawayGroupsFit(t *testing.T) {
	const groups = 100_000 / 50
	for _, app := range throwaways {
		w := newLimitedWorld(t, 1)
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Version = 9
		for i := range app.topics {
			topic := kmsg.OffsetCommitRequestTopic{Topic: fmt.Sprintf("orders.eu-west-1.%07d", i)}
			w.topic(topic.Topic, int32(app.partitions))
			for p := range int32(app.partitions) {
				topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: 1 << 33, LeaderEpoch: 40, Metadata: &app.metadata})
			}
			commit.Topics = append(commit.Topics, topic)
		}
		w.load(ordinaryMemory / 50)
		w.discard = true
		before := heapBytes()
		for i := range groups {
			if code := w.runOnce(fmt.Sprintf("probe-%036d", i), app.protocol, commit); code != 0 {
				t.Fatalf("%s: group %d gets error %d", app.name, i, code)
			}
		}
		heap, charged := (heapBytes()-before)/groups, w.used()/groups
		survey := w.as("", Survey{})
		surveyed := (heapBytes() - before) / groups
		runtime.KeepAlive(survey)
		if t.Logf("%s: %d bytes of heap, %d during a survey, %d charged", app.name, heap, surveyed, charged); charged < heap || charged > surveyed {
			t.Error("the charge has to lie between the two")
		}
		if len(w.machine.active) > 0 || w.trackers[capacity.Members].Usage().Used > 0 {
			t.Errorf("%s: %d groups are not packed, and members are charged %+v", app.name, len(w.machine.active), w.trackers[capacity.Members].Usage())
		}
	}
}

// TestPackedGroupIsTheSame compares a machine that packs its groups with one that has only replayed
// its log, and so has packed none.
func TestPackedGroupIsTheSame(t *testing.T) {
	w := newLimitedWorld(t, 3)
	w.topic("u", 2)
	for i, app := range throwaways {
		commit := w.commitOf("", app.metadata)
		commit.Version, commit.RetentionTimeMillis = 9, []int64{-1, 1 << 40}[i%2]
		commit.Topics[0].Partitions[1].Metadata, commit.Topics[0].Partitions[2].Offset = new("other"), 1<<63-1
		commit.Topics = append(commit.Topics, kmsg.OffsetCommitRequestTopic{Topic: "u", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 1, LeaderEpoch: -1}}})
		w.runOnce(app.name, app.protocol, commit)
		w.advance(time.Minute)
		commit.Topics = commit.Topics[1:]
		w.runOnce(app.name, app.protocol, commit)
	}
	if len(w.machine.packed) != len(throwaways) || len(w.shadow.packed) != 0 {
		t.Fatalf("%d and %d groups are packed", len(w.machine.packed), len(w.shadow.packed))
	}
	w.shadow.now = w.now
	if diff := cmp.Diff(w.shadow.survey(), w.as("", Survey{})); diff != "" {
		t.Error(diff)
	}
	w.checkReplay()

	used := w.used()
	if w.load(1 << 40); w.used() != used || len(w.machine.active) > 0 {
		t.Errorf("%d bytes were charged, and after a failover %d with %d unpacked groups", used, w.used(), len(w.machine.active))
	}
	w.topic("t", 0)
	for _, s := range w.as("", Survey{}).([]Status) {
		if len(s.Offsets) != 1 || s.Offsets["u"] == nil {
			t.Errorf("after t was deleted, %s has the offsets %v", s.Group, s.Offsets)
		}
	}
	w.checkReplay()
	if w.topic("u", 0); w.advance(time.Hour) != nil || w.machine.groupCount() > 0 || w.used() != 0 {
		t.Errorf("%d groups without offsets have not expired, and take %d bytes", w.machine.groupCount(), w.used())
	}
}

// TestPackedGroupRestartsBeyondTheLimit: throwaway groups do not keep an application from resuming.
func TestPackedGroupRestartsBeyondTheLimit(t *testing.T) {
	w := newLimitedWorld(t, 4)
	commit := w.commitOf("", "")
	w.runOnce("g", "classic", commit)
	w.config = parse(t, "ottla.memory.groups.bytes=1", "group.initial.rebalance.delay.ms=0")
	w.load(1 << 40)
	if code := w.runOnce("g", "classic", commit); code != 0 {
		t.Errorf("error %d", code)
	}
}

// TestPatternSubscribersFit: one user can have 640 classic consumers of 400 topics on 2 GiB, with
// the two assignors of Java's default.
func TestPatternSubscribersFit(t *testing.T) {
	const groups, size = 20, 32
	var topics []string
	for i := range 400 {
		topics = append(topics, fmt.Sprintf("logs.production.eu-west-1.service-%04d.json", i))
	}
	w := newLimitedWorld(t, 1)
	w.config = parse(t) // with an initial delay, so that all members are in the first generation
	w.load(ordinaryMemory)
	w.discard = true
	before := heapBytes()
	describe := kmsg.NewPtrDescribeGroupsRequest()
	for i := range groups {
		id := fmt.Sprint("shipper-", i)
		for range size {
			join := joinAs(id, "")
			join.Version, join.Protocols = 3, []kmsg.JoinGroupRequestProtocol{
				{Name: "range", Metadata: subscription(topics...)},
				{Name: "cooperative-sticky", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: topics, UserData: make([]byte, 4)}).AppendTo(nil)},
			}
			if refused := w.as("User:a", join); refused != nil {
				t.Fatalf("a member of %s gets %+v", id, refused)
			}
		}
		for range 2 {
			w.now = w.now.Add(3 * time.Second)
			w.machine.Tick(w.now)
		}
		g := w.machine.classic(id)
		w.as("User:a", &kmsg.SyncGroupRequest{Group: id, Generation: g.generation, MemberID: *g.leader})
		if g.state != stateStable || len(g.members) != size || !g.isSubscribed(topics[399]) {
			t.Fatalf("%s is %+v", id, g.status())
		}
		w.now = w.now.Add(-6 * time.Second) // no session ends
		describe.Groups = append(describe.Groups, id)
	}
	heap, charged := (heapBytes()-before)/(groups*size), w.used()/(groups*size)
	description := w.as("", describe)
	described := (heapBytes() - before) / (groups * size)
	runtime.KeepAlive(description)
	t.Logf("a member takes %d bytes of heap, %d while it is described, and is charged %d", heap, described, charged)
	if heap > 4000 || charged < described*9/10 || charged > described*11/10 {
		t.Error("equal topics have to share their memory, and the charge has to be within a tenth of the peak")
	}
	if u := w.trackers[capacity.Members].Usage(); u.Used > u.Limit/2 {
		t.Errorf("health would warn: %+v", u)
	}
}
