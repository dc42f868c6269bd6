package state

import (
	"cmp"
	"iter"
	"maps"

	"ottla/internal/schema"
)

// The estimates of live heap besides that of texts, in bytes. TestUsageFollowsHeap checks them.
const (
	versionBytes = 512 // with its entries in the indexes
	configBytes  = 384
	modeBytes    = 192
	contextBytes = 1024 // with the smallest maps
	objectBytes  = 512  // of metadata or a rule, with a small map
	entryBytes   = 64   // of a map or list
)

// Usage returns the bytes that the versions, configs, modes and contexts of each principal take.
// The principal is "" for records that name none.
func (s *State) Usage() iter.Seq2[string, int64] { return maps.All(s.usage) }

// Growth returns the bytes that the records of a command add to the state, given its result.
// existing says that its subject has versions.
func (s *State) Growth(c *Command, result Result) (bytes int64, existing bool) {
	switch c.Op {
	case Register:
		bytes = result.Version.bytes() + s.contextGrowth(contextOf(c.Scope))
	case ReserveID:
		bytes = s.contextGrowth(contextOf(c.Scope))
	case SetMode:
		bytes = bytesOfMode(c.Scope) - s.modeCharges[c.Scope].bytes
	case SetConfig:
		bytes = result.Config.bytes(c.Scope) - s.configCharges[c.Scope].bytes
	}
	return bytes, s.subjects[c.Scope] != nil || IsContext(c.Scope)
}

// OwnerOf returns the principal to store with a record that writer causes. A version keeps its
// owner when it is written again, as for a soft deletion. A context keeps its owner in the
// records that outlast its versions.
func (s *State) OwnerOf(r Record, writer string) string {
	switch k, _, err := decodeKey(r.Key); {
	case err != nil:
	case k.Type == schemaKey:
		if v := s.get(versionKey{k.Subject, k.Version}); v != nil {
			return v.Owner
		}
	case k.Type == contextKey, k.Type == noopKey && r.Value != nil:
		if c := s.contexts[cmp.Or(k.Context, contextOf(k.Subject))]; c != nil {
			return c.owner
		}
	}
	return writer
}

// contextGrowth returns the bytes that the first record of a context adds, or 0 if it exists.
func (s *State) contextGrowth(name string) int64 {
	if s.contexts[name] != nil || name == schema.DefaultContext {
		return 0
	}
	return contextBytes + int64(len(name))
}

// bytesOfMode is 0 for the default context, so that a full registry can be made read-only.
func bytesOfMode(scope string) int64 {
	if scope == "" {
		return 0
	}
	return modeBytes + int64(len(scope))
}

// A charge is memory that counts for a principal.
type charge struct {
	owner string
	bytes int64
}

func (s *State) charge(owner string, bytes int64) {
	if s.usage[owner] += bytes; s.usage[owner] == 0 {
		delete(s.usage, owner)
	}
}

func (s *State) putConfig(scope string, c Config, owner string) {
	s.removeConfig(scope)
	bytes := c.bytes(scope)
	s.configs[scope], s.configCharges[scope] = c, charge{owner, bytes}
	s.charge(owner, bytes)
}

func (s *State) removeConfig(scope string) {
	old := s.configCharges[scope]
	s.charge(old.owner, -old.bytes)
	delete(s.configs, scope)
	delete(s.configCharges, scope)
}

func (s *State) putMode(scope string, mode Mode, owner string) {
	s.removeMode(scope)
	bytes := bytesOfMode(scope)
	s.modes[scope], s.modeCharges[scope] = mode, charge{owner, bytes}
	s.charge(owner, bytes)
}

func (s *State) removeMode(scope string) {
	old := s.modeCharges[scope]
	s.charge(old.owner, -old.bytes)
	delete(s.modes, scope)
	delete(s.modeCharges, scope)
}

func (v *Version) bytes() int64 { return versionBytes + int64(len(v.Subject)) + v.Size() }

// Size estimates the memory of the content, in bytes.
func (c *Content) Size() int64 {
	n := int64(len(c.Text)) + c.Metadata.bytes() + c.RuleSet.bytes()
	for _, r := range c.References {
		n += listBytes(r.Name, r.Subject)
	}
	return n
}

// bytes does not depend on the level, so that one can be changed at the limit.
func (c Config) bytes(scope string) int64 { return configBytes + int64(len(scope)) + c.Size() }

// Size estimates the memory of the settings that have no fixed length, in bytes.
func (c Config) Size() int64 {
	return int64(len(c.Alias)+len(c.AliasForDeks)+len(c.Group)) +
		c.DefaultMetadata.bytes() + c.OverrideMetadata.bytes() + c.DefaultRuleSet.bytes() + c.OverrideRuleSet.bytes()
}

func (m *Metadata) bytes() int64 {
	if m == nil {
		return 0
	}
	n := objectBytes + mapBytes(m.Properties) + listBytes(m.Sensitive...)
	for path, tags := range m.Tags {
		n += listBytes(path) + listBytes(tags...)
	}
	return n
}

func (set *RuleSet) bytes() (n int64) {
	for _, r := range set.Rules() {
		texts := len(r.Name) + len(r.Doc) + len(r.Type) + len(r.Expr) + len(r.OnSuccess) + len(r.OnFailure)
		n += objectBytes + int64(texts) + listBytes(r.Tags...) + mapBytes(r.Params)
	}
	return n
}

func listBytes(texts ...string) (n int64) {
	for _, text := range texts {
		n += entryBytes + int64(len(text))
	}
	return n
}

func mapBytes(m map[string]string) (n int64) {
	for k, v := range m {
		n += entryBytes + int64(len(k)+len(v))
	}
	return n
}
