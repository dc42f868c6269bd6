package metadata

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// A Topic is a topic at one offset of the metadata log.
type Topic struct {
	ID   uuid.UUID
	Name string

	partitions partitionTable
}

func newTopic(id uuid.UUID, name string) *Topic { return &Topic{ID: id, Name: name} }

// Partition returns a partition, or nil.
func (t *Topic) Partition(id int32) *Partition { return t.partitions.get(id) }

// Partitions yields all partitions, ordered by id.
func (t *Topic) Partitions() iter.Seq2[int32, *Partition] { return t.PartitionsFrom(0) }

// PartitionsFrom yields the partitions with ids from from on, ordered by id.
func (t *Topic) PartitionsFrom(from int32) iter.Seq2[int32, *Partition] {
	return func(yield func(int32, *Partition) bool) { t.partitions.from(from, yield) }
}

// PartitionCount returns the number of partitions. Their ids count up from 0.
func (t *Topic) PartitionCount() int { return t.partitions.count }

// with returns the topic with new or changed partitions.
func (t *Topic) with(changed map[int32]*Partition) *Topic {
	next := *t
	next.partitions = t.partitions.with(changed)
	return &next
}

// NoLeader is the leader of a partition without one.
const NoLeader int32 = -1

// LeaderUnchanged is the leader in a PartitionChangeRecord that does not change it.
const LeaderUnchanged int32 = -2

// A RecoveryState says whether the leader was elected uncleanly and has not repaired its log yet.
// Source: Kafka's LeaderRecoveryState.
type RecoveryState int8

// The recovery states. Only PartitionChangeRecords have RecoveryUnchanged.
const (
	Recovered         RecoveryState = 0
	Recovering        RecoveryState = 1
	RecoveryUnchanged RecoveryState = -1
)

// A Partition is a partition at one offset of the metadata log. Source: Kafka's
// PartitionRegistration.
type Partition struct {
	Replicas []int32 // broker ids, the preferred leader first
	// Directories has the log directory of each of Replicas. It can also be Zero (migrating),
	// uuid.Metadata (unassigned) or uuid.LostDir.
	Directories []uuid.UUID
	ISR         []int32
	// ELR has replicas outside the ISR that have all acknowledged records. LastKnownELR has those
	// that had them when they were last seen (KIP-966).
	ELR, LastKnownELR []int32
	Removing, Adding  []int32 // replicas that a reassignment removes or adds
	Leader            int32   // a broker id, or NoLeader
	// LeaderEpoch grows with every record that names a leader, even the same one. PartitionEpoch
	// grows with every record about the partition.
	LeaderEpoch, PartitionEpoch int32
	LeaderRecoveryState         RecoveryState
	Mirrored                    *Mirrored // nil unless a mirror copies the partition, or has copied it
	Lineage                     *Lineage  // of the last leader that needed one; nil if none did
	FormerOrder                 []int32   // see [FormerOrderRecord]; nil unless it is being reassigned
}

// Reassigning reports whether a reassignment of the partition is under way.
func (p *Partition) Reassigning() bool { return len(p.Adding) > 0 || len(p.Removing) > 0 }

// OutOfSync returns the replicas that make a partition under-replicated: those that are not in the
// ISR, except for those that a reassignment is adding. Health, metrics, commands and the console
// all go by it.
func OutOfSync(replicas, isr, adding []int32) (out []int32) {
	for _, id := range replicas {
		if !slices.Contains(isr, id) && !slices.Contains(adding, id) {
			out = append(out, id)
		}
	}
	return out
}

// PreferredLeader returns the first replica that no reassignment removes, or NoLeader.
func (p *Partition) PreferredLeader() int32 {
	if len(p.Replicas) == 0 {
		return NoLeader
	}
	if i := slices.IndexFunc(p.Replicas, func(id int32) bool { return !slices.Contains(p.Removing, id) }); i > 0 {
		return p.Replicas[i]
	}
	return p.Replicas[0]
}

// Directory returns the log directory of a broker's replica, or false if the broker has none.
func (p *Partition) Directory(broker int32) (uuid.UUID, bool) {
	i := slices.Index(p.Replicas, broker)
	if i < 0 {
		return uuid.Zero, false
	}
	return p.Directories[i], true
}

// Equal reports whether two partitions are the same in every field.
func (p *Partition) Equal(q *Partition) bool {
	return p.Leader == q.Leader && p.LeaderEpoch == q.LeaderEpoch && p.PartitionEpoch == q.PartitionEpoch &&
		p.LeaderRecoveryState == q.LeaderRecoveryState && p.Mirrored.equal(q.Mirrored) && p.Lineage.equal(q.Lineage) &&
		slices.Equal(p.Replicas, q.Replicas) && slices.Equal(p.Directories, q.Directories) && slices.Equal(p.ISR, q.ISR) &&
		slices.Equal(p.ELR, q.ELR) && slices.Equal(p.LastKnownELR, q.LastKnownELR) &&
		slices.Equal(p.Removing, q.Removing) && slices.Equal(p.Adding, q.Adding) && slices.Equal(p.FormerOrder, q.FormerOrder)
}

func newPartition(r *records.PartitionRecord) (*Partition, error) {
	p := &Partition{
		Replicas: r.Replicas, Directories: r.Directories, ISR: r.ISR, ELR: r.EligibleLeaderReplicas, LastKnownELR: r.LastKnownELR,
		Removing: r.RemovingReplicas, Adding: r.AddingReplicas, Leader: r.Leader,
		LeaderEpoch: r.LeaderEpoch, PartitionEpoch: r.PartitionEpoch, LeaderRecoveryState: RecoveryState(r.LeaderRecoveryState),
	}
	if len(p.Directories) == 0 {
		p.Directories = make([]uuid.UUID, len(p.Replicas))
	}
	return p, p.check()
}

func (p *Partition) check() error {
	if len(p.Directories) != len(p.Replicas) {
		return fmt.Errorf("%d directories for %d replicas", len(p.Directories), len(p.Replicas))
	}
	if p.LeaderRecoveryState != Recovered && p.LeaderRecoveryState != Recovering {
		return fmt.Errorf("leader recovery state %d is unknown", p.LeaderRecoveryState)
	}
	return nil
}

// changedBy returns the partition after a record. The record has only the changed fields; the
// epochs are counted here.
func (p *Partition) changedBy(r *records.PartitionChangeRecord) (*Partition, error) {
	next := *p
	next.PartitionEpoch++
	if r.Leader != LeaderUnchanged {
		next.Leader = r.Leader
		next.LeaderEpoch++
	}
	for _, f := range []struct {
		field *[]int32
		value []int32
	}{
		{&next.Replicas, r.Replicas}, {&next.ISR, r.ISR}, {&next.ELR, r.EligibleLeaderReplicas},
		{&next.LastKnownELR, r.LastKnownELR}, {&next.Removing, r.RemovingReplicas}, {&next.Adding, r.AddingReplicas},
	} {
		if f.value != nil {
			*f.field = f.value
		}
	}
	if !next.Reassigning() {
		next.FormerOrder = nil
	}
	switch {
	case len(r.Directories) > 0:
		next.Directories = r.Directories
	case r.Replicas != nil:
		next.Directories = p.directoriesOf(r.Replicas)
	}
	if state := RecoveryState(r.LeaderRecoveryState); state != RecoveryUnchanged {
		next.LeaderRecoveryState = state
	}
	return &next, next.check()
}

// directoriesOf returns the directories of replicas if a record does not name them. Replicas keep
// theirs, and new ones have none.
func (p *Partition) directoriesOf(replicas []int32) []uuid.UUID {
	dirs := make([]uuid.UUID, len(replicas))
	for i, broker := range replicas {
		dir, known := p.Directory(broker)
		if !known {
			dir = uuid.Metadata // as a directory: UNASSIGNED
		}
		dirs[i] = dir
	}
	return dirs
}

// record returns the record from which newPartition makes p.
func (p *Partition) record(topicID uuid.UUID, id int32) *records.PartitionRecord {
	r := &records.PartitionRecord{
		PartitionID: id, TopicID: topicID, Replicas: p.Replicas, Directories: p.Directories, ISR: p.ISR,
		RemovingReplicas: p.Removing, AddingReplicas: p.Adding, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
		PartitionEpoch: p.PartitionEpoch, LeaderRecoveryState: int8(p.LeaderRecoveryState),
	}
	if len(p.ELR) > 0 {
		r.EligibleLeaderReplicas = p.ELR
	}
	if len(p.LastKnownELR) > 0 {
		r.LastKnownELR = p.LastKnownELR
	}
	return r
}

// maxTopicName is the length in bytes of the longest topic name.
const maxTopicName = 249

// CheckTopicName returns why no topic can have this name, or nil. Names of directories are made
// from it. Source: Topic.validate.
func CheckTopicName(name string) error {
	illegal := func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '.' || r == '_' || r == '-')
	}
	switch {
	case name == "":
		return errors.New("the empty string is not allowed")
	case name == "." || name == "..":
		return errors.New("'.' or '..' is not allowed")
	case len(name) > maxTopicName:
		return fmt.Errorf("the length of '%s' is longer than the max allowed length %d", name, maxTopicName)
	case strings.ContainsFunc(name, illegal):
		return fmt.Errorf("'%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
	}
	return nil
}
