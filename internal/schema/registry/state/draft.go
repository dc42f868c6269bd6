package state

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/formats"
)

// A Submission is a schema as a client sends it, to register it, look it up or check it.
type Submission struct {
	Content
	// ID is the id to assign, in the mode [Import]. Otherwise it is not positive.
	ID int32 `json:"id,omitempty"`
	// Version is the version to assign, or 0 for the next. [Latest] is the next, too, unless the
	// latest version has this content.
	Version int32 `json:"version,omitempty"`
}

// A Draft is a submission with a snapshot of its subject. It does not refer to its [State], so the
// slow work of parsing and comparing needs no lock. One goroutine at a time may use it.
type Draft struct {
	// Done, once closed, ends the work on further versions with the code [TimedOut]. It may be nil.
	Done <-chan struct{}
	// Lease is charged for parsing and comparing. Once it has an error, all results are void. It
	// may be nil.
	Lease *budget.Lease

	subject   string
	content   Content // its Text is as submitted, until print has run
	config    Config
	normalize bool
	versions  []*Version // of the subject, including deleted ones
	cache     *formats.Cache
	source    schema.Source
	printed   bool
	parsed    schema.Schema // nil until validate has run
	inUse     int64         // bytes, for parsed and for the schema that was parsed last
	// unparsable says that print has failed for the text itself, and not for its type or a limit.
	unparsable bool
	// sources has those of the versions with references.
	sources map[*Version]resolvedSource
}

// A resolvedSource is a result of [State.Source].
type resolvedSource struct {
	source schema.Source
	err    error
}

// Draft resolves the references of a submission, without parsing it. With normalize, or if the
// subject is configured so, the schema will be normalized. A reference to a deleted version counts
// only with the filter [LiveOrDeleted].
func (s *State) Draft(subject string, c Content, normalize bool, references Filter, cache *formats.Cache) (*Draft, error) {
	if len(c.References) > schema.MaxImports {
		return nil, ErrTooManyReferences
	}
	d := &Draft{subject: subject, content: c.sorted(), config: s.ConfigInForce(subject), versions: slices.Clone(s.subjects[subject]), cache: cache}
	d.normalize = normalize || d.config.Normalize != nil && *d.config.Normalize
	d.content.Type = cmp.Or(d.content.Type, schema.Avro)
	for i, r := range d.content.References {
		target, err := s.Version(Qualify(r.Subject, subject), r.Version, references)
		if err != nil || r.Name == "" {
			return nil, missingReference(r, subject)
		}
		d.content.References[i].Version = target.Number
	}
	if d.normalize {
		slices.SortFunc(d.content.References, func(a, b Reference) int {
			return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
		})
		d.content.References = slices.Compact(d.content.References)
	}
	d.sources = map[*Version]resolvedSource{}
	for i, v := range d.versions {
		previous := d.versions[max(i-1, 0)]
		if shared, ok := d.sources[previous]; ok && shared.err == nil && slices.Equal(v.References, previous.References) {
			shared.source.Type, shared.source.Text = v.Type, v.Text // many versions need only one list of imports
			d.sources[v] = shared
		} else {
			d.resolve(s, v)
		}
	}
	var err error
	d.source, err = s.Source(&Version{Subject: subject, Content: d.content})
	return d, err
}

// resolve makes v known to sourceOf.
func (d *Draft) resolve(s *State, v *Version) {
	if len(v.References) > 0 {
		source, err := s.Source(v)
		d.sources[v] = resolvedSource{source, err}
	}
}

// print replaces the submitted text with the one to store.
func (d *Draft) print() error {
	if d.printed {
		return nil
	}
	if strings.TrimSpace(d.content.Text) == "" {
		return errEmptySchema
	}
	if err := d.checkCost(d.source); err != nil && !d.mayBeStored() {
		return err
	}
	text, err := d.cache.Print(d.source, d.normalize, d.Lease)
	if err != nil {
		known := slices.Contains([]schema.Type{schema.Avro, schema.Protobuf, schema.JSON}, d.content.Type)
		d.unparsable = known && !errors.Is(err, schema.ErrTooLarge) && !errors.Is(err, budget.ErrBusy)
		return ParseError(d.content.Type, err)
	}
	d.printed, d.content.Text = true, text
	return nil
}

// checkCost fails if parsing a source takes more memory than a new schema may.
func (d *Draft) checkCost(source schema.Source) error {
	if cost, most := formats.Cost(source), d.Lease.Ceiling(); cost > most {
		return Errorf(SchemaTooLarge, "The schema is too large for this broker: parsing it takes about %s, and may take %s. "+
			"Make it smaller, or raise ottla.memory.parsing.bytes.", humanize.Bytes(cost), humanize.Bytes(most))
	}
	return nil
}

// mayBeStored reports whether the draft could be a version in another layout, by their sizes. Its
// producers must find that version, even if a broker with more memory has accepted it.
func (d *Draft) mayBeStored() bool {
	cost := formats.Cost(d.source)
	return slices.ContainsFunc(d.versions, func(v *Version) bool {
		source, err := d.sourceOf(v)
		return err == nil && cost <= 2*formats.Cost(source)
	})
}

// parse is [formats.Parse] within the lease, which also has to cover d.parsed.
func (d *Draft) parse(source schema.Source) (schema.Schema, error) {
	if d.inUse = formats.Cost(source); d.parsed != nil {
		d.inUse += formats.Cost(d.source)
	}
	if err := d.Lease.Reserve(d.inUse); err != nil {
		return nil, err
	}
	return formats.Parse(source)
}

// validate fails unless the schema is valid as a new one, and its printed text can be parsed.
func (d *Draft) validate() error {
	if err := d.print(); err != nil {
		return err
	}
	submitted, printed := d.source, d.source
	submitted.Stored = d.config.ValidateNewSchemas != nil && !*d.config.ValidateNewSchemas
	printed.Text = d.content.Text
	if err := cmp.Or(d.checkCost(submitted), d.checkCost(printed)); err != nil {
		return err
	}
	_, err := d.cache.Print(printed, false, d.Lease) // first, so that only one is parsed at a time
	if err != nil {
		return ParseError(d.content.Type, err)
	}
	if d.parsed, err = d.parse(submitted); err != nil { // print has parsed it leniently
		return ParseError(d.content.Type, fmt.Errorf("%w. To accept it as older registries do, set validateNewSchemas to false in the subject's config", err))
	}
	return nil
}

// ParseError returns the *[Error] for an error of [formats.Parse].
func ParseError(t schema.Type, err error) error {
	code := InvalidSchema
	if errors.Is(err, schema.ErrTooLarge) {
		code = SchemaTooLarge
	}
	return Errorf(code, "Invalid schema of type %s: %v", t, err)
}

func (d *Draft) sourceOf(v *Version) (schema.Source, error) {
	if resolved, ok := d.sources[v]; ok {
		return resolved.source, resolved.err
	}
	return schema.Source{Type: v.Type, Text: v.Text, Stored: true}, nil
}

// parseVersion does not use the cache: parsed schemas are large, and few requests need them.
func (d *Draft) parseVersion(v *Version) (schema.Schema, error) {
	source, err := d.sourceOf(v)
	if err != nil {
		return nil, err
	}
	return d.parse(source)
}

// inherited returns the content as it would be stored. Without metadata or rules of its own it has
// those of the latest version. The subject's defaults and overrides apply to both.
func (d *Draft) inherited() Content {
	c := d.content
	if previous := latest(d.versions); previous != nil {
		if c.Metadata == nil && previous.Metadata != nil {
			c.Metadata = new(previous.Metadata.withoutVersion())
		}
		c.RuleSet = cmp.Or(c.RuleSet, previous.RuleSet)
	}
	c.Metadata = mergeMetadata(d.config.DefaultMetadata, c.Metadata, d.config.OverrideMetadata)
	c.RuleSet = mergeRuleSets(d.config.DefaultRuleSet, c.RuleSet, d.config.OverrideRuleSet)
	return c
}

// Lookup returns the subject's newest version that has the draft's content, or nil.
func (d *Draft) Lookup(f Filter) (*Version, error) {
	if strings.TrimSpace(d.content.Text) == "" { // not found rather than invalid, as in Confluent's registry
		return nil, nil
	}
	return d.find(f.apply(d.versions), true)
}

// Existing returns the version that a registration of the draft returns without writing, or nil.
// id and number are those of the [Submission].
func (d *Draft) Existing(id, number int32) (*Version, error) {
	candidates := slices.DeleteFunc(Live.apply(d.versions), func(v *Version) bool {
		return id > 0 && v.ID != id || number > 0 && (v.Number != number || id <= 0)
	})
	if number == Latest && len(candidates) > 0 {
		candidates = candidates[len(candidates)-1:]
	}
	c := d.config
	hasDefaults := c.DefaultMetadata != nil || c.OverrideMetadata != nil || c.DefaultRuleSet != nil || c.OverrideRuleSet != nil
	return d.find(candidates, !hasDefaults || id > 0)
}

// find returns the newest candidate that has the inherited content or, if asSubmitted, that of the
// submission. The cheap comparisons come first, since clients send the same text at each start.
func (d *Draft) find(candidates []*Version, asSubmitted bool) (*Version, error) {
	newest := func(sameSchema func(*Version) bool) *Version {
		contents := []Content{d.content, d.inherited()}
		if !asSubmitted {
			contents = contents[1:]
		}
		for _, c := range contents {
			for _, v := range slices.Backward(candidates) {
				if v.Type == c.Type && sameSchema(v) && sameContract(&c, v) {
					return v
				}
			}
		}
		return nil
	}
	sameText := func(v *Version) bool {
		return v.Text == d.content.Text && slices.Equal(v.References, d.content.References)
	}
	verbatim := newest(sameText)
	if verbatim != nil && !d.normalize {
		return verbatim, nil
	}
	if err := d.print(); err != nil {
		if verbatim != nil && d.unparsable { // it has no normal form
			return verbatim, nil
		}
		return nil, err
	}
	if v := newest(sameText); v != nil {
		return v, nil
	}
	if v := newest(func(v *Version) bool { return d.expired() == nil && d.printsAlike(v) }); v != nil {
		return v, nil
	}
	return nil, d.expired()
}

// expired returns an error once Done is closed, or the lease has failed.
func (d *Draft) expired() error {
	select {
	case <-d.Done:
		return Errorf(TimedOut, "The comparison with the versions of subject '%s' has timed out. Delete versions that are not needed.", d.subject)
	default:
		return d.Lease.Err()
	}
}

// printsAlike reports whether a version has the draft's schema in another layout, as after an
// import. An Avro client may also send a schema with its references written out.
func (d *Draft) printsAlike(v *Version) bool {
	if slices.Equal(v.References, d.content.References) {
		source, missing := d.sourceOf(v)
		anyOrder := v.Adopted || v.Type == schema.Avro // Confluent compares parsed Avro schemas since 8.0
		text, invalid := d.cache.Print(source, anyOrder, d.Lease)
		want := d.content.Text
		if anyOrder {
			want, _ = d.cache.Print(d.source, true, d.Lease) // print has parsed it
		}
		return missing == nil && invalid == nil && text == want
	}
	if v.Type != schema.Avro || len(d.content.References) > 0 {
		return false
	}
	text, err := d.cache.Print(d.source, false, d.Lease)
	stored, _ := d.parseVersion(v) // nil after an error
	resolver, ok := stored.(schema.Resolver)
	return ok && err == nil && resolver.Resolved() == text
}

// sameContract reports whether a version has the metadata and rules of c. The property with the
// version number counts only if c has it.
func sameContract(c *Content, v *Version) bool {
	if number := c.Metadata.Property(versionProperty); number != "" && number != "0" && number != strconv.Itoa(int(v.Number)) {
		return false
	}
	return reflect.DeepEqual(c.Metadata.withoutVersion(), v.Metadata.withoutVersion()) &&
		reflect.DeepEqual(cmp.Or(c.RuleSet, new(RuleSet)), cmp.Or(v.RuleSet, new(RuleSet)))
}

// maxReasons is how many reasons a compatibility check returns at most.
const maxReasons = 100

// Check returns the reasons why the draft is not compatible with the subject, at the subject's
// level. If number is not 0, it compares with that version only, which may be [Latest].
func (d *Draft) Check(number int32) ([]string, error) {
	earlier := Live.apply(d.versions)
	if number > 0 {
		if earlier = slices.DeleteFunc(earlier, func(v *Version) bool { return v.Number != number }); len(earlier) == 0 {
			return nil, versionNotFound(number)
		}
	} else if number == Latest && len(earlier) > 0 {
		earlier = earlier[len(earlier)-1:]
	}
	if err := d.validate(); err != nil {
		return nil, err
	}
	reasons := d.checkReserved(latest(earlier))
	reasons = append(reasons, d.checkLevel(earlier)...)
	return reasons[:min(len(reasons), maxReasons)], d.expired()
}

// checkReserved applies the setting validateFields: a schema has no field that its metadata
// reserves, and keeps the reservations of the previous version, which may be nil. Clients' tests
// match the words around "reserved field".
func (d *Draft) checkReserved(previous *Version) (reasons []string) {
	if d.config.ValidateFields == nil || !*d.config.ValidateFields {
		return nil
	}
	reserved := d.inherited().Metadata.reservedFields()
	for _, name := range reserved {
		if d.parsed.HasField(name) {
			reasons = append(reasons, fmt.Sprintf("the new schema conflicts with the reserved field %s, which its property %s lists", name, reservedProperty))
		}
	}
	if previous == nil {
		return reasons
	}
	for _, name := range previous.Metadata.reservedFields() {
		if _, kept := slices.BinarySearch(reserved, name); !kept {
			reasons = append(reasons, fmt.Sprintf("the property %s has the reserved field %s removed, which version %d lists", reservedProperty, name, previous.Number))
		}
	}
	return reasons
}

// checkLevel compares the draft with earlier versions, newest first, until one is incompatible.
func (d *Draft) checkLevel(earlier []*Version) (reasons []string) {
	if group := d.config.Group; group != "" {
		own := d.inherited().Metadata.Property(group)
		earlier = slices.DeleteFunc(earlier, func(v *Version) bool { return v.Metadata.Property(group) != own })
	}
	backward, forward, transitive := d.config.Level.directions()
	if !backward && !forward {
		return nil
	}
	for _, v := range slices.Backward(earlier) {
		if reasons = d.compare(v, backward, forward); reasons != nil || !transitive || d.expired() != nil {
			break
		}
	}
	return reasons
}

func (d *Draft) compare(v *Version, backward, forward bool) (reasons []string) {
	const newName = "the new schema"
	oldName := fmt.Sprintf("version %d", v.Number)
	if v.Type != d.content.Type {
		return []string{fmt.Sprintf("the new schema is of type %s, and %s of type %s (SCHEMA_TYPE_CHANGED)", d.content.Type, oldName, v.Type)}
	}
	old, err := d.parseVersion(v)
	if err != nil {
		return []string{fmt.Sprintf("the stored text of %s cannot be parsed, so delete it or set the level NONE: %v", oldName, err)}
	}
	var found []schema.Incompatibility
	lenient := d.config.Policy == "LENIENT"
	reserve := func(bytes int64) error { return d.Lease.Reserve(d.inUse + bytes) }
	if backward {
		found = d.parsed.Reads(old, schema.Comparison{Reader: newName, Writer: oldName, Lenient: lenient, Reserve: reserve})
	}
	if forward {
		found = append(found, old.Reads(d.parsed, schema.Comparison{Reader: oldName, Writer: newName, Lenient: lenient, Reserve: reserve})...)
	}
	for _, i := range found {
		reasons = append(reasons, i.String())
	}
	if slices.ContainsFunc(found, func(i schema.Incompatibility) bool { return i.Kind == schema.UnitChanged }) {
		reasons = append(reasons, fmt.Sprintf("a reader with the other unit would get wrong values: add a new field instead, "+
			"or if all readers decode each record by its own schema, run `%s`, register the schema, and set the level back",
			quote.Command("ottla schema config", "--compatibility NONE", d.subject)))
	}
	return reasons
}
