// Package group holds the rules of the group coordinator: groups, their members and their
// committed offsets. A [Machine] is the groups of one partition of __consumer_offsets. Package
// runner runs it, and says what a machine may and may not do.
//
// Read [Machine.Step], then the interface group, then the file of an API: it has the API's name.
//
//   - classic.go, classic_rebalance.go: groups whose members assign partitions themselves
//   - consumer.go, consumer_target.go, consumer_reconcile.go: groups for which the coordinator
//     does it (KIP-848)
//   - migrate.go, consumer_classic.go: a group changes from one type to the other while it runs
//   - share.go, share_target.go, share_state.go: groups whose members share partitions (KIP-932)
//   - streams.go, streams_target.go, streams_reconcile.go: applications of Kafka Streams, whose
//     tasks the coordinator assigns (KIP-1071)
//   - rebalances.go: reports of when and why groups of any type have rebalanced
//   - offsets.go: committed offsets, of groups of any type
//   - expire.go, unread.go: when offsets expire
//   - packed.go: groups without members, in little memory
//   - sweep.go: changes of many groups, in little memory
//   - admission.go, charges.go, footprint.go: the limits on the memory of groups
//
// What always holds:
//
//   - Only replay changes durable state: groups, assignments of members, offsets. A request writes
//     records, and each is replayed as it is written. So the log, replayed, gives the same durable
//     state.
//   - Requests that wait for an answer, and timers, are soft state. A machine that loads the log
//     does not know them. It starts from the last generation that was written, as Apache's does.
//   - The same operations at the same times, with the same ids, have the same effect. Nothing
//     depends on the order of a map.
//
// Source of the rules: KIP-62, 134, 345, 394, 429, 848, 1043, and what Apache's
// GroupMetadataManager and OffsetMetadataManager answer.
package group

import (
	"container/list"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol/records"
)

// An Op is a request about groups of this partition.
type Op struct {
	// Request is one of those that [Machine.Step] lists. The machine may keep what it refers to.
	Request any
	// ClientID and ClientHost are of the client that asks, as its session knows them. Records keep
	// them.
	ClientID, ClientHost string
	// Principal becomes the owner of a group that has none. It may be empty.
	Principal string
	// MayDescribe says whether the client may see a topic that its regular expression matches;
	// nil: it may see all.
	MayDescribe func(topic string) bool
	// Caller stands for the client in a task that needs its rights. It is comparable, and the same
	// for the requests of one connection. The machine only passes it on.
	Caller any

	matched Matched // see Match
}

// Writes reports whether the operation usually writes a record, so that it need not be tried while
// none can be written.
func (op Op) Writes() bool {
	switch req := op.Request.(type) {
	case *kmsg.OffsetCommitRequest, *ConditionalCommit, *TxnOffsetCommit, EndTxn, *kmsg.OffsetDeleteRequest, *kmsg.DeleteGroupsRequest,
		*kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest, *kmsg.AlterShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsRequest, LogRanges:
		return true
	case *kmsg.ShareGroupHeartbeatRequest:
		return req.MemberEpoch <= 0
	case *kmsg.StreamsGroupHeartbeatRequest:
		return req.MemberEpoch <= 0
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return req.MemberEpoch <= 0 // the member joins or leaves
	}
	return false
}

// A Machine is the groups of one partition. It implements [runner.Machine].
type Machine struct {
	settings *settings
	image    *metadata.Image
	imageSeq uint64 // how many images there were; a group compares it with the one that it saw
	// topicsSince is the offset of the last image in which a topic came or went.
	topicsSince int64
	racks       map[int32]string          // of the brokers in image
	digests     map[uuid.UUID]topicDigest // of topics, by id, that hashTopics has needed
	newID       func() uuid.UUID

	// now, ticket, sender, caller and out are of the running step.
	now    time.Time
	ticket runner.Ticket
	sender sender
	caller any // see Op.Caller
	out    runner.Output

	timers        runner.Timers[timer]
	writable      bool             // see SetWritable
	active        map[string]group // see Machine.group
	packed        map[string]packedGroup
	deletedShares deletedShareGroups
	pending       list.List // of pendingMember, oldest first
	pendingBytes  int       // that they take
	offsets       offsets
	kept          []keptGroup // the oldest first
	charges       charges
	rebalances    rebalances
	joining       map[*TxnOffsetCommit]*joining // commits that wait for the coordinator of their transaction
}

// New returns a machine without groups. A nil account sets no limits.
func New(img *metadata.Image, c *config.Config, account *capacity.Account) *Machine {
	m := &Machine{
		settings: newSettings(c), image: img, imageSeq: 1, topicsSince: img.Offset, digests: map[uuid.UUID]topicDigest{},
		newID: uuid.Random, active: map[string]group{}, packed: map[string]packedGroup{},
		offsets: newOffsets(), joining: map[*TxnOffsetCommit]*joining{}, writable: true, rebalances: rebalances{open: map[string]*rebalance.Rebalance{}},
		deletedShares: deletedShareGroups{}, charges: charges{account: account, byGroup: map[string]*charge{}, inTxns: map[string]int64{}},
	}
	m.imageChanged(false)
	return m
}

// Step implements [runner.Machine]. Requests are JoinGroup, SyncGroup, Heartbeat, LeaveGroup,
// OffsetCommit, OffsetFetch, OffsetDelete, DescribeGroups, DeleteGroups, ListGroups,
// ConsumerGroupHeartbeat and ConsumerGroupDescribe, each answered with its kmsg.Response, and
// [ConditionalCommit], [TxnOffsetCommit], [Joined], [EndTxn], [Matched], [LogRanges] and [Survey].
//
// Share groups add ShareGroupHeartbeat, ShareGroupDescribe, AlterShareGroupOffsets,
// DeleteShareGroupOffsets, [ShareStateChanged], [SharePartitions] and [SurveyQueues].
//
// Streams groups add StreamsGroupHeartbeat, StreamsGroupDescribe,
// StreamsGroupTopologyDescriptionUpdate and [Created].
//
// An OffsetFetch has the form of version 8 and up, with Groups. A topic that a request names by id
// has its name filled in, and a topic of an OffsetCommit also its id.
func (m *Machine) Step(now time.Time, t runner.Ticket, op Op) runner.Output {
	m.now, m.ticket, m.sender, m.caller = now, t, sender{op.Principal, op.ClientID, op.ClientHost}, op.Caller
	switch req := op.Request.(type) {
	case *kmsg.JoinGroupRequest:
		m.joinGroup(op, req)
	case *kmsg.SyncGroupRequest:
		m.syncGroup(req)
	case *kmsg.HeartbeatRequest:
		m.reply(m.heartbeat(req))
	case *kmsg.LeaveGroupRequest:
		m.reply(m.leaveGroup(req))
	case *kmsg.OffsetCommitRequest:
		m.reply(m.offsetCommit(req))
	case *ConditionalCommit:
		m.reply(m.conditionalCommit(req))
	case *TxnOffsetCommit:
		m.txnOffsetCommit(req)
	case Joined:
		m.reply(nil)
		m.joined(req)
	case Matched:
		m.reply(nil)
		m.matched(req)
	case EndTxn:
		m.reply(m.endTxn(req))
	case *kmsg.OffsetFetchRequest:
		m.reply(m.offsetFetch(req))
	case *kmsg.OffsetDeleteRequest:
		m.reply(m.offsetDelete(req))
	case *kmsg.DescribeGroupsRequest:
		m.reply(m.describeGroups(req))
	case *kmsg.DeleteGroupsRequest:
		m.deleteGroups(req)
	case *kmsg.ListGroupsRequest:
		m.reply(m.listGroups(req))
	case *kmsg.ConsumerGroupHeartbeatRequest:
		m.reply(m.consumerGroupHeartbeat(op, req))
	case *kmsg.ConsumerGroupDescribeRequest:
		m.reply(m.consumerGroupDescribe(req))
	case *kmsg.ShareGroupHeartbeatRequest:
		m.reply(m.shareGroupHeartbeat(op, req))
	case *kmsg.ShareGroupDescribeRequest:
		m.reply(m.shareGroupDescribe(req))
	case *kmsg.AlterShareGroupOffsetsRequest:
		m.alterShareGroupOffsets(req)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		m.deleteShareGroupOffsets(req)
	case ShareStateChanged:
		m.reply(nil)
		m.shareStateChanged(req)
	case SharePartitions:
		m.reply(m.sharePartitions(req.Group))
	case *kmsg.StreamsGroupHeartbeatRequest:
		m.reply(m.streamsGroupHeartbeat(op, req))
	case *kmsg.StreamsGroupDescribeRequest:
		m.reply(m.streamsGroupDescribe(req))
	case *kmsg.StreamsGroupTopologyDescriptionUpdateRequest:
		m.reply(m.streamsGroupTopologyDescriptionUpdate(req))
	case Created:
		m.reply(nil)
		m.created(req)
	case LogRanges:
		m.reply(nil)
		m.expire(req)
	case SurveyQueues:
		m.reply(m.surveyQueues())
	case Survey:
		m.reply(m.survey())
	default:
		panic(fmt.Sprintf("group: no operation for %T", op.Request))
	}
	return m.take()
}

// Due implements [runner.Machine].
func (m *Machine) Due() (time.Time, bool) { return m.timers.Due() }

// Tick implements [runner.Machine]: sessions and rebalances time out, and offsets expire.
func (m *Machine) Tick(now time.Time) runner.Output {
	m.now = now
	for {
		t, ok := m.timers.Pop(now)
		if !ok {
			return m.take()
		}
		if !m.writable {
			m.timers.Set(t, now.Add(runner.PutOff))
		} else if t.kind == expiryTimer {
			m.expire(nil)
		} else if t.kind == scarcityTimer {
			m.evictKept()
		} else if g := m.group(t.group); g != nil {
			g.fire(t)
		}
	}
}

// Loaded implements [runner.Machine].
func (m *Machine) Loaded(now time.Time) runner.Output {
	m.now = now
	m.chargeTouched(false)
	for id, g := range m.sorted() {
		g.startTimers()
		if !g.hasMembers() {
			continue
		}
		for _, t := range m.offsets.committed[id].topics {
			m.offsets.read[groupTopic{id, t.name}] = m.nowMs()
		}
	}
	for _, f := range m.offsets.fences {
		f.heard = now
	}
	m.timers.Set(timer{kind: expiryTimer}, now.Add(m.settings.OffsetsRetentionCheckInterval))
	return m.take()
}

// SetWritable implements [runner.Machine].
func (m *Machine) SetWritable(writable bool) { m.writable = writable }

// Configure implements [runner.Machine]. Timers that run are not changed.
func (m *Machine) Configure(c *config.Config) { m.settings = newSettings(c) }

// SetImage implements [runner.Machine]. The offsets of deleted topics go as well, so that a new
// topic of the same name does not inherit them.
func (m *Machine) SetImage(now time.Time, img *metadata.Image, deletedTopics []runner.DeletedTopic) runner.Output {
	m.now = now
	if len(deletedTopics) > 0 || img.TopicCount() != m.image.TopicCount() {
		m.topicsSince = img.Offset
	}
	m.image = img
	m.imageSeq++
	m.imageChanged(len(deletedTopics) > 0)
	m.deleteOffsetsOfTopics(deletedTopics)
	m.dropSharedTopics(deletedTopics)
	return m.take()
}

// write appends a record to the output and replays it.
func (m *Machine) write(key, value records.Message, version int16) {
	m.writeRecord(runner.Record{Key: key, Value: value, Version: version})
}

// writeRecord is write for any record of a group. It adds the header that names the group's owner.
func (m *Machine) writeRecord(r runner.Record) {
	id, _ := subjectOf(r.Key)
	if owner := m.charges.ownerHeaders(m.touch(id)); r.Headers == nil {
		r.Headers = owner
	} else {
		r.Headers = append(r.Headers, owner...)
	}
	m.rebalances.noteChange(id)
	m.out.Records = append(m.out.Records, r)
	m.replay(r.Key, r.Value, r.Txn)
}

// tombstone writes a record without value, which deletes what the key names.
func (m *Machine) tombstone(key records.Message) { m.write(key, nil, 0) }

// reply answers the operation of the running step.
func (m *Machine) reply(response any) { m.answer(m.ticket, response) }

// answer answers an operation, perhaps one of an earlier step.
func (m *Machine) answer(t runner.Ticket, response any) {
	m.out.Answers = append(m.out.Answers, runner.Answer{Ticket: t, Response: response})
}

// take returns the output of the running step.
func (m *Machine) take() runner.Output {
	m.reportRebalances()
	m.chargeTouched(true)
	out := m.out
	m.out, m.caller = runner.Output{}, nil
	return out
}

// maxString is the greatest length in bytes of a string in a request, in the key of a record, and
// in the record of a classic group.
const maxString = math.MaxInt16

func (m *Machine) nowMs() int64 { return m.now.UnixMilli() }

// codeOf returns the code of an error of package kerr, 0 for nil.
func codeOf(err *kerr.Error) int16 {
	if err == nil {
		return 0
	}
	return err.Code
}

func ms(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
