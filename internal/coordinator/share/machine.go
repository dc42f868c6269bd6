// Package share holds the rules of the share coordinator, which keeps how far each share group has
// come in each partition (KIP-932). A [Machine] is the share-partitions of one partition of
// __share_group_state. Package runner runs it, and says what a machine may and may not do.
//
// The group's coordinator initialises a share-partition before it assigns it, and deletes it in the
// end. The partition's leader reads it once, and then writes what becomes of the records.
//
// Read [Op], then [Machine.Step], then records.go.
//
// What always holds:
//
//   - Only replay changes the state. It is the last snapshot of a key with the updates behind it.
//   - After a leader has read a share-partition, no leader of an earlier epoch writes it.
//   - After a share-partition was initialised, no leader writes it with an earlier state epoch.
//   - No write takes the start offset back.
//
// Source of the rules: KIP-932, KIP-1226, and what Apache's ShareCoordinatorShard answers.
package share

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
)

// A Machine is the share-partitions of one partition. It implements [runner.Machine].
type Machine struct {
	image              *metadata.Image
	updatesPerSnapshot int
	pruneInterval      time.Duration
	writable           bool // see SetWritable

	// now and out are of the running step.
	now time.Time
	out runner.Output

	partitions map[Key]*partition
	grown      bool // the log has got records since Tick last wrote all snapshots
	nextPrune  time.Time
	missing    map[uuid.UUID]time.Time // since when the image lacks a topic that has state here
}

// A partition is what is kept of a share-partition.
type partition struct {
	State
	snapshotEpoch int32 // counts the snapshots
	updates       int   // records since the last snapshot
}

// New returns a machine without share-partitions.
func New(img *metadata.Image, c *config.Config) *Machine {
	m := &Machine{image: img, writable: true, partitions: map[Key]*partition{}}
	m.Configure(c)
	return m
}

// Step implements [runner.Machine]. Each operation is answered at once, with a [Result].
func (m *Machine) Step(now time.Time, t runner.Ticket, op Op) runner.Output {
	m.now = now
	result := m.perform(op)
	m.out.Answers = append(m.out.Answers, runner.Answer{Ticket: t, Response: result})
	return m.take()
}

func (m *Machine) perform(op Op) Result {
	p := m.partitions[op.Key]
	switch {
	case op.Key.Group == "" || op.Key.Partition < 0:
		return refuse(kerr.InvalidRequest, "Share-partition %v lacks a group or has a negative partition.", op.Key)
	case op.Kind == Delete:
		if late := p != nil && 0 < op.State.StateEpoch && op.State.StateEpoch < p.StateEpoch; !late {
			m.delete(op.Key)
		}
		return Result{}
	case m.image.Partition(op.Key.TopicID, op.Key.Partition) == nil:
		return refuse(kerr.UnknownTopicOrPartition, "The share coordinator does not know the partition of %v.", op.Key)
	case op.Kind == Initialize:
		return m.initialize(op, p)
	case op.Kind == ReadSummary:
		return summary(p)
	case p == nil:
		return refuse(kerr.InvalidRequest, "Share-partition %v is not initialised: a member of the group has to subscribe to the topic first.", op.Key)
	case isFenced(op.State.LeaderEpoch, p.LeaderEpoch):
		return refuse(kerr.FencedLeaderEpoch, "Share-partition %v has leader epoch %d, and the request %d.", op.Key, p.LeaderEpoch, op.State.LeaderEpoch)
	case op.Kind == Read:
		return m.read(op, p)
	}
	return m.write(op, p)
}

// isFenced reports whether a request names an epoch that is over.
func isFenced(named, current int32) bool { return named != Unknown && named < current }

func fencedState(op Op, p *partition) Result {
	return refuse(kerr.FencedStateEpoch, "Share-partition %v has state epoch %d, and the request %d.", op.Key, p.StateEpoch, op.State.StateEpoch)
}

// initialize starts a share-partition anew. p is nil if there is none yet.
func (m *Machine) initialize(op Op, p *partition) Result {
	s := State{StateEpoch: op.State.StateEpoch, LeaderEpoch: Unknown, StartOffset: op.State.StartOffset}
	if s.StartOffset == Unknown {
		s.DeliveryCompleteCount = Unknown
	}
	switch {
	case p == nil:
	case isFenced(s.StateEpoch, p.StateEpoch):
		return fencedState(op, p)
	case s.StateEpoch == p.StateEpoch && s.StartOffset == Unknown:
		return Result{} // a late copy of the first request must not make the group skip records
	default:
		s.StateEpoch, s.LeaderEpoch = max(s.StateEpoch, p.StateEpoch), p.LeaderEpoch
	}
	m.writeSnapshot(op.Key, s)
	return Result{}
}

// summary returns the state without batches. p is nil if there is none.
func summary(p *partition) Result {
	if p == nil {
		return Result{State: State{StartOffset: Unknown, DeliveryCompleteCount: Unknown}}
	}
	s := p.State
	s.Batches = nil
	return Result{State: s}
}

// read returns the state, and fences the leaders before the one that asks.
func (m *Machine) read(op Op, p *partition) Result {
	r := summary(p)
	if op.State.LeaderEpoch > p.LeaderEpoch {
		r.State.LeaderEpoch = op.State.LeaderEpoch
		m.writeChange(op.Key, p, r.State)
	}
	r.State.Batches = slices.Clone(p.Batches)
	return r
}

func (m *Machine) write(op Op, p *partition) Result {
	if isFenced(op.State.StateEpoch, p.StateEpoch) {
		return fencedState(op, p)
	}
	// Under Apache's group coordinator the epochs of a group that was deleted and recreated begin
	// again.
	if p.LeaderEpoch == Unknown && op.State.LeaderEpoch != Unknown {
		return refuse(kerr.FencedStateEpoch, "Share-partition %v was initialised again, and no leader has read it since.", op.Key)
	}
	if i := slices.IndexFunc(op.State.Batches, Batch.isInvalid); i >= 0 {
		b := op.State.Batches[i]
		return refuse(kerr.InvalidRequest, "Offsets %d to %d of share-partition %v are not a valid range.", b.FirstOffset, b.LastOffset, op.Key)
	}
	change := op.State
	change.LeaderEpoch = p.LeaderEpoch
	if change.StartOffset != Unknown && change.StartOffset < p.StartOffset { // a later write has overtaken it
		change.StartOffset, change.DeliveryCompleteCount = p.StartOffset, p.DeliveryCompleteCount
	}
	change.Batches = combine(nil, change.Batches, change.StartOffset)
	m.writeChange(op.Key, p, change)
	return Result{}
}

// Loaded implements [runner.Machine].
func (m *Machine) Loaded(now time.Time) runner.Output {
	m.nextPrune = now.Add(m.pruneInterval)
	return runner.Output{}
}

// Due implements [runner.Machine].
func (m *Machine) Due() (time.Time, bool) { return m.nextPrune, true }

// Tick implements [runner.Machine]. The topic is not compacted, as updates of one key add up. So if
// it has grown, all share-partitions get a snapshot, and the runner may delete what is before them.
func (m *Machine) Tick(now time.Time) runner.Output {
	if now.Before(m.nextPrune) {
		return runner.Output{}
	}
	m.now, m.nextPrune = now, now.Add(m.pruneInterval)
	m.deleteOrphans()
	if m.grown && m.writable {
		for _, k := range m.keys() {
			m.writeSnapshot(k, m.partitions[k].State)
		}
		m.grown, m.out.Checkpoint = false, true
	}
	return m.take()
}

// orphanAge is for how long the image has to lack a topic until that counts as deleted. The image
// that made this broker the leader is about as new as those of the leaders before.
const orphanAge = time.Hour

// deleteOrphans deletes the share-partitions of topics that were deleted while no machine could
// write that down.
func (m *Machine) deleteOrphans() {
	before := m.missing
	m.missing = map[uuid.UUID]time.Time{}
	if !m.writable {
		return
	}
	for _, k := range m.keys() {
		switch since, known := before[k.TopicID]; {
		case m.image.Topic(k.TopicID) != nil:
		case !known:
			m.missing[k.TopicID] = m.now
		case m.now.Sub(since) < orphanAge:
			m.missing[k.TopicID] = since
		default:
			m.delete(k)
		}
	}
}

// SetWritable implements [runner.Machine].
func (m *Machine) SetWritable(writable bool) { m.writable = writable }

// Configure implements [runner.Machine].
func (m *Machine) Configure(c *config.Config) {
	m.updatesPerSnapshot = c.Int("share.coordinator.snapshot.update.records.per.snapshot")
	m.pruneInterval = c.Duration("share.coordinator.state.topic.prune.interval.ms")
}

// SetImage implements [runner.Machine]. The share-partitions of deleted topics go as well. That an
// image lacks a topic deletes nothing yet: the image may be behind. See deleteOrphans.
func (m *Machine) SetImage(now time.Time, img *metadata.Image, deleted []runner.DeletedTopic) runner.Output {
	m.now, m.image = now, img
	if len(deleted) == 0 {
		return runner.Output{}
	}
	gone := map[uuid.UUID]bool{}
	for _, t := range deleted {
		gone[t.ID] = true
	}
	for _, k := range m.keys() {
		if gone[k.TopicID] {
			m.delete(k)
		}
	}
	return m.take()
}

// keys returns the keys of all share-partitions, in order.
func (m *Machine) keys() []Key { return slices.SortedFunc(maps.Keys(m.partitions), Key.compare) }

// take returns the output of the running step.
func (m *Machine) take() runner.Output {
	out := m.out
	m.out = runner.Output{}
	return out
}
