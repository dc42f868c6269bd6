package change

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/merge"
)

// A Move is the deletion of a row's old key, after an update changed the key.
//
// Canal sends such an update only to the partition of the new key. So offsets do not order it among
// the changes of the old key, which may be read before or after it. It is ordered by the time in
// the binary log. That has whole seconds, and within one the row's values decide. A Move that has
// met neither the row that it deletes nor a newer one waits in the table's [State]. A [Reuse]
// overrides both times and values.
type Move struct {
	Key       uint64 `json:"k,string"` // a hash of the old key
	Row       uint64 `json:"r,string"` // a hash of the row before the update
	Next      uint64 `json:"n,string"` // and after it
	Micros    int64  `json:"t"`
	Partition int64  `json:"p"`
	Offset    int64  `json:"o"`
	// Done says that the Move no longer waits. It is kept while there is room, since Canal may have
	// sent the old row again after a restart.
	Done bool `json:"d,omitempty"`
	// SentMs is the timestamp of the Move's record.
	SentMs int64 `json:"s"`
	// MetMicros is the time of the row that the Move has met with its old values; 0 before that.
	MetMicros int64 `json:"m,omitempty"`
	// LastRow and LastMicros are the hash and the time of the row that the Move has deleted, until
	// the key's next change is read. They are 0 otherwise.
	LastRow    uint64 `json:"l,string,omitempty"`
	LastMicros int64  `json:"u,omitempty"`
	// Guessed says that the Move has deleted a recent row with other values. That is right only if
	// further changes of the key follow.
	Guessed bool `json:"g,omitempty"`
}

const (
	// maxMoves bounds the State, which every snapshot repeats.
	maxMoves = 256
	// moveMs is how long a Move waits. Its row never comes if it is older than the topic. This goes
	// by the records' timestamps: when Canal catches up, it sends hours of the binary log at once.
	moveMs = 10 * 60 * 1000
	// lockMicros is how much too early the binary log may date a statement that waited for a lock.
	// innodb_lock_wait_timeout is 50 s by default.
	lockMicros = 60 * 1_000_000
)

const onePartition = "let Canal write the table to a topic with one partition"

var (
	errTooManyMoves = fmt.Errorf("%w: more than %d updates of primary keys were read before the rows that they change; %s",
		ErrDiffers, maxMoves, onePartition)
	errUnorderedMove = fmt.Errorf("%w: a row's primary key was changed at about the time of another change of the old key, in an unknown order; %s",
		ErrDiffers, onePartition)
	errCircularMoves = fmt.Errorf("%w: a row's primary key was changed and changed back within a second, in an unknown order; %s",
		ErrDiffers, onePartition)
)

// moves tracks the Moves of a Batch.
type moves struct {
	all      []*trackedMove
	dormant  map[uint64][]*trackedMove // by Key: those of earlier batches that the set does not have
	deleters map[uint64][]*trackedMove // by Key: those of earlier batches that have a LastRow
	reuses   reuses
	sentMs   int64 // the timestamp of the last record
	plan     *plan // of the last row, so its schema covers all rows
	buffer   []byte
}

type trackedMove struct {
	Move
	// As of the last Apply:
	deleted bool  // or it would have, but for a Reuse
	twin    int64 // the time of a row with the old values that may precede or follow the Move, or 0
}

func newMoves(s State) moves {
	m := moves{dormant: map[uint64][]*trackedMove{}, deleters: map[uint64][]*trackedMove{}, reuses: newReuses(s.Reuses)}
	for _, move := range s.Moves {
		t := &trackedMove{Move: move}
		m.all, m.dormant[t.Key] = append(m.all, t), append(m.dormant[t.Key], t)
		if m.reuses.addMove(move); t.LastMicros != 0 {
			m.deleters[t.Key] = append(m.deleters[t.Key], t)
		}
	}
	return m
}

// add takes the row as it was before the update, and after it.
func (m *moves) add(set *merge.Set, row, next typed.Value) {
	t := &trackedMove{Move: Move{
		Key: m.hashKey(row), Row: m.hashRow(row), Next: m.hashRow(next), Micros: m.field(row, timestampField),
		Partition: m.field(row, partitionField), Offset: m.field(row, offsetField), SentMs: m.sentMs,
	}}
	m.all = append(m.all, t)
	m.watch(set, row, t)
	if m.reuses.addMove(t.Move); m.reuses.has(t.Row) { // It may take a Reuse from a later Move.
		m.wake(set, row, t.Key)
	}
}

// changed takes a change from the partition of its key.
func (m *moves) changed(set *merge.Set, row typed.Value, op operation) {
	if len(m.dormant)+len(m.deleters) == 0 {
		return
	}
	key := m.hashKey(row)
	for _, t := range m.deleters[key] {
		if op == opInsert {
			m.reuses.add(version{t.LastRow, t.LastMicros}, m.version(row))
		}
		t.LastRow, t.LastMicros = 0, 0
	}
	if delete(m.deleters, key); op != opDelete {
		m.wake(set, row, key)
	}
}

// displaced is [merge.Set.Displaced].
func (m *moves) displaced(old, inserted typed.Value) {
	m.reuses.add(m.version(old), m.version(inserted))
}

func (m *moves) wake(set *merge.Set, row typed.Value, key uint64) {
	for _, t := range m.dormant[key] {
		m.watch(set, row, t)
	}
	delete(m.dormant, key)
}

func (m *moves) watch(set *merge.Set, key typed.Value, t *trackedMove) {
	set.DeleteIf(key, func(row typed.Value) bool {
		t.twin, t.Guessed = 0, false
		if t.deleted, t.Done = m.decide(t.Move, row); !row.Valid {
			return false
		}
		last := m.version(row)
		switch {
		case m.field(row, partitionField) == t.Partition:
			// At the same offset, the statement gave the free key to another row.
			t.deleted, t.Done = m.field(row, offsetField) < t.Offset, true
		case m.reuses.precedes(t.Move, last.micros):
			t.Done = true
			return false
		default:
			t.doubt(last)
		}
		if t.deleted {
			t.LastRow, t.LastMicros = last.row, last.micros
		}
		return t.deleted
	})
}

// doubt notes the signs that decide was wrong about a row.
func (t *trackedMove) doubt(last version) {
	switch {
	case last.row != t.Row: // Its insert may have waited for the move's lock.
		t.Guessed = t.deleted && t.Micros-last.micros <= lockMicros
	case last.micros <= t.Micros:
		t.MetMicros = last.micros
	case t.MetMicros == 0 && last.micros-t.Micros <= lockMicros: // The move may have waited for its lock.
		t.twin = last.micros
	}
}

// decide reports whether a move deletes the last known row of its key, and whether all changes of
// the key before the move have been read.
func (m *moves) decide(move Move, row typed.Value) (deleted, done bool) {
	if !row.Valid {
		return false, false
	}
	switch micros := m.field(row, timestampField); {
	case micros > move.Micros:
		return false, true
	case m.hashRow(row) == move.Row:
		return true, true
	default:
		return micros < move.Micros, false
	}
}

// A version is a row's hash and time.
type version struct {
	row    uint64
	micros int64
}

func (m *moves) version(row typed.Value) version {
	return version{m.hashRow(row), m.field(row, timestampField)}
}

// waiting returns the moves for the next batch.
func (m *moves) waiting() ([]Move, error) {
	if m.circular() {
		return nil, errCircularMoves
	}
	moved := map[version]bool{} // Such a twin is the row itself, which has returned to its key.
	for _, t := range m.all {
		moved[version{t.Next, t.Micros}] = true
	}
	var done, open []Move
	for _, t := range m.all {
		switch expired := t.SentMs < m.sentMs-moveMs; {
		case t.twin != 0 && !moved[version{t.Row, t.twin}], expired && t.Guessed:
			return nil, errUnorderedMove
		case expired:
		case t.Done:
			done = append(done, t.Move)
		default:
			open = append(open, t.Move)
		}
	}
	if len(open) > maxMoves {
		return nil, errTooManyMoves
	}
	list := slices.Concat(done, open) // The first are given up first.
	return slices.Clone(list[max(len(list)-maxMoves, 0):]), nil
}

// circular reports whether the moves deleted a row under all of its keys. That happens if it
// returned to a key unchanged within a second, since decide cannot tell its two visits apart.
func (m *moves) circular() bool {
	lost, sources := map[version]bool{}, map[version][]version{}
	for _, t := range m.all {
		if from, to := (version{t.Row, t.Micros}), (version{t.Next, t.Micros}); t.deleted {
			lost[from], sources[to] = true, append(sources[to], from)
		}
	}
	// A deleted version is not lost if moves lead from it to one that is not deleted.
	var safe []version
	for to, from := range sources {
		if !lost[to] {
			safe = append(safe, from...)
		}
	}
	for ; len(safe) > 0; safe = safe[1:] {
		if lost[safe[0]] {
			delete(lost, safe[0])
			safe = append(safe, sources[safe[0]]...)
		}
	}
	return len(lost) > 0
}

// field returns one of recordFields.
func (m *moves) field(row typed.Value, i int) int64 { return row.Items[m.plan.Column(i)].Int }

func (m *moves) hashKey(row typed.Value) uint64 {
	return m.hash(row, func(i int) bool { return slices.Contains(m.plan.key, m.plan.schema.Fields[i].ID) })
}

func (m *moves) hashRow(row typed.Value) uint64 {
	return m.hash(row, func(i int) bool {
		return i != m.plan.Column(partitionField) && i != m.plan.Column(offsetField) && i != m.plan.Column(timestampField)
	})
}

// hash covers the chosen columns, which are primitive. It stays the same when columns are added or
// widened. Tables store it, so it must never change.
func (m *moves) hash(row typed.Value, chosen func(column int) bool) uint64 {
	b := m.buffer[:0]
	for i, f := range m.plan.schema.Fields {
		if i < len(row.Items) && row.Items[i].Valid && chosen(i) {
			v := row.Items[i]
			b = binary.AppendVarint(binary.AppendVarint(b, int64(f.ID)), v.Int)
			b = append(binary.AppendVarint(b, int64(len(v.Bytes))), v.Bytes...)
		}
	}
	m.buffer = b
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}
