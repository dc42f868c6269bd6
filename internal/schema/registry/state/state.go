// Package state is the schema registry as a pure state machine: it does no I/O, reads no clock and
// takes no lock. Only [State.Apply] changes a state, with the records of the topic _schemas.
// [State.Decide] turns a command into such records.
//
// Records and behavior are those of Confluent's registry, so that either can take over the other's
// topic. docs/reference/schema-registry.md lists the differences.
//
// What always holds:
//
//   - An id names one schema in its context, and is not assigned again after a permanent deletion:
//     see [State.NeedsRepair], and lost.go for disasters. Only an import can reuse it.
//   - A compacted topic replays to the same state as the whole one, also behind an uncompacted
//     prefix: see removal.go.
//   - A stored text is never printed again, since its GUID depends on it.
//
// Read record.go, then this file, then decide.go and register.go. query.go and draft.go only read.
package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"ottla/internal/schema"
)

// A Version is a schema under a subject. It is immutable.
type Version struct {
	Subject string // qualified, unless it is in the default context
	Number  int32
	ID      int32
	GUID    schema.GUID
	Content
	// Adopted says that the text was imported or taken over, and so may be in another order than
	// its producers send it in: Karapace sorts all keys. Such a version's record has no md5.
	Adopted bool
	Deleted bool   // softly
	TimeMs  int64  // of its record, since 1970
	Owner   string `json:"-"` // the principal that it counts for; see [State.Usage]
}

type versionKey struct {
	subject string
	number  int32
}

func (v *Version) key() versionKey { return versionKey{v.Subject, v.Number} }

// targets returns the set of versions that v references.
func (v *Version) targets() map[versionKey]bool {
	targets := map[versionKey]bool{}
	for _, r := range v.References {
		targets[r.target(v.Subject)] = true
	}
	return targets
}

func compareKeys(a, b versionKey) int {
	return cmp.Or(cmp.Compare(a.subject, b.subject), cmp.Compare(a.number, b.number))
}

func compareVersions(a, b *Version) int { return compareKeys(a.key(), b.key()) }

// A context has its own ids.
type context struct {
	owner     string // of its first record; see [State.Usage]
	listed    bool   // it has a CONTEXT record
	highestID int32  // that any record had
	reserved  int32  // by the context's last reservation record
	byID      map[int32][]versionKey
	byGUID    map[schema.GUID][]int32
}

// A State is what the records of _schemas add up to. Its methods may run concurrently, except
// Apply. Subjects in arguments are normalized: see [Normalize].
type State struct {
	subjects  map[string][]*Version // each sorted by number, and not empty
	versions  int
	contexts  map[string]*context
	referrers map[versionKey][]versionKey
	configs   map[string]Config // by subject or context; "" is the default context
	modes     map[string]Mode
	// spellings has, by its canonical key, each other spelling of a key that the topic has a value
	// for. Compaction compares bytes, so each needs its own tombstone.
	spellings map[string][]string
	ignored   map[versionKey]*ignoredRecord // the keys whose last record is ignored; see ignored.go
	cleared   map[versionKey]bool           // the removed versions that lack a tombstone; see cleared.go
	// deletions has the subjects with a DELETE_SUBJECT record.
	deletions map[string]bool
	// ignoredSoFar counts the records that were ever ignored. freed says that the id of one may
	// have become free in the change that is being applied.
	ignoredSoFar int
	freed        bool

	usage         map[string]int64  // bytes by principal; see usage.go
	configCharges map[string]charge // by the keys of configs
	modeCharges   map[string]charge // by the keys of modes
}

// New returns the state of an empty topic.
func New() *State {
	return &State{
		subjects: map[string][]*Version{}, contexts: map[string]*context{}, referrers: map[versionKey][]versionKey{},
		configs: map[string]Config{}, modes: map[string]Mode{}, spellings: map[string][]string{}, ignored: map[versionKey]*ignoredRecord{},
		cleared: map[versionKey]bool{}, deletions: map[string]bool{}, usage: map[string]int64{}, configCharges: map[string]charge{},
		modeCharges: map[string]charge{},
	}
}

// Successor returns an empty state for a topic that has lost records. It assigns no id that s has
// seen.
func (s *State) Successor() *State {
	next := New()
	for name, c := range s.contexts {
		next.ensureContext(name, c.owner).highestID = c.highestID
	}
	return next
}

// Size returns the numbers of subjects and versions, including those that are softly deleted.
func (s *State) Size() (subjects, versions int) { return len(s.subjects), s.versions }

// ensureContext charges a new context to owner. It is never removed, since it has the highest id.
func (s *State) ensureContext(name, owner string) *context {
	c := s.contexts[name]
	if c == nil {
		s.charge(owner, s.contextGrowth(name))
		c = &context{owner: owner, byID: map[int32][]versionKey{}, byGUID: map[schema.GUID][]int32{}}
		s.contexts[strings.Clone(name)] = c // name may be a part of a long subject
	}
	return c
}

// Apply applies a change. It ignores one that gives a known id another text, as Confluent's
// registry does, and returns an error for it.
func (s *State) Apply(c Change) error {
	s.noteSpelling(c)
	defer s.admitIgnored()
	switch value := c.value.(type) {
	case nil:
		s.applyTombstone(c.key)
	case *Version:
		if c.Compacted { // see removal.go
			s.applyTombstone(c.key)
			s.admitIgnored()
		}
		value.Owner = c.Owner
		return s.applyVersion(value)
	case Config:
		s.putConfig(c.key.Subject, value, c.Owner)
	case modeValue:
		s.putMode(c.key.Subject, value.Mode, c.Owner)
	case deleteSubjectValue:
		s.applyDeleteSubject(c.key.Subject, value.Version)
	case clearSubjectValue:
		s.clear(c.key.Subject)
	case contextValue:
		s.ensureContext(c.key.Context, c.Owner).listed = true
	case reservationValue:
		context := s.ensureContext(contextOf(c.key.Subject), c.Owner)
		context.reserved, context.highestID = value.HighestID, max(context.highestID, value.HighestID)
	}
	return nil
}

// applyDeleteSubject deletes the versions up to a number softly.
func (s *State) applyDeleteSubject(subject string, upTo int32) {
	s.deletions[subject] = true
	deleted := func(v Version) *Version {
		v.Deleted = v.Deleted || v.Number <= upTo
		return &v
	}
	for i, v := range s.subjects[subject] {
		s.subjects[subject][i] = deleted(*v)
	}
	for _, r := range s.ignored {
		if r.Subject == subject {
			r.Version = deleted(*r.Version)
		}
	}
}

func (s *State) noteSpelling(c Change) {
	if c.spelling == "" {
		return
	}
	canonical := string(marshal(c.key))
	removeFrom(s.spellings, canonical, c.spelling)
	if c.value != nil {
		s.spellings[canonical] = append(s.spellings[canonical], c.spelling)
	}
}

func (s *State) applyTombstone(k key) {
	switch k.Type {
	case schemaKey:
		s.remove(versionKey{k.Subject, k.Version})
		delete(s.ignored, versionKey{k.Subject, k.Version})
		delete(s.cleared, versionKey{k.Subject, k.Version})
	case noopKey:
		if version, ok := removedBy(k); ok {
			s.remove(version)
		}
	case configKey:
		s.removeConfig(k.Subject)
	case modeKey:
		s.removeMode(k.Subject)
	case deleteSubjectKey:
		delete(s.deletions, k.Subject)
	case contextKey:
		if c := s.contexts[k.Context]; c != nil {
			c.listed = false
		}
	}
}

func (s *State) applyVersion(v *Version) error {
	if s.isIDTaken(v) {
		s.ignore(v)
		return Errorf(WrongID, "It gives the id %d to version %d of subject %q, but that is the id of another schema.", v.ID, v.Number, v.Subject)
	}
	s.put(v)
	return nil
}

// isIDTaken reports whether a version's id is that of another text.
func (s *State) isIDTaken(v *Version) bool {
	known := s.holder(contextOf(v.Subject), v.ID)
	return known != nil && known.Text != v.Text
}

// put adds a version to the state and its indexes, in place of the one with its key.
func (s *State) put(v *Version) {
	s.remove(v.key())
	delete(s.ignored, v.key())
	delete(s.cleared, v.key())
	i, _ := s.search(v.key())
	s.subjects[v.Subject] = slices.Insert(s.subjects[v.Subject], i, v)
	s.versions++
	s.charge(v.Owner, v.bytes())
	c := s.ensureContext(contextOf(v.Subject), v.Owner)
	c.highestID = max(c.highestID, v.ID)
	c.byID[v.ID] = append(c.byID[v.ID], v.key())
	c.byGUID[v.GUID] = append(c.byGUID[v.GUID], v.ID)
	for target := range v.targets() {
		s.referrers[target] = append(s.referrers[target], v.key())
	}
}

// remove removes a version from the state and its indexes, if it exists.
func (s *State) remove(k versionKey) {
	i, found := s.search(k)
	if !found {
		return
	}
	v := s.subjects[k.subject][i]
	removeFrom(s.subjects, k.subject, v)
	s.versions--
	s.charge(v.Owner, -v.bytes())
	c := s.contexts[contextOf(k.subject)]
	s.expose(v)
	removeFrom(c.byID, v.ID, k)
	removeFrom(c.byGUID, v.GUID, v.ID)
	if len(c.byID) == 0 { // a map keeps the memory of deleted entries
		c.byID, c.byGUID = map[int32][]versionKey{}, map[schema.GUID][]int32{}
	}
	for target := range v.targets() {
		removeFrom(s.referrers, target, k)
	}
}

// removeFrom removes one occurrence of a value from a map's list, and the list once it is empty.
func removeFrom[K, V comparable](m map[K][]V, k K, value V) {
	switch i := slices.Index(m[k], value); {
	case i < 0:
	case len(m[k]) == 1:
		delete(m, k)
	default:
		m[k] = slices.Delete(m[k], i, i+1)
	}
}

func (s *State) search(k versionKey) (int, bool) {
	return slices.BinarySearchFunc(s.subjects[k.subject], k.number, func(v *Version, n int32) int { return cmp.Compare(v.Number, n) })
}

// get returns a version, also a deleted one, or nil.
func (s *State) get(k versionKey) *Version {
	if i, found := s.search(k); found {
		return s.subjects[k.subject][i]
	}
	return nil
}

// holder returns any version with an id, or nil.
func (s *State) holder(context string, id int32) *Version {
	if c := s.contexts[context]; c != nil && len(c.byID[id]) > 0 {
		return s.get(c.byID[id][0])
	}
	return nil
}

// NeedsRepair reports whether compaction could remove the last trace of a context's highest id,
// let an ignored record take effect, or bring back a cleared version. The command [Reserve]
// prevents that, and may have to be repeated. A permanent deletion reserves by itself, so this is
// true only after another registry has written, or after the topic has lost records.
func (s *State) NeedsRepair() bool {
	return len(s.missingReservations())+len(s.shadowed())+len(s.exposed())+len(s.cleared) > 0
}

func (s *State) missingReservations() (records []Record) {
	for _, name := range s.contextNames() {
		if c := s.contexts[name]; c.reserved < c.highestID && c.byID[c.highestID] == nil {
			records = append(records, Reservation(name, c.highestID))
		}
	}
	return records
}

// contextNames returns all contexts that any record has named, sorted. The default one is first.
func (s *State) contextNames() []string { return slices.Sorted(maps.Keys(s.contexts)) }

// HighestIDs returns the highest id that each context has assigned or reserved.
func (s *State) HighestIDs() map[string]int32 {
	ids := map[string]int32{}
	for name, c := range s.contexts {
		ids[name] = c.highestID
	}
	return ids
}
