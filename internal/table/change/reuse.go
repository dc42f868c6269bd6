package change

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// A Reuse is an insert that follows a row of its key, with no delete between them in the key's
// partition. So a [Move] has freed the key: the earliest one of that row that has no earlier Reuse.
// That Move deletes neither the inserted row nor a later one, whatever their values.
type Reuse struct {
	Row          uint64 `json:"r,string"` // a hash of the earlier row, with its key
	RowMicros    int64  `json:"t"`
	InsertMicros int64  `json:"i"`
	// MoveNext and MoveMicros are the Next and Micros of the Move; 0 until it is read. A Reuse
	// outlives its Move, which Canal may send again.
	MoveNext   uint64 `json:"n,string,omitempty"`
	MoveMicros int64  `json:"m,omitempty"`
}

// reuseBytes is about the memory of a tracked Reuse.
const reuseBytes = 400

var errTooManyReuses = fmt.Errorf("%w: more than %d rows were inserted again before the updates of their primary keys were read; %s",
	ErrDiffers, maxMoves, onePartition)

// reuses tracks the Reuses of a Batch.
type reuses struct {
	all      []*trackedReuse
	byRow    map[uint64]*rowHistory
	hasMoves bool
}

type trackedReuse struct {
	Reuse
	equal bool // this Batch has read the insert, and its row equals the earlier one
}

// A rowHistory has the Reuses and the Moves of equal rows. A Move is named by the version that it
// has written, so a repeated record counts once.
type rowHistory struct {
	reuses map[int64]*trackedReuse // by RowMicros
	moves  []version
	pairs  map[version]*trackedReuse // by Move; nil if it is outdated
}

func newReuses(stored []Reuse) reuses {
	r := reuses{byRow: map[uint64]*rowHistory{}}
	for _, u := range stored {
		if r.track(&trackedReuse{Reuse: u}); u.MoveMicros != 0 {
			h := r.edit(u.Row)
			h.moves = append(h.moves, version{u.MoveNext, u.MoveMicros})
		}
	}
	return r
}

// edit returns the history of a row, for the caller to change.
func (r *reuses) edit(row uint64) *rowHistory {
	h := r.byRow[row]
	if h == nil {
		h = &rowHistory{reuses: map[int64]*trackedReuse{}}
		r.byRow[row] = h
	}
	h.pairs = nil
	return h
}

func (r *reuses) track(u *trackedReuse) {
	if h := r.edit(u.Row); h.reuses[u.RowMicros] == nil {
		h.reuses[u.RowMicros], r.all = u, append(r.all, u)
	}
}

// add ignores an insert that is not later than the old row, since it may be a repeated record.
func (r *reuses) add(old, inserted version) {
	if old.micros < inserted.micros {
		r.track(&trackedReuse{Reuse{Row: old.row, RowMicros: old.micros, InsertMicros: inserted.micros}, old.row == inserted.row})
	}
}

func (r *reuses) addMove(m Move) {
	h := r.edit(m.Row)
	h.moves, r.hasMoves = append(h.moves, version{m.Next, m.Micros}), true
}

// has reports whether the row of an added Move has a Reuse.
func (r *reuses) has(row uint64) bool { return len(r.byRow[row].reuses) > 0 }

// precedes reports whether an added Move has freed its key for the row of that time.
func (r *reuses) precedes(m Move, micros int64) bool {
	u := r.byRow[m.Row].pair()[version{m.Next, m.Micros}]
	return u != nil && u.InsertMicros <= micros
}

// pair gives each Reuse its Move, and returns h.pairs.
func (h *rowHistory) pair() map[version]*trackedReuse {
	if h.pairs != nil || len(h.reuses) == 0 {
		return h.pairs
	}
	slices.SortFunc(h.moves, func(a, b version) int { return cmp.Or(cmp.Compare(a.micros, b.micros), cmp.Compare(a.row, b.row)) })
	h.moves, h.pairs = slices.Compact(h.moves), map[version]*trackedReuse{}
	free := h.moves
	for _, micros := range slices.Sorted(maps.Keys(h.reuses)) {
		for len(free) > 0 && free[0].micros < micros {
			free = free[1:]
		}
		if u := h.reuses[micros]; len(free) > 0 && free[0].micros <= u.InsertMicros+lockMicros {
			u.MoveNext, u.MoveMicros, h.pairs[free[0]] = free[0].row, free[0].micros, u
			free = free[1:]
		}
	}
	return h.pairs
}

// kept returns the Reuses for the next batch. Some never get a Move, since the binary log lacks the
// deletes that a foreign key cascades. So too many are an error only beside recent Moves, and
// only if a Move would delete their rows without a doubt.
func (r *reuses) kept() ([]Reuse, error) {
	var paired, open, needed []Reuse
	for _, u := range r.all {
		switch r.byRow[u.Row].pair(); {
		case u.MoveMicros != 0:
			paired = append(paired, u.Reuse)
		case u.equal:
			needed = append(needed, u.Reuse)
		default:
			open = append(open, u.Reuse)
		}
	}
	if len(needed) > maxMoves && r.hasMoves {
		return nil, errTooManyReuses
	}
	list := slices.Concat(paired, open, needed) // The first are given up first.
	return slices.Clone(list[max(len(list)-maxMoves, 0):]), nil
}
