package metadata

import (
	"fmt"
	"slices"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// lineagePrefix begins the name of a setting of levelResource. The topic id, a slash and the
// partition follow.
const lineagePrefix = "ottla.lineage/"

// A Lineage says which leader epochs have batches in the log that a leader has begun with.
//
// A leader can commit records of an old epoch while another replica has an uncommitted tail of a
// later one (figure 8 of the Raft paper). That replica truncates, but an old copy of its disk would
// outrank every intact log. Raft's leader first commits an entry of its own term. In a partition
// that would leave a gap in the offsets, so the leader commits its lineage to the metadata instead.
// See docs/explain/leader-recovery.md.
type Lineage struct {
	LeaderEpoch int32   `json:"leaderEpoch"`
	Epochs      []int32 `json:"epochs"` // the last ones before LeaderEpoch, the oldest first
}

// Excludes reports whether the batches of an epoch are known to be uncommitted, since the leader
// did not have any. l may be nil.
func (l *Lineage) Excludes(epoch int32) bool {
	return l != nil && len(l.Epochs) > 0 && l.Epochs[0] < epoch && epoch < l.LeaderEpoch && !slices.Contains(l.Epochs, epoch)
}

// HasGap reports whether the lineage excludes any epoch.
func (l *Lineage) HasGap() bool {
	return len(l.Epochs) > 0 && int(l.LeaderEpoch-l.Epochs[0]) > len(l.Epochs)
}

// IsOf reports whether the lineage is that of a leader epoch. l may be nil.
func (l *Lineage) IsOf(leaderEpoch int32) bool { return l != nil && l.LeaderEpoch == leaderEpoch }

func (l *Lineage) equal(o *Lineage) bool {
	return l == o || l != nil && o.IsOf(l.LeaderEpoch) && slices.Equal(l.Epochs, o.Epochs)
}

// LineageRecord returns the record that replaces the lineage of a partition.
func LineageRecord(topicID uuid.UUID, partition int32, l *Lineage) *records.ConfigRecord {
	return jsonRecord(fmt.Sprintf("%s%s/%d", lineagePrefix, topicID, partition), l)
}

func (d *Delta) setLineage(key string, value *string) error {
	l, err := decodeJSON[Lineage](value)
	if err != nil {
		return err
	}
	return d.extendPartition(key, func(p *Partition) { p.Lineage = l })
}
