package change

import (
	"context"
	"errors"

	"ottla/internal/table/rows"
)

// A connector that restarts repeats its log from some point on. That converges, unless a rebuild
// has taken the table past a migration, whose effects the repeated changes would undo.
//
// Canal then also repeats the updates that the rebuild has read. Debezium repeats no snapshot. That
// is requested after the rebuild began, so it includes every change that the topic had then. Such
// a change has no effect if its position shows that, and otherwise pauses the table.

// Superseded is the part of a [State] that tells the changes which a rebuild's snapshot includes.
// It is zero if the table was not rebuilt.
type Superseded struct {
	// LatestMs is the latest time in the source that the topic had before the rebuild.
	LatestMs int64 `json:"latestMs,omitempty"`
	// The log of Source had come to Moment.
	Source string `json:"source,omitempty"`
	Moment
	// Surveyed says that the fields above were set.
	Surveyed bool `json:"surveyed,omitempty"`
	// Resending says that the rebuild has read a row which may be of a snapshot.
	Resending bool `json:"resending,omitempty"`
}

// A Past is what a topic had before the table's current rebuild.
type Past struct {
	// Format is a second one like the Batch's, which must not learn types from older records.
	Format Format
	// Read calls visit with the last records of each partition. Its errors may pass with time.
	Read func(ctx context.Context, visit func(*rows.Record) error) error
}

var errRepeated = errors.New("it may repeat a change from before the last rebuild, and no position shows that")

// survey finds how far the connector had come when the rebuild began.
func (b *Batch) survey(ctx context.Context) error {
	if b.table.State.Superseded.Surveyed || b.options.Past == nil {
		return nil
	}
	s, e := Superseded{Surveyed: true}, new(event)
	err := b.options.Past.Read(ctx, func(r *rows.Record) error {
		e.reset(r, Table{}, b.options)
		if err := b.options.Past.Format.decode(ctx, r, e); errors.Is(err, rows.ErrUnavailable) {
			return err
		}
		if e.origin != fromLog {
			return nil
		}
		if s.LatestMs = max(s.LatestMs, e.at.Ms); e.at.Position > s.Position {
			s.Source, s.Position = e.source, e.at.Position
		}
		return nil
	})
	if s.Ms = s.LatestMs; err == nil {
		b.table.State.Superseded = s
	}
	return err
}

// add takes an event of a rebuild, since the snapshot also includes the changes between the
// rebuild's beginning and its own. starts says that the event begins a blocking one.
func (s *Superseded) add(e *event, starts bool) {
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
func (e *event) superseded(r *rows.Record, m Mark) bool {
	switch s := &e.State.Superseded; {
	case e.origin == fromNowhere:
		return s.Position > 0 && e.layout != nil && e.layout.keyOnly && s.dropsTombstone(r, m)
	case e.origin != fromLog:
	case 0 < e.at.Position && e.at.Position <= s.Position && e.at.Ms <= s.Ms && e.source == s.Source:
		// A position alone proves nothing: open transactions have lower ones, and so may another
		// server, or a restored one. Neither does a time, which may be that of a statement's start.
		return true
	case e.at.Ms > s.LatestMs:
	case e.at.Position == 0 || e.source != s.Source:
		e.doubt(e.at.Ms < s.LatestMs || s.Resending, errRepeated)
	default: // The higher position is that of a transaction which was open, or of another server.
		e.doubt(e.at.Ms < s.LatestMs && s.Resending, errRepeated)
	}
	return false
}

// dropsTombstone reports whether a tombstone follows a superseded delete. Transaction markers and
// other producers' records can be between the two. One without its delete may be new, or the first
// record that a mirror repeats. Then the repeats after it must undo it, so none is dropped.
func (s *Superseded) dropsTombstone(r *rows.Record, m Mark) bool {
	if m.Deleted == hashKey(string(r.Key)) {
		return m.Dropped
	}
	if m != (Mark{}) { // Otherwise the rebuild has begun between the two.
		s.Position = 0
	}
	return false
}

// noteDelete returns the Mark after the event of a record.
func (m Mark) noteDelete(r *rows.Record, e *event, dropped bool) Mark {
	switch {
	case e.origin != fromLog && e.origin != fromSnapshot || e.State.Superseded.Position == 0:
	case len(e.changes) > 0 && e.changes[0].op == opDelete:
		m.Deleted, m.Dropped = hashKey(string(r.Key)), dropped
	case m.Deleted != 0 && m.Deleted == hashKey(string(r.Key)):
		m.Deleted, m.Dropped = 0, false
	}
	return m
}
