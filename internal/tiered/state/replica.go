package state

import "time"

// A Retention limits a log. A negative value is no limit.
type Retention struct {
	Bytes int64
	Age   time.Duration
	Hold  Hold // overrules Age. That of the total retention also limits compaction
}

// Settings are those of a topic, as one broker knows them. They may be stale.
type Settings struct {
	Enabled      bool // remote.storage.enable
	CopyDisabled bool // remote.log.copy.disable
	Delete       bool // cleanup.policy contains delete
	Compact      bool // cleanup.policy contains compact
	Total, Local Retention
	// CountsArrival is ottla.retention.from.arrival: see [Segment.RetentionTime].
	CountsArrival bool
	// Grace is how long condemned records are kept: ottla.remote.delete.delay.ms.
	Grace time.Duration

	MinDirtyRatio                      float64
	MinCompactionLag, MaxCompactionLag time.Duration
}

func (s *Settings) copies() bool { return s.Enabled && !s.CopyDisabled }

// A LocalSegment is a segment on a replica's disk.
type LocalSegment struct {
	Next      int64 // the first offset after it
	Size      int64 // bytes
	Timestamp int64 // from which retention counts, ms; negative if all its records are lost
}

// A Replica is a snapshot of one replica of a partition.
type Replica struct {
	Lineage
	Settings
	Leads bool
	Epoch int32 // the leader epoch

	// First is the offset from which the replica keeps the log, condemned records included.
	// Decided is the part of that which a retention, a client or a leader has decided. The rest
	// comes from segments that are missing. Decided ≤ First ≤ LocalStart ≤ End.
	Decided, First  int64
	LocalStart, End int64
	HighWatermark   int64
	Segments        []LocalSegment // from LocalStart on; only a leader needs them
	Damaged         bool           // it lacks records that repair may still bring back

	// CompactedTo is the offset below which the disk has only the last record of each key. Below
	// Rewritten, its own or a leader's compaction may have removed aborted transactions from it,
	// and below Purged also tombstones and markers.
	CompactedTo, Rewritten, Purged int64
	// RequestedTo is the offset up to which an administrator wants the store compacted now, or 0.
	// No disk has the records below it any more.
	RequestedTo int64
}
