package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/formats"
)

// An Op is a kind of [Command].
type Op string

// The operations, with the fields of a [Command] that each uses besides Scope.
const (
	Register      Op = "register"       // Submission, Normalize
	DeleteVersion Op = "delete-version" // Number, Permanent
	DeleteSubject Op = "delete-subject" // Permanent
	DeleteContext Op = "delete-context"
	SetConfig     Op = "set-config" // Config
	DeleteConfig  Op = "delete-config"
	SetMode       Op = "set-mode"    // Mode, Force
	DeleteMode    Op = "delete-mode" // Recursive
	// Reserve writes what [State.NeedsRepair] misses. It always writes a record.
	// With Force it ends the write stop that another registry's record has caused.
	Reserve Op = "reserve"
	// ReserveID has a context assign no id up to that of the Submission.
	ReserveID Op = "reserve-id"
)

// A Command asks for a change. Brokers forward it as JSON, so its names must not change.
type Command struct {
	Op         Op          `json:"op"`
	Scope      string      `json:"scope,omitempty"` // a normalized subject or context
	Named      string      `json:"named,omitempty"` // the client's name for Scope, which may be an alias
	Submission Submission  `json:"submission,omitzero"`
	Number     int32       `json:"number,omitempty"`
	Config     ConfigPatch `json:"config,omitempty"`
	Mode       Mode        `json:"mode,omitempty"`
	Normalize  bool        `json:"normalize,omitempty"`
	Permanent  bool        `json:"permanent,omitempty"`
	Force      bool        `json:"force,omitempty"`
	Recursive  bool        `json:"recursive,omitempty"`
	Principal  string      `json:"principal,omitempty"` // of the client
	// AllowUnparsable is always set. Without it, a leader of the previous release imports no text
	// that it cannot parse.
	AllowUnparsable bool `json:"allowUnparsable,omitempty"`

	// LeastID is the lowest id that a new schema may get. The leader sets it: see [ClockID].
	LeastID int32 `json:"-"`

	Done  <-chan struct{} `json:"-"` // see [Draft]
	Lease *budget.Lease   `json:"-"` // likewise
}

// A Result is the outcome of a [Command]. It is forwarded likewise.
type Result struct {
	Version *Version `json:"version,omitempty"` // that was registered, now or earlier
	Existed bool     `json:"existed,omitempty"` // Version is not this command's
	Deleted []int32  `json:"deleted,omitempty"` // the numbers of the deleted versions
	Config  Config   `json:"config,omitzero"`   // that was set or deleted
	Mode    Mode     `json:"mode,omitempty"`    // likewise
}

// Decide returns the records that carry out a command, and its result once they are applied. There
// may be none. They must be appended as one batch, to the log that s is the whole of.
func (s *State) Decide(c *Command, cache *formats.Cache) ([]Record, Result, error) {
	if c.Named != "" && s.Resolve(c.Named) != c.Scope {
		return nil, Result{}, Errorf(AliasChanged, "The alias of subject '%s' has just changed. Try again.", c.Named)
	}
	records, result, err := s.decide(c, cache)
	return append(s.supersedeIgnored(records), records...), result, err
}

func (s *State) decide(c *Command, cache *formats.Cache) ([]Record, Result, error) {
	switch c.Op {
	case Register:
		return s.register(c, cache)
	case DeleteVersion:
		return s.deleteVersion(c)
	case DeleteSubject:
		return s.deleteSubject(c)
	case DeleteContext:
		return s.deleteContext(c)
	case SetConfig:
		return s.setConfig(c)
	case DeleteConfig:
		return s.deleteConfig(c)
	case SetMode:
		return s.setMode(c)
	case DeleteMode:
		return s.deleteMode(c)
	case Reserve:
		records := append(s.missingReservations(), Reservation(schema.DefaultContext, s.HighestIDs()[schema.DefaultContext]))
		return slices.Concat(records, s.clearedTombstones(), s.exposed()), Result{}, nil
	case ReserveID:
		return s.reserveID(c)
	}
	return nil, Result{}, Errorf(BadRequest, "The leader of _schemas does not know the operation %q. Upgrade that broker.", c.Op)
}

func (s *State) deleteVersion(c *Command) ([]Record, Result, error) {
	v, err := s.Version(c.Scope, c.Number, LiveOrDeleted)
	if all := s.subjects[c.Scope]; c.Permanent && c.Number == Latest && all != nil {
		v, err = all[len(all)-1], nil
	}
	switch err = cmp.Or(err, s.checkWritable(c.Scope)); {
	case err != nil:
		return nil, Result{}, err
	case v.Deleted && !c.Permanent:
		return nil, Result{}, versionSoftDeleted(v)
	case !v.Deleted && c.Permanent:
		return nil, Result{}, Errorf(VersionNotSoftDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted", v.Subject, v.Number)
	}
	result := Result{Deleted: []int32{v.Number}}
	if err := s.checkUnreferenced([]*Version{v}, c.Permanent); err != nil {
		return nil, Result{}, err
	}
	if c.Permanent {
		return s.purgeFromSubject([]*Version{v}), result, nil
	}
	deleted := *v
	deleted.Deleted = true
	return []Record{versionRecord(&deleted)}, result, nil
}

func (s *State) deleteSubject(c *Command) ([]Record, Result, error) {
	all := s.subjects[c.Scope]
	versions := Live.apply(all)
	switch err := cmp.Or(s.checkExists(c.Scope, LiveOrDeleted), s.checkWritable(c.Scope)); {
	case err != nil:
		return nil, Result{}, err
	case c.Permanent && len(versions) > 0:
		return nil, Result{}, Errorf(SubjectNotSoftDeleted, "Subject '%s' was not deleted first before being permanently deleted", c.Scope)
	case c.Permanent:
		versions = all
	case len(versions) == 0:
		return nil, Result{}, subjectSoftDeleted(c.Scope)
	}
	if err := s.checkUnreferenced(versions, c.Permanent); err != nil {
		return nil, Result{}, err
	}
	var result Result
	for _, v := range versions {
		result.Deleted = append(result.Deleted, v.Number)
	}
	if c.Permanent {
		return s.purgeFromSubject(versions), result, nil
	}
	// It covers the deleted versions too, since compaction removes the record that deleted them.
	value := deleteSubjectValue{c.Scope, all[len(all)-1].Number}
	return []Record{{marshal(key{Type: deleteSubjectKey, Subject: c.Scope}), marshal(value)}}, result, nil
}

// checkUnreferenced fails if a version outside a sorted set references one in it. A softly deleted
// referrer prevents only a permanent deletion: its records must stay readable.
func (s *State) checkUnreferenced(versions []*Version, permanent bool) error {
	f := Live
	if permanent {
		f = LiveOrDeleted
	}
	for _, v := range versions {
		for _, referrer := range s.Referrers(v, f) {
			if _, inSet := slices.BinarySearchFunc(versions, referrer, compareVersions); !inSet {
				return stillReferenced(v)
			}
		}
	}
	return nil
}

// purge returns the records that delete versions permanently, and keep their ids reserved.
func (s *State) purge(versions []*Version) (records []Record) {
	reserved := map[string]bool{}
	for _, v := range slices.Backward(versions) { // a referrer in the same subject goes first
		name := contextOf(v.Subject)
		if c := s.contexts[name]; c.reserved < c.highestID && !reserved[name] {
			records, reserved[name] = append(records, Reservation(name, c.highestID)), true
		}
		records = append(records, s.removal(v)...)
	}
	return append(records, s.obsoleteDeletions(versions)...)
}

// obsoleteDeletions returns the tombstones of the DELETE_SUBJECT records that delete nothing once
// some versions are purged. Compaction would keep those for ever. The tombstones must follow those
// of the versions, since compaction can end at any record.
func (s *State) obsoleteDeletions(purged []*Version) (records []Record) {
	count := map[string]int{}
	for _, v := range purged {
		count[v.Subject]++
		if count[v.Subject] == len(s.subjects[v.Subject]) && s.deletions[v.Subject] && !s.hasHiddenRecord(v.Subject) {
			records = append(records, s.tombstones(key{Type: deleteSubjectKey, Subject: v.Subject})...)
		}
	}
	return records
}

// hasHiddenRecord reports whether the topic has an ignored or cleared version of a subject. Without
// its DELETE_SUBJECT, a replay could take that for a live one.
func (s *State) hasHiddenRecord(subject string) bool {
	for k := range s.ignored {
		if k.subject == subject {
			return true
		}
	}
	for k := range s.cleared {
		if k.subject == subject {
			return true
		}
	}
	return false
}

// purgeFromSubject is purge for versions of one subject. Its settings go with its last version.
func (s *State) purgeFromSubject(versions []*Version) []Record {
	records, subject := s.purge(versions), versions[0].Subject
	if len(versions) < len(s.subjects[subject]) {
		return records
	}
	if _, ok := s.configs[subject]; ok {
		records = append(records, s.tombstones(key{Type: configKey, Subject: subject})...)
	}
	if _, ok := s.modes[subject]; ok {
		records = append(records, s.tombstones(key{Type: modeKey, Subject: subject})...)
	}
	return records
}

func (s *State) deleteContext(c *Command) ([]Record, Result, error) {
	name := contextOf(c.Scope)
	if context := s.contexts[name]; context != nil && len(context.byID) > 0 {
		return nil, Result{}, Errorf(ContextNotEmpty, "The context '%s' is not empty. Delete its subjects permanently first.", name)
	}
	return s.tombstones(keyOfContext(name)), Result{}, nil
}

func (s *State) setConfig(c *Command) ([]Record, Result, error) {
	config, err := s.configs[c.Scope].patched(c.Config)
	if err := cmp.Or(checkScope(c.Scope), err, s.checkWritable(c.Scope)); err != nil {
		return nil, Result{}, err
	}
	record := Record{marshal(key{Type: configKey, Subject: c.Scope}), marshal(configValue{c.Scope, config})}
	if len(record.Value) > MaxRecordBytes {
		return nil, Result{}, Errorf(BodyTooLarge, "The settings exceed %d bytes.", MaxRecordBytes)
	}
	return []Record{record}, Result{Config: config}, nil
}

func (s *State) deleteConfig(c *Command) ([]Record, Result, error) {
	config, err := s.Config(c.Scope)
	if err != nil {
		return nil, Result{}, subjectNotFound(c.Scope)
	}
	if err := s.checkWritable(c.Scope); err != nil {
		return nil, Result{}, err
	}
	return s.tombstones(key{Type: configKey, Subject: c.Scope}), Result{Config: config}, nil
}

func (s *State) setMode(c *Command) (records []Record, _ Result, _ error) {
	mode := Mode(strings.ToUpper(string(c.Mode)))
	if err := checkScope(c.Scope); err != nil {
		return nil, Result{}, err
	}
	if !slices.Contains(modes, mode) {
		return nil, Result{}, Errorf(InvalidMode, "Invalid mode %q. Valid values are %v.", c.Mode, modes)
	}
	if mode == Import && s.ModeInForce(c.Scope) != Import && !c.Force {
		// As in Confluent's registry, the softly deleted versions make room for the imported ones.
		versions := s.versionsInScope(c.Scope)
		if latest(versions) != nil {
			return nil, Result{}, Errorf(NotPermitted, "Cannot import since found existing subjects. Set force=true to import beside them.")
		}
		if err := s.checkUnreferenced(versions, true); err != nil {
			return nil, Result{}, err
		}
		records = s.purge(versions)
	}
	return append(records, Record{marshal(key{Type: modeKey, Subject: c.Scope}), marshal(modeValue{c.Scope, mode})}), Result{Mode: mode}, nil
}

func (s *State) deleteMode(c *Command) ([]Record, Result, error) {
	mode, err := s.Mode(c.Scope)
	if err != nil && !c.Recursive {
		return nil, Result{}, subjectNotFound(c.Scope)
	}
	records := s.tombstones(key{Type: modeKey, Subject: c.Scope})
	for _, scope := range slices.Sorted(maps.Keys(s.modes)) {
		if c.Recursive && scope != c.Scope && inScope(scope, c.Scope) {
			records = append(records, s.tombstones(key{Type: modeKey, Subject: scope})...)
		}
	}
	return records, Result{Mode: mode}, nil
}
