package state

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/schema"
)

// A Content is all that an id stands for. Its JSON is that of both the API and the topic.
type Content struct {
	Type       schema.Type `json:"schemaType,omitempty"`
	References []Reference `json:"references,omitempty"`
	Metadata   *Metadata   `json:"metadata,omitempty"`
	RuleSet    *RuleSet    `json:"ruleSet,omitempty"`
	Text       string      `json:"schema"`
}

// A Reference names a version that a schema imports under Name.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

func (r Reference) target(parent string) versionKey {
	return versionKey{Qualify(r.Subject, parent), r.Version}
}

// Metadata describes a schema for people and for rules.
type Metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// A RuleSet has the rules of a data contract. Clients run them; the registry only stores them.
type RuleSet struct {
	Migration []Rule `json:"migrationRules,omitempty"`
	Domain    []Rule `json:"domainRules,omitempty"`
	Encoding  []Rule `json:"encodingRules,omitempty"`
	EnableAt  string `json:"enableAt,omitempty"`
}

// A Rule is one rule of a [RuleSet].
type Rule struct {
	Name      string            `json:"name"`
	Doc       string            `json:"doc,omitempty"`
	Kind      string            `json:"kind"`
	Mode      string            `json:"mode"`
	Type      string            `json:"type"`
	Tags      []string          `json:"tags,omitempty"`
	Params    map[string]string `json:"params,omitempty"`
	Expr      string            `json:"expr,omitempty"`
	OnSuccess string            `json:"onSuccess,omitempty"`
	OnFailure string            `json:"onFailure,omitempty"`
	Disabled  bool              `json:"disabled"`
}

// versionProperty is the metadata property that holds a schema's own version number. It makes the
// same text a new schema, so that a subject can return to an earlier text.
const versionProperty = "confluent:version"

// reservedProperty is the metadata property that lists, separated by commas, the names that no
// field may have.
const reservedProperty = "confluent:reserved"

// sorted returns the content with sorted sets, defaults, and nil for each empty collection. Equal
// contents are then deeply equal.
func (c Content) sorted() Content {
	c.References = append([]Reference(nil), c.References...)
	c.Metadata, c.RuleSet = mergeMetadata(c.Metadata), mergeRuleSets(c.RuleSet)
	return c
}

func (c *Content) equal(other *Content) bool {
	return c.Text == other.Text && reflect.DeepEqual(c, other)
}

// guid returns the MD5 digest of the content. Source: Confluent's Schema.updateHash.
func (c *Content) guid() schema.GUID {
	d := digest(c.Text)
	for _, r := range c.References {
		d = binary.BigEndian.AppendUint32(d.add(r.Name, r.Subject), uint32(r.Version))
	}
	if m := c.Metadata; m != nil {
		d = append(d, 1)
		for _, path := range slices.Sorted(maps.Keys(m.Tags)) {
			d = d.add(path).add(m.Tags[path]...)
		}
		d = d.addMap(m.Properties).add(m.Sensitive...)
	}
	if set := c.RuleSet; set != nil {
		d = append(d, 1)
		for _, r := range set.Rules() {
			d = d.add(r.Name, r.Doc, r.Kind, r.Mode, r.Type).add(r.Tags...).addMap(r.Params).add(r.Expr, r.OnSuccess, r.OnFailure)
			if r.Disabled {
				d = append(d, 1)
			}
		}
		d = d.add(set.EnableAt)
	}
	return md5.Sum(d)
}

// A digest is the input of a GUID.
type digest []byte

func (d digest) add(texts ...string) digest {
	for _, text := range texts {
		d = append(d, text...)
	}
	return d
}

func (d digest) addMap(m map[string]string) digest {
	for _, k := range slices.Sorted(maps.Keys(m)) {
		d = d.add(k, m[k])
	}
	return d
}

// Property returns a property, or "". m may be nil.
func (m *Metadata) Property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

// reservedFields returns the names in reservedProperty, sorted. m may be nil.
func (m *Metadata) reservedFields() (names []string) {
	for name := range strings.SplitSeq(m.Property(reservedProperty), ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return sortedSet(names)
}

func (m *Metadata) withVersion(number int32) *Metadata {
	return mergeMetadata(m, &Metadata{Properties: map[string]string{versionProperty: strconv.Itoa(int(number))}})
}

// withoutVersion returns a copy without versionProperty, for comparisons. m may be nil.
func (m *Metadata) withoutVersion() Metadata {
	rest := *mergeMetadata(m, new(Metadata))
	delete(rest.Properties, versionProperty)
	rest.Properties = mergeMaps(nil, rest.Properties)
	return rest
}

// mergeMetadata returns a sorted copy in which later layers override earlier ones, or nil if all
// are nil.
func mergeMetadata(layers ...*Metadata) (merged *Metadata) {
	for _, m := range layers {
		if m == nil {
			continue
		}
		merged = cmp.Or(merged, new(Metadata))
		merged.Tags, merged.Properties = mergeMaps(merged.Tags, m.Tags), mergeMaps(merged.Properties, m.Properties)
		merged.Sensitive = sortedSet(append(merged.Sensitive, m.Sensitive...))
		for path, tags := range m.Tags {
			merged.Tags[path] = append([]string{}, sortedSet(tags)...)
		}
	}
	return merged
}

// mergeRuleSets is mergeMetadata for rule sets. A rule replaces an earlier layer's of its name.
func mergeRuleSets(layers ...*RuleSet) (merged *RuleSet) {
	for _, set := range layers {
		if set == nil {
			continue
		}
		merged = cmp.Or(merged, new(RuleSet))
		*merged = RuleSet{
			mergeRules(merged.Migration, set.Migration), mergeRules(merged.Domain, set.Domain),
			mergeRules(merged.Encoding, set.Encoding), cmp.Or(set.EnableAt, merged.EnableAt),
		}
	}
	return merged
}

func mergeRules(earlier, later []Rule) (merged []Rule) {
	replaced := map[string]bool{}
	for _, r := range later {
		replaced[r.Name] = true
	}
	for _, r := range earlier {
		if !replaced[r.Name] {
			merged = append(merged, r)
		}
	}
	for _, r := range later {
		r.Kind, r.Mode = cmp.Or(r.Kind, "TRANSFORM"), cmp.Or(r.Mode, "WRITEREAD")
		r.Tags, r.Params = sortedSet(r.Tags), mergeMaps(nil, r.Params)
		merged = append(merged, r)
	}
	return merged
}

// mergeMaps copies src into dst, which may be nil and stays so if src is empty.
func mergeMaps[V any](dst, src map[string]V) map[string]V {
	if dst == nil && len(src) > 0 {
		dst = map[string]V{}
	}
	maps.Copy(dst, src)
	return dst
}

func sortedSet(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }

// Rules returns the rules of all kinds. set may be nil.
func (set *RuleSet) Rules() []Rule {
	if set == nil {
		return nil
	}
	return slices.Concat(set.Migration, set.Domain, set.Encoding)
}

var ruleName = regexp.MustCompile(`^[\pL_][\pL\pN_-]*$`)

// validate fails for a sorted rule set that Confluent's registry or clients could not load.
func (set *RuleSet) validate() error {
	if set == nil {
		return nil
	}
	if !slices.Contains([]string{"", "ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"}, set.EnableAt) {
		return Errorf(InvalidRuleSet, "enableAt is %q, and must be ALL, CLIENT, GATEWAY, SERVER or NONE.", set.EnableAt)
	}
	named := map[string]bool{}
	for i, r := range set.Rules() {
		modes := []string{"WRITE", "READ", "WRITEREAD"}
		if i < len(set.Migration) {
			modes = []string{"UPGRADE", "DOWNGRADE", "UPDOWN"}
		}
		switch {
		case len(r.Name) > 64 || !ruleName.MatchString(r.Name):
			return Errorf(InvalidRuleSet, "The rule name %q is invalid: use up to 64 letters, digits, _ and -, and start with a letter or _.", r.Name)
		case named[r.Name]:
			return Errorf(InvalidRuleSet, "Two rules have the name %q.", r.Name)
		case r.Type == "":
			return Errorf(InvalidRuleSet, "The rule %q has no type.", r.Name)
		case r.Kind != "TRANSFORM" && r.Kind != "CONDITION":
			return Errorf(InvalidRuleSet, "The kind of rule %q is %q, and must be TRANSFORM or CONDITION.", r.Name, r.Kind)
		case !slices.Contains(modes, r.Mode):
			return Errorf(InvalidRuleSet, "The mode of rule %q is %q, and must be one of %v.", r.Name, r.Mode, modes)
		}
		named[r.Name] = true
	}
	return nil
}

// IsEncrypted reports whether Confluent's MetadataEncoderService has encrypted the sensitive
// properties. m may be nil.
func (m *Metadata) IsEncrypted() bool { return m.Property("__enc__") != "" }
