package main

import (
	"archive/zip"
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"ottla/tools/gen/kafkaspec"
)

// A message is one of Kafka's JSON files.
type message struct {
	APIKey           int16 `json:"apiKey"`
	Type             string
	Name             string
	ValidVersions    string
	FlexibleVersions string
	Fields           []*field
	CommonStructs    []*field

	valid, flexible kafkaspec.Versions
	root            *structure
	nested          []*structure // in the order in which fields refer to them
}

// A field is one field of a message. Among a message's common structs it is the
// struct of that name.
type field struct {
	Name             string
	Type             string
	Versions         string
	NullableVersions string
	TaggedVersions   string
	Tag              int
	Default          json.RawMessage
	Fields           []*field

	versions kafkaspec.Versions
	of       *structure // of a struct or an array of structs
}

// A structure becomes a Go struct.
type structure struct {
	name     string // Kafka's
	goName   string
	message  *message
	fields   []*field
	versions kafkaspec.Versions // that have it
}

// readMessages returns the named messages in a folder of a jar, ordered by name. Without
// names it returns all.
func readMessages(jar, folder string, names []string) ([]*message, error) {
	z, err := zip.OpenReader(jar)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	var messages []*message
	for _, f := range z.File {
		name, isJSON := strings.CutSuffix(path.Base(f.Name), ".json")
		if path.Dir(f.Name) != folder || !isJSON || len(names) > 0 && !slices.Contains(names, name) {
			continue
		}
		m, err := readMessage(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		messages = append(messages, m)
	}
	if len(messages) == 0 || len(names) > 0 && len(messages) != len(names) {
		return nil, fmt.Errorf("%d messages in %s, looked for %v", len(messages), folder, names)
	}
	slices.SortFunc(messages, func(a, b *message) int { return strings.Compare(a.Name, b.Name) })
	return messages, nil
}

func readMessage(f *zip.File) (*message, error) {
	m := &message{APIKey: -1}
	if err := kafkaspec.Decode(f, m); err != nil {
		return nil, err
	}
	m.Fields = append(m.Fields, ownFields[m.Name]...)
	return m, m.resolve()
}

// ownFields has the tagged fields that ottla adds to Kafka's messages, by the message's name.
// docs/reference/format/protocol-extensions.md describes them.
var ownFields = map[string][]*field{
	"ProducerIdsRecord": {{Name: "OttlaFirstIds", Type: "[]FirstProducerID", TaggedVersions: "0+", Tag: 10100, Fields: []*field{
		{Name: "Key", Type: "int64", Versions: "0+"},
		{Name: "ProducerId", Type: "int64", Versions: "0+"},
	}}},
	"ShareGroupStatePartitionMetadataValue": {{Name: "OttlaSubscriptions", Type: "[]ShareSubscription", TaggedVersions: "0+", Tag: 10021, Fields: []*field{
		{Name: "TopicName", Type: "string", Versions: "0+"},
		{Name: "TopicId", Type: "uuid", Versions: "0+"},
		{Name: "Partitions", Type: "int32", Versions: "0+"},
	}}},
}

func (m *message) resolve() (err error) {
	if m.valid, err = kafkaspec.ParseVersions(m.ValidVersions); err != nil {
		return err
	}
	if m.flexible, err = kafkaspec.ParseVersions(m.FlexibleVersions); err != nil {
		return err
	}
	m.root = &structure{name: m.Name, message: m, fields: m.Fields, versions: m.valid}
	return m.resolveFields(m.root)
}

func (m *message) resolveFields(s *structure) error {
	for _, f := range s.fields {
		if err := f.check(); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
		if f.isPrimitive() {
			continue
		}
		var err error
		if f.of, err = m.structure(f); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return nil
}

// structure returns the struct of f or of its elements.
func (m *message) structure(f *field) (*structure, error) {
	name := f.elem()
	if i := slices.IndexFunc(m.nested, func(s *structure) bool { return s.name == name }); i >= 0 {
		return m.nested[i], nil
	}
	fields := f.Fields
	if i := slices.IndexFunc(m.CommonStructs, func(c *field) bool { return c.Name == name }); i >= 0 && len(fields) == 0 {
		fields = m.CommonStructs[i].Fields
	}
	if len(fields) == 0 {
		return nil, fmt.Errorf("no struct %s", name)
	}
	s := &structure{name: name, message: m, fields: fields, versions: f.versions.Within(m.valid)}
	m.nested = append(m.nested, s)
	return s, m.resolveFields(s)
}

// nameStructs gives every struct a Go name. It is Kafka's, after the message's name if several
// messages have a struct of that name.
func nameStructs(messages []*message) error {
	count := map[string]int{}
	for _, m := range messages {
		count[m.Name]++
		for _, s := range m.nested {
			count[s.name]++
		}
	}
	taken := map[string]bool{}
	for _, m := range messages {
		m.root.goName = m.Name
		for _, s := range m.nested {
			s.goName = s.name
			if count[s.name] > 1 {
				s.goName = shortName(m.Name) + s.name
			}
		}
		for _, s := range append([]*structure{m.root}, m.nested...) {
			if taken[s.goName] {
				return fmt.Errorf("two structs would be called %s", s.goName)
			}
			taken[s.goName] = true
		}
	}
	return nil
}

func shortName(message string) string {
	for _, suffix := range []string{"Record", "Message", "Value"} {
		message = strings.TrimSuffix(message, suffix)
	}
	return message
}

func (s *structure) hasDefaults() bool {
	return slices.ContainsFunc(s.fields, func(f *field) bool { return f.goDefault() != f.zero() })
}

// tagged returns the tagged fields in the order of their encoding.
func (s *structure) tagged() []*field {
	var tagged []*field
	for _, f := range s.fields {
		if f.isTagged() {
			tagged = append(tagged, f)
		}
	}
	slices.SortFunc(tagged, func(a, b *field) int { return cmp.Compare(a.Tag, b.Tag) })
	return tagged
}

// check parses a field's versions. It returns an error if the generated code could
// not express the field.
func (f *field) check() (err error) {
	if f.versions, err = kafkaspec.ParseVersions(cmp.Or(f.Versions, f.TaggedVersions)); err != nil {
		return err
	}
	for _, part := range []string{f.NullableVersions, f.TaggedVersions} {
		if part == "" {
			continue
		}
		if v, err := kafkaspec.ParseVersions(part); err != nil || v != f.versions {
			return fmt.Errorf("null or tagged in versions %s, but there in %v: %w", part, f.versions, err)
		}
	}
	if f.isTagged() && f.isNullable() && !f.nullByDefault() && !f.isStruct() && !f.isArray() {
		return fmt.Errorf("tagged and nullable without being null by default")
	}
	return nil
}

func (f *field) isTagged() bool    { return f.TaggedVersions != "" }
func (f *field) isNullable() bool  { return f.NullableVersions != "" }
func (f *field) isArray() bool     { return strings.HasPrefix(f.Type, "[]") }
func (f *field) elem() string      { return strings.TrimPrefix(f.Type, "[]") }
func (f *field) isPrimitive() bool { return goTypes[f.elem()] != "" }
func (f *field) isStruct() bool    { return !f.isPrimitive() && !f.isArray() }

// nullByDefault reports whether the field's default is null, which the schemas write as the string
// "null". JSON's null means an empty struct or array to Kafka's generator.
func (f *field) nullByDefault() bool { return string(f.Default) == `"null"` }

func (f *field) isEmptyByDefault() bool { return f.isTagged() && f.isNullable() && !f.nullByDefault() }

// defaultText returns the default without quotes.
func (f *field) defaultText() string { return strings.Trim(string(f.Default), `"`) }

// goTypes has the Go types of Kafka's types.
var goTypes = map[string]string{
	"bool": "bool", "int8": "int8", "int16": "int16", "uint16": "uint16", "int32": "int32", "uint32": "uint32",
	"int64": "int64", "float64": "float64", "uuid": "uuid.UUID", "string": "string", "bytes": "[]byte",
}

// initialisms has the parts of names that Go writes in capitals.
var initialisms = map[string]string{"Id": "ID", "Ids": "IDs", "Isr": "ISR", "Elr": "ELR", "Crc": "CRC"}

// goName returns the field's name with Go's capitals.
func (f *field) goName() string {
	name := strings.ToUpper(f.Name[:1]) + f.Name[1:]
	var out strings.Builder
	for len(name) > 0 {
		end := 1
		for end < len(name) && !('A' <= name[end] && name[end] <= 'Z') {
			end++
		}
		out.WriteString(cmp.Or(initialisms[name[:end]], name[:end]))
		name = name[end:]
	}
	return out.String()
}

func (f *field) goType() string {
	t := goTypes[f.elem()]
	if f.of != nil {
		t = f.of.goName
	}
	switch {
	case f.isArray():
		return "[]" + t
	case f.isNullable() && t != "[]byte":
		return "*" + t
	}
	return t
}

// notes returns a comment that says if the field may be nil, and which versions
// have it if not all do.
func (f *field) notes(of kafkaspec.Versions) string {
	var notes []string
	switch {
	case versionCheck(f.versions, of) == "true":
	case f.versions.Max >= of.Max:
		notes = append(notes, fmt.Sprintf("since version %d", f.versions.Min))
	default:
		notes = append(notes, "in version "+f.versions.Within(of).String()+" only")
	}
	if f.isNullable() {
		notes = append(notes, "nil is null")
	}
	if d := f.goDefault(); d != f.zero() {
		notes = append(notes, "default "+d)
	}
	return strings.Join(notes, "; ")
}

// zero returns Go's zero value of the field's type.
func (f *field) zero() string {
	switch t := f.goType(); {
	case t[0] == '*' || t[0] == '[':
		return "nil"
	case t == "bool":
		return "false"
	case t == "string":
		return `""`
	case t == "uuid.UUID":
		return "uuid.Zero"
	case f.of != nil:
		return t + "{}"
	}
	return "0"
}

func (f *field) goDefault() string {
	switch d := f.defaultText(); {
	case f.isEmptyByDefault() && f.isStruct():
		return "new(" + f.of.goName + ")"
	case f.isEmptyByDefault():
		return f.goType() + "{}"
	case d == "" || d == "null":
		return f.zero()
	case f.goType() == "string":
		return strconv.Quote(d)
	default:
		return d
	}
}

// notDefault returns the condition under which a tagged field is sent.
func (f *field) notDefault(name string) string {
	switch t := f.goType(); {
	case f.isEmptyByDefault() && f.isStruct():
		return "true" // an empty one may be sent too
	case f.isEmptyByDefault():
		return fmt.Sprintf("%s == nil || len(%s) > 0", name, name)
	case f.isNullable():
		return name + " != nil"
	case t[0] == '[':
		return "len(" + name + ") > 0"
	case t == "bool" && f.goDefault() == "false":
		return name
	case t == "bool":
		return "!" + name
	}
	return name + " != " + f.goDefault()
}

// encode returns the statement that writes the field.
func (f *field) encode() string {
	name := "m." + f.goName()
	switch {
	case f.isArray() && f.of != nil:
		return fmt.Sprintf("writeStructs(w, %s, %t, v)", name, f.isNullable())
	case f.isArray():
		return fmt.Sprintf("writeArray(w, %s, %t, (*writer).%s)", name, f.isNullable(), f.elem())
	case f.of != nil && f.isNullable():
		return fmt.Sprintf("if w.%s(%s != nil) {\n%s.encode(w, v)\n}", f.present(), name, name)
	case f.of != nil:
		return name + ".encode(w, v)"
	}
	return fmt.Sprintf("w.%s(%s)", f.codec(), name)
}

// decode returns the statement that reads the field.
func (f *field) decode() string {
	name := "m." + f.goName()
	switch {
	case f.isArray() && f.of != nil:
		return fmt.Sprintf("%s = readStructs[%s](r, %t, v)", name, f.of.goName, f.isNullable())
	case f.isArray():
		return fmt.Sprintf("%s = readArray(r, %t, (*reader).%s)", name, f.isNullable(), f.elem())
	case f.of != nil && f.isNullable():
		if f.goDefault() == "nil" {
			return fmt.Sprintf("if r.%s() {\n%s = new(%s)\n%s.decode(r, v)\n}", f.present(), name, f.of.goName, name)
		}
		return fmt.Sprintf("if r.%s() {\n%s.decode(r, v)\n} else {\n%s = nil\n}", f.present(), name, name)
	case f.of != nil:
		return name + ".decode(r, v)"
	}
	return fmt.Sprintf("%s = r.%s()", name, f.codec())
}

// present returns the name of the method that writes or reads whether a nullable struct follows.
func (f *field) present() string {
	if f.isTagged() {
		return "presentTagged"
	}
	return "present"
}

// codec returns the name of the method that writes or reads the field's type.
func (f *field) codec() string {
	if !f.isNullable() {
		return f.Type
	}
	return "nullable" + strings.ToUpper(f.Type[:1]) + f.Type[1:]
}

// versionCheck returns a Go expression that is true if the version v is in the range. of is the
// range of the message's versions.
func versionCheck(v, of kafkaspec.Versions) string {
	switch low, high := v.Min > of.Min, v.Max < of.Max; {
	case v.Empty():
		return "false"
	case low && high && v.Min == v.Max:
		return fmt.Sprintf("v == %d", v.Min)
	case low && high:
		return fmt.Sprintf("v >= %d && v <= %d", v.Min, v.Max)
	case low:
		return fmt.Sprintf("v >= %d", v.Min)
	case high:
		return fmt.Sprintf("v <= %d", v.Max)
	}
	return "true"
}
