package change

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/merge"
	"ottla/internal/table/rows"
)

// A key moves to another partition when the topic gets more of them, or when its bytes change, as
// by a wider type. So the changes of a key, and a truncation, can be read in any order.

const (
	// skewMs is how far positions overrule clocks. Beyond it a lower position with a later time is
	// a repeated change, or one of another server after a failover. Both belong after the other.
	skewMs = 60_000
	// maxDeletes bounds [Order.Deletes], which every snapshot repeats.
	maxDeletes = 128
	// keyBytes is about the memory of a keyHistory.
	keyBytes = 192
)

// A Moment is when something happened in the source.
type Moment struct {
	Ms int64 `json:"t"`
	// Position is in the database's log, or 0. It rises with the changes of one row, and across
	// DDL. Concurrent transactions of PostgreSQL are sent in another order.
	Position int64 `json:"s,omitempty"`
}

func (m Moment) compare(other Moment) int {
	if m.Position != 0 && other.Position != 0 && m.Position != other.Position && max(m.Ms-other.Ms, other.Ms-m.Ms) <= skewMs {
		return cmp.Compare(m.Position, other.Position)
	}
	return cmp.Compare(m.Ms, other.Ms)
}

func (m Moment) after(other Moment) bool { return m.compare(other) > 0 }

func later(a, b Moment) Moment {
	if b.after(a) {
		return b
	}
	return a
}

// A Stamp is what a row says of its last change. Its time is -1 if the row has none.
type Stamp struct {
	Moment
	Partition int32 `json:"p"`
	Offset    int64 `json:"o,omitempty"`
}

// compare returns 0 if the order is unknown.
func (s Stamp) compare(other Stamp) int {
	if s.Partition == other.Partition {
		return cmp.Compare(s.Offset, other.Offset)
	}
	return s.Moment.compare(other.Moment)
}

func (e *event) stamp() Stamp {
	s := Stamp{Moment{Ms: e.ms}, e.partition, e.offset}
	if e.ms < 0 || e.ms > rows.LastMicros/1000 {
		s.Ms = -1
	}
	if e.origin != fromSnapshot { // It lacks open transactions, whose positions are lower.
		s.Position = e.at.Position
	}
	return s
}

// Order is the part of a [State] that orders changes which are read late.
type Order struct {
	Cleared *Clearing `json:"cleared,omitempty"` // the last
	// Deletes are the newest ones, since a deleted row has no stamp. ForgottenMs is the time of the
	// newest that is not among them.
	Deletes     []Delete `json:"deletes,omitempty"`
	ForgottenMs int64    `json:"forgottenMs,omitempty"`
	// Keys were last seen to change their partitions between these times; 0 if never.
	MovedFromMs int64 `json:"movedFromMs,omitempty"`
	MovedToMs   int64 `json:"movedToMs,omitempty"`
}

// A Clearing removes all earlier changes.
type Clearing struct {
	Stamp
	// Snapshot says that it is the first row of one. Rows of the same time belong to that.
	Snapshot bool `json:"snapshot,omitempty"`
}

// begins reports whether c is the first row of the newest snapshot, and e another of its rows. With
// LogAppendTime, that can have an earlier timestamp.
func (c *Clearing) begins(e *event) bool {
	return c.Snapshot && e.snapshot != noMarker && e.at.Ms >= e.State.Snapshot.Ms
}

// A Delete is the last change of a key.
type Delete struct {
	Key uint64 `json:"k,string"` // a hash
	Stamp
}

// moved takes two changes of one key in different partitions.
func (o *Order) moved(a, b Stamp) {
	switch from, to := min(a.Ms, b.Ms), max(a.Ms, b.Ms); {
	case from > o.MovedToMs:
		o.MovedFromMs, o.MovedToMs = from, to
	case to >= o.MovedFromMs:
		o.MovedFromMs, o.MovedToMs = max(o.MovedFromMs, from), min(o.MovedToMs, to)
	}
}

var (
	errUnordered = fmt.Errorf("%w: a key has changes in two partitions, whose order is unknown", ErrDiffers)
	errUncleared = fmt.Errorf("%w: the source table was truncated, and it is unknown whether a change in another partition came before that", ErrDiffers)
)

// A keyHistory is what a Batch knows of a key, beside its last row.
type keyHistory struct {
	last    Stamp
	deleted bool
	omitted []omission // by the last change
	others  []int32    // the partitions of its other changes
	// expected is what the first change says of the stored row.
	expected expectation
	// mismatch is that of a later change. unordered says that last is only one of two candidates.
	mismatch  error
	unordered bool
}

func (h *keyHistory) saw(partition int32) bool {
	return h.last.Partition == partition || slices.Contains(h.others, partition)
}

// A resolver decides which of a Batch's changes of a key is the last.
type resolver struct {
	Order
	options Options
	cleared bool // by this Batch
	drained bool // it has read each partition to its end
	err     error
	arena   typed.Arena
}

func newResolver(o Order, options Options) resolver { return resolver{Order: o, options: options} }

// precedes reports whether a change came before the last clearing. known is false for a guess.
func (o *Order) precedes(s Stamp) (precedes, known bool) {
	if o.Cleared == nil {
		return false, true
	}
	order := s.compare(o.Cleared.Stamp)
	return order < 0, order != 0 || o.Cleared.Snapshot
}

// clear removes the changes of set, which may be nil, that precede c. Apply removes the stored
// rows.
func (r *resolver) clear(set *merge.Set, c Clearing) {
	if superseded, _ := r.precedes(c.Stamp); superseded && c.Partition != r.Cleared.Partition {
		return
	}
	r.Cleared, r.cleared = &c, true
	if set == nil {
		return
	}
	set.Forget(func(tag any) bool {
		h, _ := tag.(*keyHistory)
		return h != nil && r.isCleared(h.last)
	})
}

func (r *resolver) isCleared(s Stamp) bool {
	precedes, known := r.precedes(s)
	if !known {
		r.err = errUncleared
	}
	return precedes
}

// clears reports whether the Batch removes all rows of a file.
func (r *resolver) clears(times span) bool {
	return r.cleared && (r.options.Partitions == 1 || times.known && times.toMs < r.Cleared.Ms-skewMs)
}

// admitChange reports whether a change is the last of its key so far.
func (r *resolver) admitChange(set *merge.Set, e *event, c *change, p *plan) bool {
	at := e.stamp()
	// Its own partition is read in order, also if offsets have gone back after a divergence.
	if r.Cleared != nil && r.Cleared.Partition != at.Partition && !r.Cleared.begins(e) && r.isCleared(at) {
		return false
	}
	r.arena.Reset()
	h, _ := set.Tag(c.row).(*keyHistory)
	switch {
	case h == nil:
		h = &keyHistory{expected: e.expectation(c, p).clone()}
		set.SetTag(c.row, h, keyBytes+len(h.expected.packed))
	case h.last.Partition != at.Partition:
		if !r.crosses(h, at, c, set.Row(c.row, &r.arena), p) {
			return false
		}
	case h.mismatch == nil && e.trust != distrusted:
		h.mismatch = e.expectation(c, p).check(p.schema, set.Row(c.row, &r.arena), h.last, &r.arena)
	}
	h.unordered = h.unordered && at.Ms <= h.last.Ms
	h.last, h.deleted, h.omitted = at, c.op == opDelete, c.omit()
	return true
}

// crosses orders a change after one from another partition, whose row is pending.
func (r *resolver) crosses(h *keyHistory, at Stamp, c *change, pending typed.Value, p *plan) (isLater bool) {
	r.moved(at, h.last)
	order, loser := at.compare(h.last), h.last.Partition
	if order < 0 {
		loser = at.Partition
	}
	if !slices.Contains(h.others, loser) {
		h.others = append(h.others, loser)
	}
	same := h.deleted == (c.op == opDelete) && (h.deleted || firstDifference(p.schema, p.compared, pending, c.row) < 0)
	h.unordered = h.unordered || order == 0 && !same || order < 0 && h.omitted != nil
	return order >= 0
}

// A verdict compares a Batch's changes with the stored rows, in one Apply.
type verdict struct {
	resolver
	schema                                 typed.Type
	columns                                []int // all of the source
	partition, offset, timestamp, position int   // positions in schema, or -1
	deletes                                map[uint64]Delete
	fresh                                  []Delete // of the Batch
	// unprovedMs is the time of the oldest change that gave a key without a row one; 0 for none.
	unprovedMs int64
}

func (r *resolver) newVerdict(schema typed.Type) *verdict {
	v := &verdict{
		resolver: *r, schema: schema, deletes: map[uint64]Delete{}, position: slices.IndexFunc(schema.Fields, isPosition),
		partition: schema.Index(rows.PartitionColumn), offset: schema.Index(rows.OffsetColumn), timestamp: schema.Index(rows.TimestampColumn),
	}
	v.arena = typed.Arena{} // A copy would share its memory.
	for i := range schema.Fields {
		if !slices.Contains([]int{v.partition, v.offset, v.timestamp, v.position}, i) {
			v.columns = append(v.columns, i)
		}
	}
	for _, d := range r.Deletes {
		v.deletes[d.Key] = d
	}
	return v
}

func (v *verdict) fail(err error) { v.err = cmp.Or(v.err, err) }

func (v *verdict) stampOf(row typed.Value) Stamp {
	s := Stamp{Moment{-1, item(row, v.position).Int}, int32(item(row, v.partition).Int), item(row, v.offset).Int}
	if t := item(row, v.timestamp); t.Valid {
		s.Ms = t.Int / 1000
	}
	return s
}

// item returns a field of a row that may be older than the field.
func item(row typed.Value, i int) typed.Value {
	if 0 <= i && i < len(row.Items) {
		return row.Items[i]
	}
	return typed.Value{}
}

// clearing returns a rewrite that also drops the rows from before the last clearing.
func (v *verdict) clearing(r merge.Rewrite, schema typed.Type) merge.Rewrite {
	if r.Row == nil {
		r = merge.Rewrite{From: schema, Row: func(row typed.Value) typed.Value { return row }}
	}
	return merge.Rewrite{From: r.From, Row: func(row typed.Value) typed.Value {
		if row = r.Row(row); v.isCleared(v.stampOf(row)) {
			return typed.Value{}
		}
		return row
	}}
}

// admit is [merge.Set.Admit].
func (v *verdict) admit(key string, tag any, stored, pending typed.Value) bool {
	h := tag.(*keyHistory)
	if h.unordered {
		v.fail(errUnordered)
	}
	previous, known := v.stampOf(stored), stored.Valid
	var hash uint64
	if v.options.Partitions > 1 && (h.deleted || !known && len(v.deletes) > 0) {
		hash = hashKey(key)
		if d, ok := v.deletes[hash]; ok && !known {
			previous, known = d.Stamp, true
		}
	}
	switch {
	case known && !h.saw(previous.Partition):
		v.moved(h.last, previous)
		order := h.last.compare(previous)
		if order < 0 {
			return false
		}
		if order == 0 && (stored.Valid != pending.Valid || firstDifference(v.schema, v.columns, stored, pending) >= 0) {
			v.fail(errUnordered)
		}
		if v.drained && h.expected.at.Position > previous.Position { // So nothing between is unread or repeated.
			v.check(h, stored, previous)
		}
	default:
		v.check(h, stored, previous)
	}
	v.fail(checkOmitted(v.schema, pending, h))
	if !known && !h.deleted && (v.unprovedMs == 0 || h.last.Ms < v.unprovedMs) {
		v.unprovedMs = h.last.Ms
	}
	if h.deleted && v.options.Partitions > 1 {
		v.fresh = append(v.fresh, Delete{hash, Stamp{Moment: h.last.Moment, Partition: h.last.Partition}})
	}
	return true
}

// check compares old rows, unless the Batch has a key's changes from several partitions.
func (v *verdict) check(h *keyHistory, stored typed.Value, previous Stamp) {
	if h.others == nil {
		v.arena.Reset()
		v.fail(cmp.Or(h.expected.check(v.schema, stored, previous, &v.arena), h.mismatch))
	}
}

// hashKey is stored in tables, so it must never change.
func hashKey(key string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	return h.Sum64()
}

// finish returns the Order for the next Batch, and the first error.
func (v *verdict) finish() (Order, error) {
	if v.unprovedMs > 0 && v.unprovedMs <= min(v.ForgottenMs, v.MovedToMs) && v.ForgottenMs >= v.MovedFromMs {
		v.fail(fmt.Errorf("%w: a change from before keys moved to other partitions was read after too many later deletes", ErrDiffers))
	}
	o := v.Order
	o.Deletes = slices.Concat(o.Deletes, v.fresh)
	slices.SortStableFunc(o.Deletes, func(a, b Delete) int { return cmp.Compare(a.Ms, b.Ms) })
	if n := len(o.Deletes) - maxDeletes; n > 0 {
		o.ForgottenMs, o.Deletes = max(o.ForgottenMs, o.Deletes[n-1].Ms), slices.Clone(o.Deletes[n:])
	}
	return o, v.err
}
