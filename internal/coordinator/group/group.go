package group

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A group is a group of one of Kafka's types: a [*classicGroup], a [*consumerGroup], a
// [*shareGroup] or a [*streamsGroup]. [Machine.group] finds it by its id.
type group interface {
	// status returns the group's Status without its id and its offsets.
	status() Status
	hasMembers() bool
	// isRebalancing reports whether a member has yet to get its assignment of the latest epoch.
	isRebalancing() bool
	// membersBytes returns the group's running count of what its members take; see footprint.go.
	membersBytes() *int64
	// isUnused reports whether the group has no members and waits for none.
	isUnused() bool

	// These are the requests of members with the classic protocol. Members of a consumer group may
	// speak it as well. join and sync answer the request of the running step, now or later.
	join(op Op, req *kmsg.JoinGroupRequest)
	sync(req *kmsg.SyncGroupRequest)
	heartbeat(req *kmsg.HeartbeatRequest) *kerr.Error
	leave(members []kmsg.LeaveGroupRequestMember) (codes []int16)

	// The check methods return why the group does not take the request, or nil.
	checkOffsetCommit(req *kmsg.OffsetCommitRequest) *kerr.Error
	checkOffsetFetch(req *kmsg.OffsetFetchRequestGroup) *kerr.Error
	checkOffsetDelete() *kerr.Error
	// isSubscribed reports whether a member may be reading a topic.
	isSubscribed(topic string) bool
	// retentionStart returns the time from which offsets.retention.minutes counts for the group's
	// offsets, in ms, unless they were committed later. It is -1 if only the time of each commit
	// counts. ok is false if no offset may expire now.
	retentionStart() (sinceMs int64, ok bool)

	startTimers() // once, after the log was loaded
	stopTimers()
	fire(t timer)
	// delete writes the tombstones of the group and its members. The offsets have tombstones of
	// their own.
	delete()
}

// A base is what groups of all types have.
type base struct {
	m     *Machine
	id    string
	bytes int64 // of the members
}

func (b *base) membersBytes() *int64 { return &b.bytes }

// setTimer starts a timer, or starts it again. member is empty if it is the group's.
func (b *base) setTimer(kind timerKind, member string, after time.Duration) {
	b.m.timers.Set(timer{kind, b.id, member}, b.m.now.Add(after))
}

// stopTimer stops a timer, if it runs.
func (b *base) stopTimer(kind timerKind, member string) {
	b.m.timers.Cancel(timer{kind, b.id, member})
}

// sorted returns the groups that are not packed, by id.
func (m *Machine) sorted() iter.Seq2[string, group] {
	return func(yield func(string, group) bool) {
		for _, id := range slices.Sorted(maps.Keys(m.active)) {
			if g := m.active[id]; g != nil && !yield(id, g) {
				return
			}
		}
	}
}

// forget removes a group and its timers. Its offsets stay.
func (m *Machine) forget(id string) {
	if g := m.group(id); g != nil {
		delete(m.active, id)
		g.stopTimers()
	}
}
