// Package merge rewrites the data files of a table. A [Set] collects the last change of each key,
// and [Set.Apply] applies it by copy-on-write. [Compact] merges small files.
//
// Both stream their files, so their memory does not depend on the table's rows. Neither needs
// sorted or disjoint files, or statistics; these only save work. Both leave out the rows that a
// file's position deletes name.
package merge

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

// entryBytes is about the memory of an entry beside its key and row: the struct, its slot in the
// map, and its place in Apply's sorted list.
const entryBytes = 200

// A Set holds the last change of each key. It copies the rows that it is given. Its user bounds it,
// by applying it when [Set.Bytes] reaches a limit. It is for one goroutine.
//
// The schema may evolve while a Set fills, if fields are only appended or widened.
type Set struct {
	// Admit, if set, is called by each Apply for each key that has a tag, with the key's encoding.
	// The stored row stays unless it returns true. A missing or deleted row is null.
	Admit func(key string, tag any, stored, changed typed.Value) bool
	// Rewrite, if set, changes each stored row before the Set is applied to it.
	Rewrite Rewrite

	key     key
	entries map[string]*entry // by encoded key
	bytes   int64
	buffer  []byte
	arena   typed.Arena
}

// A Rewrite changes all stored rows, and so all files.
type Rewrite struct {
	From typed.Type // the schema by which they are read
	// Row returns a row of the table's schema that is valid until the next call, or null to drop
	// it.
	Row func(stored typed.Value) typed.Value
}

type entry struct {
	tag      any
	row      []byte // packed; nil for a delete
	keep     []int  // the columns of row that take their value from the stored row
	replaces bool   // false if the key has only a tag
	found    bool   // whether the running Apply has met the key in a file
}

// NewSet returns an empty Set. keyIDs are the field ids of primitive, top-level columns.
func NewSet(schema typed.Type, keyIDs []int) (*Set, error) {
	if len(keyIDs) == 0 {
		return nil, errors.New("the table has no key")
	}
	k, err := newKey(schema, keyIDs)
	if err != nil {
		return nil, err
	}
	return &Set{key: k, entries: map[string]*entry{}}, nil
}

// Bytes estimates the Set's memory.
func (s *Set) Bytes() int64 { return s.bytes }

// Upsert sets the row of a key. The columns at the positions in keep retain their previous values,
// unless the key has no row.
func (s *Set) Upsert(row typed.Value, keep []int) {
	e := s.entry(row)
	keep = slices.Clone(keep)
	if e.replaces && len(keep) > 0 {
		s.arena.Reset()
		row = inherit(row, datafile.Unpack(e.row, &s.arena), keep, &s.arena)
		keep = slices.DeleteFunc(keep, func(i int) bool { return !slices.Contains(e.keep, i) })
	}
	s.replace(e, s.pack(row), keep)
}

// Delete removes the row that has the key of row. The other columns do not matter.
func (s *Set) Delete(row typed.Value) { s.replace(s.entry(row), nil, nil) }

// Row returns the last change of a key, in a; null for a delete, or if there is none.
func (s *Set) Row(key typed.Value, a *typed.Arena) typed.Value {
	if e := s.lookup(s.key, key); e != nil {
		return datafile.Unpack(e.row, a)
	}
	return typed.Value{}
}

// SetTag attaches a value of the caller to a key, and counts its bytes.
func (s *Set) SetTag(key typed.Value, tag any, bytes int) {
	s.entry(key).tag = tag
	s.bytes += int64(bytes)
}

// Tag returns that of a key, or nil.
func (s *Set) Tag(key typed.Value) any {
	if e := s.lookup(s.key, key); e != nil {
		return e.tag
	}
	return nil
}

// Forget removes all changes of the keys whose tags match. Bytes still counts them.
func (s *Set) Forget(matches func(tag any) bool) {
	maps.DeleteFunc(s.entries, func(_ string, e *entry) bool { return matches(e.tag) })
}

func (s *Set) entry(row typed.Value) *entry {
	s.buffer = s.key.encode(s.buffer[:0], row)
	e := s.entries[string(s.buffer)]
	if e == nil {
		e = &entry{}
		s.entries[string(s.buffer)] = e
		s.bytes += int64(entryBytes + len(s.buffer))
	}
	return e
}

func (s *Set) pack(row typed.Value) []byte {
	s.buffer = datafile.Pack(s.buffer[:0], row)
	return bytes.Clone(s.buffer)
}

func (s *Set) replace(e *entry, row []byte, keep []int) {
	s.bytes += int64(cap(row) - cap(e.row) + 8*(cap(keep)-cap(e.keep)))
	e.row, e.keep, e.replaces = row, keep, true
}

// resolve returns the new row of e's key, given the stored one. Null stands for no row.
func (s *Set) resolve(key string, e *entry, stored typed.Value) typed.Value {
	changed := inherit(datafile.Unpack(e.row, &s.arena), stored, e.keep, &s.arena)
	if !e.replaces || e.tag != nil && s.Admit != nil && !s.Admit(key, e.tag, stored, changed) {
		return stored
	}
	return changed
}

// inherit returns row, with the columns in keep from old.
func inherit(row, old typed.Value, keep []int, a *typed.Arena) typed.Value {
	if len(keep) == 0 || !old.Valid {
		return row
	}
	items := append(a.Values(len(row.Items))[:0], row.Items...)
	for _, i := range keep {
		items[i] = item(old, i)
	}
	return typed.ItemsValue(items)
}
