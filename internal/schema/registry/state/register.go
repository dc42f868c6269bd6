package state

import (
	"cmp"
	"math"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/schema"
	"ottla/internal/schema/formats"
)

func (s *State) register(c *Command, cache *formats.Cache) ([]Record, Result, error) {
	submitted, importing := c.Submission, s.ModeInForce(c.Scope) == Import
	if err := cmp.Or(checkSubject(c.Scope), mergeRuleSets(submitted.RuleSet).validate()); err != nil {
		return nil, Result{}, err
	}
	if previous := latest(s.subjects[c.Scope]); previous != nil && !importing && strings.TrimSpace(submitted.Text) == "" &&
		(submitted.Metadata != nil || submitted.RuleSet != nil) { // only the data contract changes
		submitted.Type, submitted.Text, submitted.References = previous.Type, previous.Text, previous.References
	}
	references := Live
	if importing {
		references = LiveOrDeleted
	}
	d, err := s.Draft(c.Scope, submitted.Content, c.Normalize, references, cache)
	if err != nil {
		return nil, Result{}, err
	}
	d.Done, d.Lease = c.Done, c.Lease
	v, err := d.Existing(submitted.ID, submitted.Version)
	acceptedBySource := importing && d.unparsable // and records have its id
	if v != nil || err != nil && !acceptedBySource {
		return nil, Result{Version: v, Existed: v != nil}, err
	}
	switch err = s.checkWritable(c.Scope); {
	case err != nil:
	case importing:
		v, err = s.importedVersion(d, &submitted)
	default:
		v, err = s.newVersion(d, &submitted, c.LeastID)
	}
	if err != nil {
		return nil, Result{}, err
	}
	records, err := s.recordsOfNew(v)
	return records, Result{Version: v}, err
}

// nextNumber returns the number of a subject's next version. Softly deleted ones count.
func (s *State) nextNumber(subject string) (int32, error) {
	versions := s.subjects[subject]
	if len(versions) == 0 {
		return 1, nil
	}
	highest := versions[len(versions)-1].Number
	if highest == math.MaxInt32 {
		return 0, Errorf(NotPermitted, "Subject '%s' has used all version numbers.", subject)
	}
	return highest + 1, nil
}

func (s *State) newVersion(d *Draft, submitted *Submission, leastID int32) (*Version, error) {
	number, err := s.nextNumber(d.subject)
	switch {
	case err != nil:
		return nil, err
	case submitted.ID > 0:
		return nil, Errorf(NotPermitted, "Subject '%s' is not in import mode. Leave out the id, or set the mode IMPORT.", d.subject)
	case submitted.Version > 0 && submitted.Version != number:
		return nil, Errorf(InvalidSchema, "The next version of subject '%s' is %d, not %d.", d.subject, number, submitted.Version)
	}
	reasons, err := d.Check(0)
	if err != nil {
		return nil, err
	}
	if len(reasons) > 0 {
		return nil, Errorf(Incompatible, "Schema being registered is incompatible with an earlier schema for subject %q, at the level %s: %s",
			d.subject, d.config.Level, strings.Join(reasons, "; "))
	}
	v := &Version{Subject: d.subject, Number: number, Content: d.inherited()}
	previous := cmp.Or(latest(d.versions), v)
	if submitted.Version != 0 || v.Metadata.Property(versionProperty) != "" ||
		submitted.Metadata == nil && previous.Metadata.Property(versionProperty) != "" {
		v.Metadata = v.Metadata.withVersion(number)
	}
	v.GUID = v.guid()
	v.ID, err = s.idFor(v, leastID)
	return v, err
}

// idFor returns the id that the content of v has in its context, or else the next one from least
// on.
func (s *State) idFor(v *Version, least int32) (int32, error) {
	name := contextOf(v.Subject)
	for _, id := range s.idsOf(name, v.GUID) {
		if s.holder(name, id).equal(&v.Content) { // a GUID omits the type, and MD5 has collisions
			return id, nil
		}
	}
	highest := s.lastID(name)
	if highest == math.MaxInt32 {
		return 0, Errorf(NotPermitted, "Context '%s' has used all ids. Register in another context.", name)
	}
	return max(highest+1, least), nil
}

// importedVersion keeps the text as it was submitted, so that the GUID stays that of the source.
func (s *State) importedVersion(d *Draft, submitted *Submission) (*Version, error) {
	if submitted.ID <= 0 {
		return nil, Errorf(NotPermitted, "Subject '%s' is in import mode, so a registration needs an id. Set the mode READWRITE to have one assigned.", d.subject)
	}
	v := &Version{Subject: d.subject, Number: submitted.Version, ID: submitted.ID, Content: submitted.sorted(), Adopted: true}
	v.Type = d.content.Type
	for i, r := range v.References {
		if target := latest(s.subjects[Qualify(r.Subject, v.Subject)]); r.Version == Latest && target != nil {
			v.References[i].Version = target.Number
		}
	}
	v.GUID = v.guid()
	if known := s.holder(contextOf(v.Subject), v.ID); known != nil {
		d.resolve(s, known)
		relaid := v.Content
		if known.Type == v.Type && d.printsAlike(known) {
			relaid.Text = known.Text
		}
		if !known.equal(&relaid) {
			return nil, Errorf(NotPermitted, "Overwrite new schema with id %d is not permitted: that is the id of another schema. Import into an empty context.", v.ID)
		}
		v.Content, v.GUID = known.Content, known.GUID
	}
	if v.Number <= 0 {
		var err error
		v.Number, err = s.nextNumber(v.Subject)
		return v, err
	}
	if taken := s.get(v.key()); taken != nil && taken.ID != v.ID {
		return nil, Errorf(NotPermitted, "Version %d of subject '%s' exists, with the id %d. Delete it permanently first.", v.Number, v.Subject, taken.ID)
	}
	return v, nil
}

// recordsOfNew returns the records that add a version.
func (s *State) recordsOfNew(v *Version) (records []Record, err error) {
	record := versionRecord(v)
	if len(record.Value) > MaxRecordBytes {
		return nil, Errorf(SchemaTooLarge, "The schema is too large: it exceeds %s with its metadata and rules.", humanize.ExactBytes(MaxRecordBytes))
	}
	if name := contextOf(v.Subject); name != schema.DefaultContext && (s.contexts[name] == nil || !s.contexts[name].listed) {
		records = append(records, Record{marshal(keyOfContext(name)), marshal(contextValue{tenant, name})})
	}
	records = append(records, record)
	// As in Confluent's registry, a deleted version that is registered again moves to its new
	// number.
	for _, old := range s.subjects[v.Subject] {
		if old.Deleted && old.ID == v.ID && old.Number < v.Number && s.referrers[old.key()] == nil {
			records = append(records, s.removal(old)...)
		}
	}
	return records, nil
}
