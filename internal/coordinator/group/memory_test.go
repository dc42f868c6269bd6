package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"ottla/internal/capacity"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/share"
	"ottla/internal/record"
)

// checkCharges fails the test if a running count differs from a count of all that a machine holds.
func checkCharges(t tester, m *Machine) {
	t.Helper()
	m.chargeTouched(true)
	for id, g := range m.active {
		var members, pending int64
		var parts []string
		switch g := g.(type) {
		case *classicGroup:
			for _, mem := range g.order {
				members += mem.bytes()
			}
			for topics := range g.lists {
				members += topics.indexBytes()
			}
		case *consumerGroup:
			parts = slices.AppendSeq(slices.AppendSeq(g.sorted(), maps.Keys(g.target)), maps.Keys(g.regexes))
		case *shareGroup:
			parts = slices.AppendSeq(g.sorted(), maps.Keys(g.target))
		case *streamsGroup:
			parts = slices.AppendSeq(g.sorted(), maps.Keys(g.target))
		}
		for _, part := range distinct(parts) {
			members += partBytes(g, part)
		}
		for _, table := range m.offsets.pending {
			for _, o := range table.of(id) {
				pending += pendingOffsetBytes + offsetBytes(o.metadata)
			}
		}
		if members != *g.membersBytes() || pending != m.offsets.pendingBytes[id] || m.charges.byGroup[id] == nil {
			t.Fatalf("group %s counts %d and %d bytes, has %d and %d, and is charged %v",
				id, *g.membersBytes(), m.offsets.pendingBytes[id], members, pending, m.charges.byGroup[id])
		}
	}
	for id := range m.packed {
		if m.active[id] != nil || m.charges.byGroup[id] != nil || m.offsets.committed[id].topics != nil || m.offsets.open[id] != nil {
			t.Fatalf("group %s is packed, and also exists unpacked", id)
		}
	}
	for id, of := range m.charges.byGroup {
		if f := m.footprint(id); f.group == 0 || f.group != of.group || f.shareState != of.shareState || f.members > of.members {
			t.Fatalf("group %s takes %+v, and is charged %+v", id, f, of.footprint)
		}
	}
}

// A limitedWorld is a machine with trackers, and a share coordinator. Its topic is "t".
type limitedWorld struct {
	*world
	trackers capacity.Trackers
	shares   *share.Machine
	discard  bool // the log
}

func newLimitedWorld(t *testing.T, partitions int32, set ...string) *limitedWorld {
	w := &limitedWorld{world: newWorld(t, append(set, "group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0")...)}
	w.topic("t", partitions)
	w.shares = share.New(w.image, w.config)
	w.load(1 << 40)
	return w
}

// load replays the log on a new node with so many bytes of memory.
func (w *limitedWorld) load(memory int64) {
	w.trackers = capacity.NewTrackers(w.config, memory)
	w.machine = New(w.image, w.config, w.trackers.Open())
	for _, r := range w.log {
		w.machine.Replay(r)
	}
	w.machine.Loaded(w.now)
}

// as performs a request of a principal, with its tasks and the timers that are due. It returns the
// response, or nil if the request waits.
func (w *limitedWorld) as(principal string, req any) (response any) {
	w.tickets++
	outputs := []runner.Output{w.machine.Step(w.now, w.tickets, Op{Request: req, Principal: principal, ClientID: "client"}), w.machine.Tick(w.now)}
	for i := 0; i < len(outputs); i++ {
		if !w.discard {
			w.take(runner.Output{Records: outputs[i].Records})
		}
		for _, a := range outputs[i].Answers {
			if a.Ticket == w.tickets {
				response = a.Response
			}
		}
		for _, task := range outputs[i].Tasks {
			switch task := task.(type) {
			case JoinTxn:
				outputs = append(outputs, w.machine.Step(w.now, 0, Op{Request: Joined{JoinTxn: task}}))
			case *ChangeShareState:
				for _, op := range task.Ops {
					w.shares.Step(w.now, 0, op)
				}
				outputs = append(outputs, w.machine.Step(w.now, 0, Op{Request: ShareStateChanged{task, make([]share.Result, len(task.Ops))}}))
			}
		}
	}
	return response
}

func (w *limitedWorld) commitOf(group, metadata string) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Topics = 8, group, []kmsg.OffsetCommitRequestTopic{{Topic: "t"}}
	for p := range w.topics["t"] {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: 7, Metadata: new(strings.Clone(metadata))})
	}
	return req
}

func (w *limitedWorld) consumerBeat(principal, group, member string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	return w.as(principal, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: group, MemberID: member, MemberEpoch: epoch, RebalanceTimeoutMillis: 1000,
		SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}).(*kmsg.ConsumerGroupHeartbeatResponse)
}

func (w *limitedWorld) used() (bytes int64) {
	for _, kind := range Kinds {
		bytes += w.trackers[kind].Usage().Used
	}
	return bytes
}

// groupUses are the requests that create a group, with the kinds of memory that they take. Each can
// be repeated, and returns the error code.
var groupUses = []struct {
	name  string
	kinds []capacity.Kind
	use   func(w *limitedWorld, principal, group string) int16
}{
	{"commit", Kinds[:1], func(w *limitedWorld, principal, group string) int16 {
		return w.as(principal, w.commitOf(group, "")).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}},
	{"transaction", Kinds[:1], func(w *limitedWorld, principal, group string) int16 {
		resp := w.as(principal, &TxnOffsetCommit{OffsetCommitRequest: w.commitOf(group, ""), ProducerID: 1})
		w.as("", EndTxn{ProducerID: 1, EndTxnMarker: record.EndTxnMarker{Commit: true}})
		return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}},
	{"classic", Kinds[:2], func(w *limitedWorld, principal, group string) int16 {
		joined := w.as(principal, &kmsg.JoinGroupRequest{Version: 5, Group: group, InstanceID: new("i"), SessionTimeoutMillis: 30000, ProtocolType: consumerProtocol,
			Protocols:              []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)}},
			RebalanceTimeoutMillis: 1000}).(*kmsg.JoinGroupResponse)
		w.as(principal, &kmsg.SyncGroupRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID})
		return joined.ErrorCode
	}},
	{"consumer", Kinds[:2], func(w *limitedWorld, principal, group string) int16 {
		return w.consumerBeat(principal, group, "m", 0).ErrorCode
	}},
	{"streams", Kinds[:2], func(w *limitedWorld, principal, group string) int16 {
		none := []kmsg.TaskIDs{}
		topology := &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
		return w.as(principal, &kmsg.StreamsGroupHeartbeatRequest{Group: group, MemberID: "m", RebalanceTimeoutMillis: 1000, ProcessID: new("p"),
			Topology: topology, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none}).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode
	}},
	{"share", Kinds[:], func(w *limitedWorld, principal, group string) int16 {
		req := &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: "m", SubscribedTopicNames: []string{"t"}}
		return w.as(principal, req).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode
	}},
	{"share offsets", []capacity.Kind{capacity.Groups, capacity.ShareState}, func(w *limitedWorld, principal, group string) int16 {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "t"}
		for p := range w.topics["t"] {
			topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p})
		}
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}}
		return w.as(principal, req).(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode
	}},
}

func TestRunawayIsRefusedAlone(t *testing.T) {
	const limit = 100_000
	for _, u := range groupUses {
		for _, kind := range u.kinds {
			t.Run(u.name+"/"+kind.String(), func(t *testing.T) {
				w := newLimitedWorld(t, 4, fmt.Sprint(kind.Key(), "=", limit))
				expect := func(principal, group string, want int16) {
					t.Helper()
					if got := u.use(w, principal, group); got != want {
						t.Fatalf("%s uses %s: error %d, want %d", principal, group, got, want)
					}
				}
				accepted := 0
				for accepted < 1000 && u.use(w, "User:a", fmt.Sprint("a", accepted)) == 0 {
					accepted++
				}
				if used := w.trackers[kind].Usage().Held["User:a"]; used < limit*0.65 || used > limit*0.8 || w.machine.groupCount() != accepted {
					t.Fatalf("%d groups were accepted, %d exist, and take %d bytes", accepted, w.machine.groupCount(), used)
				}
				for _, id := range []string{"before", "after a failover"} {
					expect("User:a", id, kerr.PolicyViolation.Code)
					expect("User:a", "a0", 0)
					expect("User:b", id, 0)
					w.checkReplay()
					w.load(1 << 40)
				}

				w.config = parse(t)
				w.load(1) // far beyond all limits
				if w.machine.groupCount() != accepted+2 {
					t.Errorf("%d of %d groups were loaded", w.machine.groupCount(), accepted+2)
				}
				expect("User:a", "a1", 0)
			})
		}
	}
}

func TestMemberRestartsBeyondTheLimit(t *testing.T) {
	w := newLimitedWorld(t, 1)
	w.consumerBeat("User:a", "g", "old", 0)
	w.load(1)
	if resp := w.consumerBeat("User:a", "g", "new", 0); resp.ErrorCode != kerr.PolicyViolation.Code || !strings.Contains(*resp.ErrorMessage, "ottla.memory.members.bytes") {
		t.Fatalf("one more member: %+v", resp)
	}
	w.consumerBeat("User:a", "g", "old", leaveEpoch)
	if resp := w.consumerBeat("User:a", "g", "new", 0); resp.ErrorCode != 0 {
		t.Fatalf("a member in the place of another: %+v", resp)
	}
	w.advance(time.Hour)
	if w.used() != 0 {
		t.Errorf("%d bytes are charged after the group has expired", w.used())
	}
}

// TestLargeMemberRejoinsBeyondTheLimit: the log has only the chosen one of a member's assignors.
func TestLargeMemberRejoinsBeyondTheLimit(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		w := newLimitedWorld(t, 1)
		member := ""
		join := func(topics, assignors int) int16 {
			var subscription kmsg.ConsumerMemberMetadata
			for i := range topics {
				subscription.Topics = append(subscription.Topics, fmt.Sprintf("%030d", i))
			}
			req := &kmsg.JoinGroupRequest{Version: 3, Group: "g", MemberID: member, SessionTimeoutMillis: 30000, RebalanceTimeoutMillis: 1000, ProtocolType: consumerProtocol}
			for i := range assignors {
				subscription.UserData = make([]byte, 4*i)
				req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: fmt.Sprint("assignor-", i), Metadata: subscription.AppendTo(nil)})
			}
			joined := w.as("User:a", req).(*kmsg.JoinGroupResponse)
			member = joined.MemberID
			w.as("User:a", &kmsg.SyncGroupRequest{Group: "g", Generation: joined.Generation, MemberID: member})
			return joined.ErrorCode
		}
		join(400, 3)
		if w.load(1 << 40); upgraded {
			w.consumerBeat("User:a", "g", "modern", 0)
		}
		for range 2 {
			w.load(1)
			refused := kerr.PolicyViolation.Code
			if got := [...]int16{join(800, 1), join(400, 60), join(400, 3)}; got != [...]int16{refused, refused, 0} {
				t.Errorf("upgraded %v: more topics, many more assignors and the same request get the errors %v", upgraded, got)
			}
		}
	}
}

func TestOnlyNewOffsetsAreRefused(t *testing.T) {
	w := newLimitedWorld(t, 2)
	w.as("", w.commitOf("g", ""))
	w.as("User:a", w.commitOf("g", ""))
	w.as("User:admin", w.commitOf("g", ""))
	w.topic("t", 3)
	w.log = w.log[len(w.log)-2:] // compacted
	w.load(1)
	if held := w.trackers[capacity.Groups].Usage().Held; len(held) != 1 || held["User:a"] == 0 {
		t.Errorf("the first authenticated principal is not the owner: %v", held)
	}
	req := w.commitOf("g", "the id of a member")
	req.Topics[0].Partitions[1].Metadata = new(strings.Repeat("x", 4000))
	for i, p := range w.as("User:a", req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions {
		if want := []int16{0, kerr.PolicyViolation.Code, kerr.PolicyViolation.Code}[i]; p.ErrorCode != want {
			t.Errorf("partition %d: error %d, want %d", i, p.ErrorCode, want)
		}
	}
	w.as("User:a", &kmsg.DeleteGroupsRequest{Groups: []string{"g"}})
	if w.used() != 0 {
		t.Errorf("%d bytes are charged after the group was deleted", w.used())
	}
}

// TestOpenTransactionsAreBounded: one transaction changes all offsets that a runaway has.
func TestOpenTransactionsAreBounded(t *testing.T) {
	const limit = 1 << 20
	w := newLimitedWorld(t, 100, fmt.Sprint(capacity.Groups.Key(), "=", limit))
	w.discard = true
	code := func(principal string, req any) int16 {
		return w.as(principal, req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}
	inTxn := func(principal, group string, producer int64) int16 {
		return code(principal, &TxnOffsetCommit{OffsetCommitRequest: w.commitOf(group, ""), ProducerID: producer})
	}
	code("User:b", w.commitOf("b", ""))
	groups := 0
	for code("User:a", w.commitOf(fmt.Sprint(groups), "")) == 0 {
		groups++
	}
	for i := range groups {
		inTxn("User:a", fmt.Sprint(i), 1)
	}
	if used := w.used(); used > limit+minAllowanceBytes {
		t.Errorf("%d groups take %d bytes in a transaction, at a limit of %d", groups, used, limit)
	}
	if got := inTxn("User:b", "b", 2); got != 0 {
		t.Errorf("the transaction of another principal: error %d", got)
	}
	w.as("", EndTxn{ProducerID: 1})
	if got := inTxn("User:a", fmt.Sprint(groups-1), 3); got != 0 {
		t.Errorf("a transaction after the large one has ended: error %d", got)
	}
}

// TestMetadataIsBounded: a runaway fills its share, and then gives each offset metadata of its own.
func TestMetadataIsBounded(t *testing.T) {
	const limit = 2 << 20
	for _, c := range []struct {
		partitions    int32
		before, after int // lengths of the metadata
	}{{12, 0, 150}, {160, 0, 150}, {160, 1, 16}, {160, 40, 48}, {160, 144, 144}, {200, 1, 16}, {10, 4000, 4000}} {
		w := newLimitedWorld(t, c.partitions, fmt.Sprint(capacity.Groups.Key(), "=", limit))
		w.discard = true
		commit := func(principal, group string, length int, differs bool) bool {
			req := w.commitOf(group, strings.Repeat("x", length))
			for i := 0; differs && i < int(c.partitions); i++ {
				req.Topics[0].Partitions[i].Metadata = new(fmt.Sprintf("%0*d", length, i))
			}
			return w.as(principal, req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
		}
		commit("User:b", "b", 0, false)
		groups, refused := 0, 0
		for commit("User:a", fmt.Sprint(groups), c.before, false) {
			groups++
		}
		for i := range groups {
			if !commit("User:a", fmt.Sprint(i), c.after, true) {
				refused++
			}
		}
		if t.Logf("%+v: %d of %d commits are refused, at %.2f times the limit", c, refused, groups, float64(w.used())/limit); w.used() > 2*limit {
			t.Error("that is over twice the limit")
		}
		if c.before > 0 && refused > 0 || !commit("User:a", fmt.Sprint(groups-1), c.before, false) {
			t.Error("metadata that keeps about its size is refused")
		}
		if !commit("User:b", "b", 150, true) {
			t.Error("the metadata of another principal cannot grow")
		}
	}
}

// TestEqualMetadataIsChargedLess: franz-go commits its member id with each offset.
func TestEqualMetadataIsChargedLess(t *testing.T) {
	w := newLimitedWorld(t, 200)
	heap, charged := w.measure(func(group string) { w.as("User:a", w.commitOf(group, "kgo-7a1c9f0e-3b52-4d8a-9c67-0e5f2b8d4a13")) })
	if t.Logf("%d bytes of heap, %d charged", heap, charged); charged < heap || charged > 2*heap {
		t.Error("the charge has to be one to two times the heap")
	}
}

// measure creates groups, and returns the bytes of live heap and of charges for each.
func (w *limitedWorld) measure(create func(group string)) (heap, charged int64) {
	const groups = 250
	w.discard = true
	before := heapBytes()
	for i := range groups {
		create(fmt.Sprintf("application-%012d", i))
	}
	return (heapBytes() - before) / groups, w.used() / groups
}

func TestOffsetTakesAtMost80Bytes(t *testing.T) {
	for _, partitions := range []int32{33, 65, 100} {
		for _, metadata := range []string{"", "kgo-7a1c9f0e-3b52-4d8a-9c67-0e5f2b8d4a13"} {
			w := newLimitedWorld(t, partitions)
			heap, _ := w.measure(func(group string) { w.as("User:a", w.commitOf(group, metadata)) })
			each := heap / int64(partitions)
			if t.Logf("%d partitions, metadata %q: %d bytes an offset, its group included", partitions, metadata, each); each > 80 {
				t.Error("that is more than 80")
			}
		}
	}
}

func TestFootprint(t *testing.T) {
	for _, u := range groupUses {
		for _, partitions := range []int32{1, 60, 200} {
			w := newLimitedWorld(t, partitions)
			heap, charged := w.measure(func(group string) { u.use(w, "User:a", group) })
			if len(w.machine.packed) > 0 {
				continue // see TestThrowawayGroupsFit
			}
			if t.Logf("%s, %d partitions: %d bytes of heap, %d charged", u.name, partitions, heap, charged); charged < heap || charged > 3*heap {
				t.Error("the charge has to be one to three times the heap")
			}
		}
	}
}

func TestOffsetTableIsAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table, model := offsetTable{}, map[offsetKey]offset{}
		name := rapid.SampledFrom([]string{"", "a", "b"})
		for i := range int64(100) {
			k := offsetKey{"g", name.Draw(t, "topic"), rapid.Int32Range(-1, 9).Draw(t, "partition")}
			if got, ok := table.get(k); got != model[k] || ok != (model[k].offset > 0) {
				t.Fatalf("%v is %v, want %v", k, got, model[k])
			}
			if rapid.Bool().Draw(t, "remove") {
				table.remove(k)
				delete(model, k)
				continue
			}
			model[k] = offset{offset: i + 1, leaderEpoch: 2, metadata: name.Draw(t, "metadata"), commitMs: 3, expireMs: i % 2, seq: 4}
			table.put(k, model[k])
		}
		var bytes int64
		for _, topic := range table["g"].topics {
			bytes += topicBytes(topic.name) + topic.bytes(0, len(topic.partitions))
		}
		if !maps.Equal(maps.Collect(table.of("g")), model) || table["g"].bytes != bytes {
			t.Fatalf("the table is %v, want %v in %d bytes", table, model, bytes)
		}
	})
}
