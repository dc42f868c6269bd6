package metadata

import (
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"strings"

	"ottla/internal/base/persistent"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Mirrors are settings of levelResource, for the same reason as ottla.version: Apache Kafka keeps
// them, and no request reads them. docs/reference/format/mirrors.md has the format.
const (
	mirrorPrefix   = "ottla.mirror/"           // and the name
	mirroredPrefix = "ottla.mirror.partition/" // and the topic id, a slash and the partition
)

// A Mirror copies topics from another cluster.
type Mirror struct {
	protocol.MirrorSpec
	State   protocol.MirrorState `json:"state"`
	SinceMs int64                `json:"sinceMs"` // when it got that state, ms since 1970
	// Version differs after each change, also from those of a deleted mirror with the same name.
	Version int64 `json:"version"`
}

// Mirrored is the state of a partition that a mirror copies, or has copied. Its phase changes only
// together with the partition's leader epoch.
type Mirrored struct {
	Mirror        string               `json:"mirror,omitempty"`        // empty once that is deleted
	SourceTopicID string               `json:"sourceTopicId,omitempty"` // empty if the source has none
	Phase         protocol.MirrorPhase `json:"phase"`
	// Epoch is the leader epoch with which the phase began. The batches of a partition that is
	// stopping are mirrored if their epoch is lower. Once it has stopped, the batches of lower
	// epochs are those before Reset.
	Epoch int32 `json:"epoch"`
	// SinceMs is when the mirror took the partition, ms since 1970. An empty log may begin at any
	// offset up to Begin, the source's log end at that time. With Skip an administrator has allowed
	// that for a log with records too.
	SinceMs int64 `json:"sinceMs"`
	Begin   int64 `json:"begin"`
	Skip    bool  `json:"skip,omitempty"`
	// Cut is the log end that all replicas truncate to in the phase truncating.
	Cut int64 `json:"cut,omitempty"`
	// Diverged says that the source's log has differed, and has not been found equal since.
	Diverged bool `json:"diverged,omitempty"`
	// Flaws say why the copy may be wrong. They stay when the partition stops.
	Flaws protocol.MirrorFlaws `json:"flaws,omitzero"`
	// Reversals are the latest that the partition has had, also by other mirrors; the oldest first.
	Reversals []Reversal `json:"reversals,omitempty"`

	// The rest is set when the partition has stopped. The mirrored records end before offset End,
	// in LastEpoch. Abort markers follow, up to Reset, where the source's producers are forgotten.
	// SourceEnd is the source's high watermark as it was last seen, or -1.
	End       int64 `json:"end,omitempty"`
	LastEpoch int32 `json:"lastEpoch,omitempty"`
	Reset     int64 `json:"reset,omitempty"`
	SourceEnd int64 `json:"sourceEnd,omitempty"`
}

// In reports whether a partition is in a phase. m is nil for one that was never mirrored.
func (m *Mirrored) In(phase protocol.MirrorPhase) bool { return m != nil && m.Phase == phase }

// IsClaim is [protocol.MirrorPhase.IsClaim]. m may be nil.
func (m *Mirrored) IsClaim() bool { return m != nil && m.Phase.IsClaim() }

// IsReadOnly reports whether a partition is a copy, which refuses the writes of clients. m may be
// nil.
func (m *Mirrored) IsReadOnly() bool {
	return m != nil && m.Phase != protocol.PhaseStopped && !m.IsClaim()
}

// Follows reports whether a partition's log has the source's leader epochs and no others. m may be
// nil.
func (m *Mirrored) Follows() bool {
	return m.In(protocol.PhaseTruncating) || m.In(protocol.PhaseMirroring)
}

// MayEmptySomeReplicas reports whether a reversal may leave some replicas of a partition empty and
// others not. A log whose compaction has used truncated records lacks the values that those have
// replaced, and has to be copied again. A reversal that expects this has the cut 0, which empties
// all replicas. Any other cut leaves it to each replica: the command of an older release may have
// stored it, or the topic was compacted earlier. m may be nil.
func (m *Mirrored) MayEmptySomeReplicas() bool { return m.In(protocol.PhaseTruncating) && m.Cut > 0 }

func (m *Mirrored) equal(o *Mirrored) bool { return m == o || reflect.DeepEqual(m, o) }

// Mirror returns the mirror of that name, or nil.
func (img *Image) Mirror(name string) *Mirror {
	m, _ := img.mirrors.Get(name)
	return m
}

// Mirrors yields all mirrors, ordered by name.
func (img *Image) Mirrors() iter.Seq[*Mirror] { return persistent.Values(img.mirrors.All) }

// MirroredTopics yields the topics of a mirror, ordered by name.
func (img *Image) MirroredTopics(mirror string) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for t := range img.Topics() {
			if m := t.Mirrored(); m != nil && m.Mirror == mirror && !yield(t) {
				return
			}
		}
	}
}

// Mirrored returns the state of the topic's first partition, whose mirror and source are those of
// all; nil if the topic was never mirrored.
func (t *Topic) Mirrored() *Mirrored {
	if p := t.Partition(0); p != nil {
		return p.Mirrored
	}
	return nil
}

// HasPhase reports whether any partition of the topic is in a phase.
func (t *Topic) HasPhase(phase protocol.MirrorPhase) bool {
	for _, p := range t.Partitions() {
		if p.Mirrored.In(phase) {
			return true
		}
	}
	return false
}

// MirrorRecord returns the record that sets a mirror, or deletes it if m is nil.
func MirrorRecord(name string, m *Mirror) *records.ConfigRecord {
	return jsonRecord(mirrorPrefix+name, m)
}

// MirroredRecord returns the record that sets the state of a mirrored partition, or removes it if
// m is nil.
func MirroredRecord(topicID uuid.UUID, partition int32, m *Mirrored) *records.ConfigRecord {
	return jsonRecord(fmt.Sprintf("%s%s/%d", mirroredPrefix, topicID, partition), m)
}

// HasMirrorSecrets reports whether a record may have the credentials for a mirror's source.
func HasMirrorSecrets(r *records.ConfigRecord) bool {
	return Resource{ResourceType(r.ResourceType), r.ResourceName} == levelResource && strings.HasPrefix(r.Name, mirrorPrefix)
}

// LeaderEpochRecord returns the record that gives a partition a later leader epoch, and changes
// nothing else. A PartitionChangeRecord could only add 1.
func (p *Partition) LeaderEpochRecord(topicID uuid.UUID, id, epoch int32) *records.PartitionRecord {
	r := p.record(topicID, id)
	r.LeaderEpoch, r.PartitionEpoch = epoch, p.PartitionEpoch+1
	return r
}

func jsonRecord[T any](key string, value *T) *records.ConfigRecord {
	r := &records.ConfigRecord{ResourceType: int8(levelResource.Type), ResourceName: levelResource.Name, Name: key}
	if value != nil {
		b, err := json.Marshal(value)
		if err != nil {
			panic(fmt.Sprintf("metadata: encode %s: %v", key, err))
		}
		r.Value = new(string(b))
	}
	return r
}

func decodeJSON[T any](value *string) (*T, error) {
	if value == nil {
		return nil, nil
	}
	v := new(T)
	return v, json.Unmarshal([]byte(*value), v)
}

func (d *Delta) setMirror(name string, value *string) error {
	m, err := decodeJSON[Mirror](value)
	if d.others = true; m == nil {
		d.next.mirrors = d.next.mirrors.Delete(name)
	} else {
		d.next.mirrors = d.next.mirrors.Set(name, m)
	}
	return err
}

func (d *Delta) setMirrored(key string, value *string) error {
	m, err := decodeJSON[Mirrored](value)
	if err != nil {
		return err
	}
	return d.extendPartition(key, func(p *Partition) {
		if p.Mirrored = m; m.Follows() { // the source may have batches of any epoch
			p.Lineage = nil
		}
	})
}
