package state

import "ottla/internal/storage/integrity"

// A Remedy is the next step for a range of records that a replica cannot read.
type Remedy uint8

// The remedies. The first two only gather evidence, after which the remedy is chosen again.
const (
	// FindCopy asks the other replicas and the object store for the range.
	FindCopy Remedy = iota
	// VerifyRest has another replica show that it can supply all records after the range.
	VerifyRest
	// Wait does nothing for now. Readers stop at the range.
	Wait
	// RepairInPlace fetches the range, and rewrites its segment. That leaves a gap for corrupt
	// batches that are lost.
	RepairInPlace
	// RelyOnStore ends the range: readers get its records from the object store.
	RelyOnStore
	// Replay rebuilds the producer state, which lacks batches that the log has again.
	Replay
	// FetchSnapshot rebuilds the producer state from a snapshot in the object store, since it lacks
	// batches that have left the disk.
	FetchSnapshot
	// Withdraw asks the controller to take the replica out of the ISR, in a new leader epoch.
	Withdraw
	// CopyAgain truncates the log at the range, and fetches the rest from the leader.
	CopyAgain
	// RecordLoss has readers skip the range, and health report it as lost.
	RecordLoss
	// NoRemedy says that nothing is left to do in this leader epoch, until the loss is accepted or
	// its offsets are deleted.
	NoRemedy
)

// Evidence is what is known of an intact copy elsewhere.
type Evidence uint8

// The kinds of evidence.
const (
	NotAsked     Evidence = iota
	Inconclusive          // a replica is unreachable or behind, or the store's list is not loaded
	Exists
	// Incompatible says that the copies that exist were compacted differently from this log.
	Incompatible
	// Absent says that every other replica, and the object store, is known to lack the records.
	Absent
)

// A Situation is all that the remedy of a range depends on.
type Situation struct {
	Range    integrity.Range
	Accepted bool // an operator has accepted its loss

	LogStart, HighWatermark int64
	FirstSegment            int64 // its base offset

	// CanFetchSnapshot says that the caller is the pass of tiered storage, which alone does that.
	// The repair of the same range does not wait for it, as the store may be unreachable.
	CanFetchSnapshot bool

	// Electable says that the replica is in the ISR or the ELR.
	Electable bool
	// BeginsToFollow says that the replica is about to follow in a new leader epoch, and has not
	// fetched in it. JustOpened says that this is its first role since the log was opened.
	BeginsToFollow, JustOpened bool
	// CanWithdraw says that the controller knows of withdrawals: level 1 of ottla.version is in
	// force.
	CanWithdraw bool
	// HasRival says that the replica leads, and that another one was in sync when it began to. It
	// is false if a leader recovery has found no better log than this one, although it was
	// incomplete.
	HasRival bool
	// RivalBlocked says that such a replica has all committed records, and lacks the range.
	RivalBlocked bool

	// Store is about the whole range in the object store, and Copy about any of its records there
	// or on another replica. Rest is about all committed records after it, on one in-sync replica.
	Store, Copy, Rest Evidence
}

// ChooseRemedy decides what a replica does about a range of missing or corrupt records, and about
// its effects on the producer state. Package tiered carries out FetchSnapshot, and package
// replica/repair all else. Two rules shape it:
//
//   - A record is lost only if no replica and no object store has an intact copy. This replica may
//     have the only one of a later record. So a range is repaired in place wherever possible, and
//     the log is truncated only once another replica has shown that it has the rest.
//   - A replica that may be elected never truncates on its own evidence. It withdraws first, and
//     truncates in the next leader epoch, before it has fetched in it.
//
// Indexes, checkpoints and producer snapshots are not ranges: recovery rebuilds them from the log.
// Truncation for divergence is replication, see [TruncateTo].
func ChooseRemedy(s Situation) Remedy {
	r := s.Range
	beforeSegments := r.From < s.FirstSegment // the first segments of a tiered log get no stand-in
	switch {
	case s.BeginsToFollow:
		// Without withdrawals, a restart is the only chance for a range that needs a new copy.
		// Such a cluster has nodes of Apache Kafka or of an old release, and is outside the fault
		// model.
		if !s.Electable && (r.Status == integrity.Withdrawing || s.JustOpened && !s.CanWithdraw && !s.Accepted) {
			return CopyAgain
		}
		return Wait
	case s.CanFetchSnapshot && r.NeedsSnapshot(s.LogStart, s.FirstSegment):
		return FetchSnapshot
	case r.Status == integrity.ReplayDue:
		return Replay
	case r.Status == integrity.SnapshotDue || r.Status == integrity.Deleted:
		return NoRemedy
	case r.Status == integrity.Lost:
		// Corrupt batches stop the compaction and the upload of their segment. They stay in it only
		// for as long as health reports them.
		if r.Kind == integrity.Corrupt && !beforeSegments && (s.Accepted || r.To <= s.LogStart) {
			return RepairInPlace
		}
		return NoRemedy
	case r.Status == integrity.Withdrawing:
		return Withdraw
	case r.To <= s.LogStart: // it is deleted, so its repair fetches nothing
		return RepairInPlace
	case beforeSegments && s.Store == Exists:
		return RelyOnStore
	case s.HasRival && s.CanWithdraw && r.To > s.HighWatermark && r.Kind != integrity.Unreadable && !s.Accepted:
		// No replica serves uncommitted records for a repair, and none can be ruled out as having
		// them. But a rival has all acknowledged ones. If it lacks these, it can lead instead.
		if s.RivalBlocked {
			return Withdraw
		}
		return Wait
	case s.Copy == NotAsked:
		return FindCopy
	case s.Copy == Exists && !beforeSegments:
		return RepairInPlace
	case r.Kind == integrity.Unreadable && s.Copy != Incompatible: // the next read may succeed
		return Wait
	case s.Copy == Absent || s.Accepted:
		return RecordLoss
	case s.Copy == Inconclusive || beforeSegments && s.Store == Inconclusive || !s.CanWithdraw:
		return Wait
	case s.Rest == NotAsked:
		return VerifyRest
	case s.Rest == Exists:
		return Withdraw
	}
	return Wait
}
