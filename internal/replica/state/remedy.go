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
	// CanWithdraw says that the controller accepts withdrawals. It does not while Apache Kafka
	// takes part, or at level 0 of ottla.version.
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
// The order of the cases matters. First come the questions of two special callers, then the ranges
// whose remedy was chosen earlier. A pending range then gets the first remedy that is safe, from
// the one that removes nothing to the one that copies the log again. Evidence is gathered only when
// the cases before have not decided, since it takes requests to other brokers.
//
// Indexes, checkpoints and producer snapshots are not ranges: recovery rebuilds them from the log.
// Truncation for divergence is replication, see [TruncateTo].
func ChooseRemedy(s Situation) Remedy {
	r := s.Range
	// A tiered log may have lost its first segments. No segment stands in for those, so there is
	// none to rewrite, and such a range cannot be repaired in place.
	beforeSegments := r.From < s.FirstSegment
	deleted, unreadable := r.To <= s.LogStart, r.Kind == integrity.Unreadable
	uncommittedWithRival := r.To > s.HighWatermark && s.HasRival && s.CanWithdraw
	mayYetAppear := s.Copy == Inconclusive || beforeSegments && s.Store == Inconclusive
	switch {
	case s.BeginsToFollow:
		// This is the only moment at which a range may truncate the log. The replica has not
		// fetched in the new leader epoch, so its leader cannot be adding it to the ISR for records
		// that it is about to remove. A replica that is electable already must keep its log,
		// because an election relies on it having every acknowledged record.
		//
		// The truncation normally completes a withdrawal, before which another replica has shown
		// that it has the acknowledged records. A restart alone is not a reason: this log may have
		// the only intact copy of a later record. But a cluster without withdrawals has no other
		// chance to replace a range that cannot be repaired in place. It is outside the fault
		// model, and takes that risk.
		onlyChance := s.JustOpened && !s.CanWithdraw && !s.Accepted
		if !s.Electable && (r.Status == integrity.Withdrawing || onlyChance) {
			return CopyAgain
		}
		return Wait
	case s.CanFetchSnapshot && r.NeedsSnapshot(s.LogStart, s.FirstSegment):
		// The producer state lacks batches that have left the disk, so no replay of the local log
		// can restore it. That holds for any status of the range, so this case precedes those.
		return FetchSnapshot
	case r.Status == integrity.ReplayDue:
		// The batches are back. If their replay has failed, only the replay is repeated, and the
		// segment is not copied a second time.
		return Replay
	case r.Status == integrity.SnapshotDue || r.Status == integrity.Deleted:
		// The range has ended, and is kept only for its effects on the producer state. A snapshot
		// from the object store removes those, or the deletion of the range's segment does.
		return NoRemedy
	case r.Status == integrity.Lost:
		// The search for a copy is over for this leader epoch. But corrupt batches stop the
		// compaction and the upload of their segment. Once their loss is accepted or their offsets
		// are deleted, health no longer reports them, and both would stand still unnoticed. So the
		// segment is then rewritten with a gap.
		blocksSegment := r.Kind == integrity.Corrupt && !beforeSegments
		if blocksSegment && (s.Accepted || deleted) {
			return RepairInPlace
		}
		return NoRemedy
	case r.Status == integrity.Withdrawing:
		// The request is repeated until the controller begins the next leader epoch. The first
		// case then truncates the log.
		return Withdraw
	case deleted:
		// No reader can ask for these records, so the rewrite fetches nothing. This precedes the
		// search for a copy, which would be for records that the other replicas delete too.
		return RepairInPlace
	case beforeSegments && s.Store == Exists:
		// Readers get the offsets before the first segment from the object store in any case. It
		// has the whole range, so nothing has to come back to the disk.
		return RelyOnStore
	case uncommittedWithRival && !unreadable && !s.Accepted:
		// A repair is served only committed records. So the search below would find no copy of
		// these, although a follower may have one that it has not reported yet. Recording a loss
		// could then skip a record that another replica serves, which is why this case comes first.
		//
		// If the followers have the records, the high watermark will pass them, and the usual
		// repair follows. If a rival is blocked before them, that never happens. But the rival has
		// all acknowledged records, so it can lead instead.
		if s.RivalBlocked {
			return Withdraw
		}
		return Wait
	case s.Copy == NotAsked:
		return FindCopy
	case s.Copy == Exists && !beforeSegments:
		// This precedes the acceptance of a loss: records that can be restored are restored, even
		// if an operator has agreed to do without them.
		return RepairInPlace
	case unreadable && s.Copy != Incompatible:
		// A read error does not prove that the bytes are gone, and the next read may succeed. So
		// this precedes RecordLoss. If a copy exists that does not fit this log, the replica can
		// still withdraw and fetch it.
		return Wait
	case s.Copy == Absent || s.Accepted:
		// Either every other replica and the object store is known to lack the records, or an
		// operator has decided not to wait for those that do not respond. The latter is the way out
		// if a replica never returns, so it precedes the wait below.
		return RecordLoss
	case mayYetAppear || !s.CanWithdraw:
		// An unreachable replica or store may have the copy that avoids a truncation. And without
		// withdrawals, nothing below can be carried out.
		return Wait
	case s.Rest == NotAsked:
		// A copy exists, but it cannot be put in place, so the log has to be fetched again from the
		// range on. That removes all later records too, of which this replica may have the only
		// intact copy. So another replica first has to show that it can supply them.
		return VerifyRest
	case s.Rest == Exists:
		return Withdraw
	}
	return Wait
}
