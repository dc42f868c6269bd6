package change

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ottla/internal/table/rows"
)

// A connector that restarts repeats its log from some point on. That converges, unless the table
// has got past a migration by other means: a rebuild, or a record that a user has skipped.
//
// A rebuild's snapshot is requested after it began, so the snapshot includes every change that the
// topic had then. Such a change has no effect when it comes again. The topic is the evidence: it
// has the same change, or one that is further in the same log. Without evidence a change is
// applied, since a dropped one would be lost unnoticed.

// Superseded is the part of a [State] that tells the changes which a rebuild's rows include. It is
// zero if the table was not rebuilt.
type Superseded struct {
	// The topic has those changes below Offsets. That is nil if the topic has lost some of them.
	Offsets []int64 `json:"offsets,omitempty"`
	// LatestMs is the latest of their times in the source.
	LatestMs int64 `json:"latestMs,omitempty"`
	// MingledMs is the earliest time of a change of Canal that came after Offsets for the first
	// time, and yet is no later than LatestMs; 0 if there is none.
	MingledMs int64 `json:"mingledMs,omitempty"`
	// The log of Source had come to Moment. That outlasts the records, and saves looking for them.
	Source string `json:"source,omitempty"`
	Moment
	// Surveyed says that the fields above were set.
	Surveyed bool `json:"surveyed,omitempty"`
	// Dropped says that a change was superseded.
	Dropped bool `json:"dropped,omitempty"`
	// Resending says that the rebuild has read a row which may be of a snapshot.
	Resending bool `json:"resending,omitempty"`
}

// survey finds how far the connector had come when the rebuild began.
func (b *Batch) survey(ctx context.Context) error {
	s := &b.table.State.Superseded
	if s.Surveyed || b.options.Topic == nil || len(b.options.Topic.Rebuild) == 0 {
		return nil
	}
	offsets := b.options.Topic.Rebuild
	if _, err := b.past.search(ctx, offsets, &b.past.latest.Ms); err != nil {
		return err
	}
	latest := b.past.latest
	s.Offsets, s.LatestMs, s.Source, s.Moment, s.Surveyed = offsets, latest.Ms, latest.source, latest.Moment, true
	return nil
}

// add takes an event of a rebuild, since the snapshot also includes the changes between the
// rebuild's beginning and its own. starts says that the event begins a blocking one.
func (s *Superseded) add(e *event, m Mark, starts bool) {
	if e.awaitsSnapshot() && e.origin == fromSnapshot {
		s.Offsets, s.LatestMs = []int64{e.offset}, max(s.LatestMs, m.Ms)
	}
	s.Resending = s.Resending || len(e.changes) > 0 && e.origin != fromLog && !e.layout.keyOnly
	if !starts || e.at.Position == 0 {
		return
	}
	ms := min(e.at.Ms, e.sentMs) - snapshotSlackMs - 1 // An open transaction has lower positions, but ends later.
	if e.serial {                                      // The time only tells another server's positions.
		ms = min(e.at.Ms, e.sentMs) + snapshotSlackMs
	}
	s.Source, s.Moment = e.source, Moment{max(s.Ms, ms), e.at.Position - 1}
}

// superseded reports whether the event of a record has no effect. m is the Mark before it.
func (b *Batch) superseded(ctx context.Context, r *rows.Record, e *event, m Mark) (bool, error) {
	s := &e.State.Superseded
	if int(e.partition) < len(s.Offsets) && e.offset < s.Offsets[e.partition] { // The log has diverged.
		s.Offsets = nil
	}
	switch {
	case e.origin == fromNowhere:
		return s.hasEvidence() && e.layout != nil && e.layout.keyOnly && s.dropsTombstone(r, m), nil
	case e.origin == fromSnapshot:
		return false, nil
	case 0 < e.at.Position && e.at.Position <= s.Position && e.at.Ms <= s.Ms && e.source == s.Source:
		// A position alone proves nothing: open transactions have lower ones, and so may another
		// server, or a restored one. Neither does a time, which may be that of a statement's start.
		return true, nil
	case e.at.Ms > s.LatestMs || s.Offsets == nil:
		return false, nil
	}
	found, certain, err := b.past.has(ctx, s.Offsets, r)
	if !found && !certain { // If this is a repeat, the repeats after it must undo it.
		s.Offsets = nil
	}
	if !found && e.origin == fromSeconds && len(e.changes) > 0 {
		s.MingledMs = min(cmp.Or(s.MingledMs, e.at.Ms), e.at.Ms)
	}
	if !found || s.MingledMs == 0 || e.at.Ms < s.MingledMs {
		return found, err
	}
	// Canal has no positions, so it sends the same for a change that is made twice in a second. The
	// rebuild's updates restore a row that is missing, but remove none, and may have come already.
	// If this is a repeat, so will be the changes that have given the table its rows.
	removes := e.truncates || slices.ContainsFunc(e.changes, func(c change) bool { return c.op == opDelete || c.op == opMove })
	e.ifStored = !removes && len(e.changes) > 0 && e.changes[0].op == opUpsert && e.hasLiveColumns()
	return !removes && !e.ifStored, err
}

// checkTruncation refuses one that may be repeated, if the repeats that would undo it may have been
// dropped in another partition.
func (e *event) checkTruncation() error {
	s := e.State.Superseded
	if e.truncates && e.options.Partitions > 1 && s.Dropped && s.Offsets == nil && e.at.Ms <= s.LatestMs {
		return errors.New("a truncation may be a repeat from before the last rebuild, and the topic no longer shows that")
	}
	return nil
}

func (s *Superseded) hasEvidence() bool { return s.Offsets != nil || s.Position > 0 }

// dropsTombstone reports whether a tombstone follows a superseded delete. Transaction markers and
// other producers' records can be between the two. One without its delete may be new, or the first
// record that a mirror repeats. Then the repeats after it must undo it, so none is dropped.
func (s *Superseded) dropsTombstone(r *rows.Record, m Mark) bool {
	if m.Deleted == hashKey(string(r.Key)) {
		return m.Dropped
	}
	if m != (Mark{}) { // Otherwise the rebuild has begun between the two.
		s.Offsets, s.Position = nil, 0
	}
	return false
}

// noteDelete returns the Mark after the event of a record.
func (m Mark) noteDelete(r *rows.Record, e *event, dropped bool) Mark {
	switch {
	case e.origin != fromLog && e.origin != fromSnapshot || !e.State.Superseded.hasEvidence():
	case len(e.changes) > 0 && e.changes[0].op == opDelete:
		m.Deleted, m.Dropped = hashKey(string(r.Key)), dropped
	case m.Deleted != 0 && m.Deleted == hashKey(string(r.Key)):
		m.Deleted, m.Dropped = 0, false
	}
	return m
}

// hasLiveColumns reports whether the event's rows have exactly the source's columns of today.
func (e *event) hasLiveColumns() bool {
	live := slices.DeleteFunc(slices.Clone(e.State.Columns), func(c Column) bool { return !c.live() })
	return len(live) == len(e.layout.columns) && !slices.ContainsFunc(e.layout.columns, func(c Column) bool {
		i := indexOf(live, c.Name)
		return i < 0 || live[i].Form != c.Form
	})
}

// awaitsSnapshot reports whether a snapshot is yet to send all rows again, after the event. What a
// migration has done to the earlier ones then does not matter.
func (e *event) awaitsSnapshot() bool {
	return e.options.Rebuilding && e.options.Partitions == 1 && !e.State.Superseded.Resending && (e.origin == fromLog || e.origin == fromSnapshot)
}

// maxSkipped bounds [State.Skipped], which every snapshot repeats.
const maxSkipped = 64

// skip remembers a record that the table has got past, so that it causes no pause if repeated.
func (b *Batch) skip(ctx context.Context, r *rows.Record) {
	if id, _ := b.format.identify(ctx, r, &b.event.arena); id.hash != 0 && !slices.Contains(b.table.State.Skipped, id.hash) {
		skipped := append(slices.Clone(b.table.State.Skipped), id.hash)
		b.table.State.Skipped = skipped[max(len(skipped)-maxSkipped, 0):]
	}
}

// repeatsSkipped reports whether a record has the change of one that skip has taken.
func (b *Batch) repeatsSkipped(ctx context.Context, r *rows.Record) bool {
	id, _ := b.format.identify(ctx, r, &b.event.arena) // One that does not decode has no hash.
	return slices.Contains(b.table.State.Skipped, id.hash)
}

// unlisted is [ErrAltered] with another text.
type unlisted struct{ error }

func (unlisted) Is(target error) bool { return target == ErrAltered }

// refuse notes a statement that has removed or replaced rows which the table cannot find.
func (e *event) refuse(cause error) { e.altered, e.State.Empty = unlisted{cause}, false }
