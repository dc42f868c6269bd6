package protocol

import (
	"fmt"

	"ottla/internal/base/humanize"
	"ottla/internal/base/uuid"
)

// Holds need level 4 of ottla.version. The metadata log has a [Hold] as JSON; see
// docs/reference/format/holds.md.

// A ReaderKind is a kind of reader that runs within the cluster.
type ReaderKind string

// The kinds.
const (
	TableReader ReaderKind = "table"
	QueueReader ReaderKind = "group" // a share group
)

// A Reader is a table or a share group.
type Reader struct {
	Kind ReaderKind
	Name string
}

// String returns the reader as a sentence names it: "table prices".
func (r Reader) String() string { return fmt.Sprintf("%s %.255s", r.Kind, r.Name) }

// A HoldKey names the hold of one reader in one partition.
type HoldKey struct {
	TopicID   uuid.UUID
	Partition int32
	Reader    Reader
}

// A Hold makes retention by time and compaction wait for a reader.
type Hold struct {
	// Offset is at or below the first offset that the reader has not finished.
	Offset int64 `json:"offset"`
	// Version rises with each change except those of Missed. It is never 0.
	Version int64 `json:"version"`
	// TableVersion is the [Table].Version for which Offset holds. A table of another version may
	// be about to read earlier records, as after a rebuild has begun.
	TableVersion int64 `json:"tableVersion,omitempty"`

	// The fields below are only for share groups.

	// IdleSinceMs is since when no member reads the partition, since 1970; 0 while one does.
	IdleSinceMs int64 `json:"idleSinceMs,omitempty"`
	// Released says that the group was idle for too long, so nothing waits for it.
	Released bool `json:"released,omitempty"`
	Missed   Miss `json:"missed,omitzero"`
}

// A Miss is the records of a partition that were removed before a share group had finished them.
type Miss struct {
	// From is the first of their offsets, and To the one after the last.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Records is an upper bound: an offset may have been that of a marker or an aborted record.
	Records int64 `json:"records"`
	AtMs    int64 `json:"atMs"` // of the latest report, since 1970; set by the controller
}

// With returns m extended by another miss. Offsets within m's range are not counted again, so a
// report may be repeated.
func (m Miss) With(other Miss) Miss {
	if m.Records == 0 {
		return other
	}
	outside := max(0, other.To-max(other.From, m.To)) + max(0, min(other.To, m.From)-other.From)
	if outside == 0 {
		return m
	}
	return Miss{From: min(m.From, other.From), To: max(m.To, other.To), Records: m.Records + min(other.Records, outside), AtMs: other.AtMs}
}

// A MissedJobs is a [Miss] with its partition.
type MissedJobs struct {
	Topic     string
	Partition int32
	Miss
}

// String returns the object of a sentence: "up to 3 jobs at offsets 0 to 2 of jobs-0".
func (m MissedJobs) String() string {
	return fmt.Sprintf("up to %s at offsets %d to %d of %s-%d", humanize.Plural(m.Records, "job"), m.From, m.To-1, m.Topic, m.Partition)
}

// A HoldOp is a change of a hold.
type HoldOp string

// The operations. The first two have no effect unless the hold still has the request's version,
// which is 0 for one that does not exist.
const (
	SetHold    HoldOp = "set" // all fields but Missed
	DeleteHold HoldOp = "delete"
	LowerHold  HoldOp = "lower" // to Offset, if it is above; the share group counts as in use
	ReportMiss HoldOp = "miss"  // adds Missed
)

// A HoldChange is an operation with its arguments.
type HoldChange struct {
	Op   HoldOp
	Key  HoldKey
	Hold Hold
}

// A WriteHoldsRequest is a broker's change of holds, each of which it names once. It may be
// repeated.
type WriteHoldsRequest struct {
	own
	BrokerID    int32
	BrokerEpoch int64
	Changes     []HoldChange
}

// A WriteHoldsResponse says whether the changes are committed. One that had no effect is no error.
type WriteHoldsResponse struct {
	own
	ErrorCode int16
}
