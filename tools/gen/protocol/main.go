// Command gen writes schema_table.go, gate_table.go, error_table.go and own_table.go of package
// protocol. It takes fields, types and versions from the JSON message schemas in Apache Kafka's
// kafka-clients jar, the Go structs from kmsg, and ottla's own APIs from own.go. Run it by go
// generate in internal/protocol after a change of any of these.
package main

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"go/format"
	"log"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
	"ottla/tools/gen/kafkaspec"
)

func main() {
	log.SetFlags(0)
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	if err := writeOwnMessages(); err != nil {
		return err
	}
	jars, err := testenv.KafkaJars(context.Background())
	if err != nil {
		return err
	}
	found, err := filepath.Glob(filepath.Join(jars, "kafka-clients-*.jar"))
	if err != nil || len(found) != 1 {
		return fmt.Errorf("%d kafka-clients jars in %s, %v", len(found), jars, err)
	}
	jar := found[0]
	messages, err := readMessages(jar)
	if err != nil {
		return err
	}
	source := path.Base(filepath.ToSlash(jar))
	if err := writeSchemas(messages, source); err != nil {
		return err
	}
	if err := writeGate(messages, source); err != nil {
		return err
	}
	return writeErrorResponses()
}

// A message is one of Kafka's JSON files.
type message struct {
	APIKey           *int16 `json:"apiKey"`
	Type             string
	Name             string
	ValidVersions    string
	FlexibleVersions string
	Fields           []field
	CommonStructs    []field
}

type field struct {
	Name             string
	Type             string
	Versions         string
	NullableVersions string
	TaggedVersions   string
	Tag              *int16
	Fields           []field
}

// readMessages returns the messages of all APIs that still exist, ordered by key, requests first.
func readMessages(jar string) ([]message, error) {
	z, err := zip.OpenReader(jar)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	var messages []message
	for _, f := range z.File {
		if path.Dir(f.Name) != "common/message" || path.Ext(f.Name) != ".json" {
			continue
		}
		m, err := readMessage(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		if m.APIKey != nil && m.ValidVersions != "none" {
			messages = append(messages, m)
		}
	}
	slices.SortFunc(messages, func(a, b message) int {
		return cmp.Or(cmp.Compare(*a.APIKey, *b.APIKey), cmp.Compare(a.Type, b.Type))
	})
	return messages, nil
}

func readMessage(f *zip.File) (m message, err error) {
	if err := kafkaspec.Decode(f, &m); err != nil {
		return m, err
	}
	for i := range m.Fields {
		m.Fields[i].restoreLegacyFields()
		m.Fields[i].resolve(m.CommonStructs)
	}
	return m, nil
}

// legacyFields are the fields that Kafka 4 has removed with the versions that had them, by the type
// of their array. Source: the schemas of Kafka 3.9.1.
var legacyFields = map[string]struct {
	index int
	field field
}{
	"[]ListOffsetsPartition":         {3, field{Name: "MaxNumOffsets", Type: "int32", Versions: "0"}},
	"[]OffsetCommitRequestPartition": {3, field{Name: "CommitTimestamp", Type: "int64", Versions: "1"}},
}

func (f *field) restoreLegacyFields() {
	if legacy, ok := legacyFields[f.Type]; ok {
		f.Fields = slices.Insert(f.Fields, legacy.index, legacy.field)
	}
	for i := range f.Fields {
		f.Fields[i].restoreLegacyFields()
	}
}

// resolve copies the fields of a common struct to the fields of its type.
func (f *field) resolve(common []field) {
	name := strings.TrimPrefix(f.Type, "[]")
	if len(f.Fields) == 0 {
		if i := slices.IndexFunc(common, func(c field) bool { return c.Name == name }); i >= 0 {
			f.Fields = slices.Clone(common[i].Fields)
		}
	}
	for i := range f.Fields {
		f.Fields[i].resolve(common)
	}
}

// holdsTags reports whether a struct below f has a tagged field.
func (f *field) holdsTags() bool {
	return slices.ContainsFunc(f.Fields, func(g field) bool { return g.Tag != nil || g.holdsTags() })
}

func (f *field) array() bool { return strings.HasPrefix(f.Type, "[]") }

// fixedSizes has the types of a fixed size, with that size in bytes.
var fixedSizes = map[string]int{
	"bool": 1, "int8": 1, "int16": 2, "uint16": 2, "int32": 4, "uint32": 4, "int64": 8, "float64": 8, "uuid": 16,
}

// kind returns the name of a type's kind in package protocol, and its size on the
// wire if that is fixed.
func (f *field) kind(typ string) (string, int) {
	if size, ok := fixedSizes[typ]; ok {
		return "fixedKind", size
	}
	switch typ {
	case "string":
		return "stringKind", 0
	case "bytes", "records":
		return "bytesKind", 0
	}
	return "structKind", 0
}

// literal returns a range as an expression of package protocol.
func literal(v kafkaspec.Versions) string {
	if v.Empty() {
		return "none"
	}
	return fmt.Sprintf("versions{%d, %d}", v.Min, v.Max)
}

// writeSchemas writes the shapes of all requests.
func writeSchemas(messages []message, source string) error {
	var w bytes.Buffer
	fmt.Fprintf(&w, "// Code generated by gen from %s and kmsg. DO NOT EDIT.\n\npackage protocol\n\n", source)
	last := int16(0)
	for _, m := range messages {
		last = max(last, *m.APIKey)
	}
	fmt.Fprintf(&w, "// requestSchemas holds the shape of every request, by API key.\nvar requestSchemas = [%d]*schema{\n", last+1)
	for _, m := range messages {
		if m.Type != "request" {
			continue
		}
		flexible, err := kafkaspec.ParseVersions(m.FlexibleVersions)
		if err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
		fmt.Fprintf(&w, "%d: {flexible: %s, fields: []field{ // %s\n", *m.APIKey, literal(flexible), m.Name)
		t := reflect.TypeOf(kmsg.RequestForKey(*m.APIKey)).Elem()
		if err := writeFields(&w, m.Fields, t); err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
		w.WriteString("}},\n")
	}
	w.WriteString("}\n")
	return writeGo("schema_table.go", w.Bytes())
}

func writeFields(w *bytes.Buffer, fields []field, t reflect.Type) error {
	for i := range fields {
		f := &fields[i]
		g, err := goField(t, f)
		if err == nil {
			err = writeField(w, f, g)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return nil
}

// writeField writes one field. g is its type in kmsg, or nil if kmsg does not have the field and so
// allocates nothing for it.
func writeField(w *bytes.Buffer, f *field, g reflect.Type) error {
	in, err1 := kafkaspec.ParseVersions(f.Versions)
	nullable, err2 := kafkaspec.ParseVersions(f.NullableVersions)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	kind, size := f.kind(strings.TrimPrefix(f.Type, "[]"))
	fmt.Fprintf(w, "{name: %q, ", f.Name)
	switch {
	case f.array():
		fmt.Fprintf(w, "kind: arrayKind, elem: %s, ", kind)
	default:
		fmt.Fprintf(w, "kind: %s, ", kind)
	}
	if size > 0 {
		fmt.Fprintf(w, "wire: %d, ", size)
	}
	if g != nil && (g.Kind() == reflect.Slice || g.Kind() == reflect.Pointer) {
		g = g.Elem()
		if f.array() || kind == "structKind" {
			fmt.Fprintf(w, "memory: %d, ", g.Size())
		}
	}
	tag := int16(-1)
	if f.Tag != nil {
		tag = *f.Tag
	}
	fmt.Fprintf(w, "in: %s, nullable: %s, tag: %d", literal(in), literal(nullable), tag)
	if len(f.Fields) > 0 {
		w.WriteString(", fields: []field{\n")
		if err := writeFields(w, f.Fields, g); err != nil {
			return err
		}
		w.WriteString("}")
	}
	w.WriteString("},\n")
	return nil
}

// kmsgNames has the fields that kmsg names differently, by kmsg's struct and Kafka's name. Those
// that fold makes equal need no entry.
var kmsgNames = map[string]string{
	"AddPartitionsToTxnRequest.V3AndBelowTopics":              "Topics",
	"AlterPartitionRequestTopicPartition.NewIsrWithEpochs":    "NewEpochISR",
	"ConsumerGroupDescribeRequest.GroupIds":                   "Groups",
	"ConsumerGroupHeartbeatRequest.TopicPartitions":           "Topics",
	"CreatePartitionsRequestTopic.Assignments":                "Assignment",
	"CreatePartitionsRequestTopicAssignment.BrokerIds":        "Replicas",
	"CreateTopicsRequestTopic.Assignments":                    "ReplicaAssignment",
	"CreateTopicsRequestTopicReplicaAssignment.BrokerIds":     "Replicas",
	"CreateTopicsResponseTopic.TopicConfigErrorCode":          "ConfigErrorCode",
	"DeleteGroupsRequest.GroupsNames":                         "Groups",
	"DescribeConfigsRequestResource.ConfigurationKeys":        "ConfigNames",
	"DescribeProducersRequestTopic.PartitionIndexes":          "Partitions",
	"ElectLeadersRequest.TopicPartitions":                     "Topics",
	"FetchRequest.ForgottenTopicsData":                        "ForgottenTopics",
	"FetchResponse.NodeEndpoints":                             "Brokers",
	"FetchResponse.Responses":                                 "Topics",
	"ListPartitionReassignmentsRequestTopic.PartitionIndexes": "Partitions",
	"OffsetFetchRequestGroupTopic.PartitionIndexes":           "Partitions",
	"OffsetFetchRequestTopic.PartitionIndexes":                "Partitions",
	"ProduceRequest.TopicData":                                "Topics",
	"ProduceRequestTopic.PartitionData":                       "Partitions",
	"ProduceResponse.NodeEndpoints":                           "Brokers",
	"ProduceResponse.Responses":                               "Topics",
	"ProduceResponseTopic.PartitionResponses":                 "Partitions",
	"StreamsGroupDescribeRequest.GroupIds":                    "Groups",
	"SyncGroupRequest.Assignments":                            "GroupAssignment",
	"TopicInfo.TopicConfigs":                                  "Configs",
	"WriteTxnMarkersRequestMarkerTopic.PartitionIndexes":      "Partitions",
}

// fold makes Kafka's and kmsg's spellings of a name equal.
func fold(name string) string {
	name = strings.ToLower(name)
	name = strings.ReplaceAll(name, "millis", "ms")
	return strings.ReplaceAll(name, "_", "")
}

// goField returns the type of the field in t that corresponds to f, or nil if kmsg does not have
// it. For an array or a struct that is an error, because its cost would be unknown.
func goField(t reflect.Type, f *field) (reflect.Type, error) {
	if t == nil {
		return nil, nil
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if g, ok := goFieldNamed(t, f.Name); ok {
		return g.Type, nil
	}
	if f.array() || len(f.Fields) > 0 {
		return nil, fmt.Errorf("kmsg's %s has no field for it: name it in kmsgNames", t.Name())
	}
	return nil, nil
}

func goFieldNamed(t reflect.Type, name string) (reflect.StructField, bool) {
	if other, ok := kmsgNames[t.Name()+"."+name]; ok {
		return t.FieldByName(other)
	}
	return t.FieldByNameFunc(func(s string) bool { return fold(s) == fold(name) })
}

// writeGate writes the function Gate. It is needed because kmsg encodes tagged fields even at
// versions that lack them.
func writeGate(messages []message, source string) error {
	var w bytes.Buffer
	fmt.Fprintf(&w, "// Code generated by gen from %s and kmsg. DO NOT EDIT.\n\npackage protocol\n\n", source)
	w.WriteString("import \"github.com/twmb/franz-go/pkg/kmsg\"\n\n")
	w.WriteString(`// Gate resets the tagged fields that a message lacks at its version. kmsg would send them, and
// Apache would then close the connection ("Tag 1 is not valid for version 17").
func Gate(message any) {
	switch m := message.(type) {
`)
	for _, m := range messages {
		flexible, err := kafkaspec.ParseVersions(m.FlexibleVersions)
		if err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
		if flexible.Empty() {
			continue
		}
		t := kmsgType(m)
		gates, last, err := gatesOf(m.Fields, t, flexible, "m", 0)
		if err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
		if gates == "" {
			continue
		}
		fmt.Fprintf(&w, "case *kmsg.%s:\nif m.Version >= %d {\nreturn\n}\n%s", t.Name(), last, gates)
	}
	w.WriteString("}\n}\n")
	return writeGo("gate_table.go", w.Bytes())
}

func kmsgType(m message) reflect.Type {
	if m.Type == "request" {
		return reflect.TypeOf(kmsg.RequestForKey(*m.APIKey)).Elem()
	}
	return reflect.TypeOf(kmsg.ResponseForKey(*m.APIKey)).Elem()
}

// gatesOf returns the statements that reset the tagged fields of expr, a struct of type t. It also
// returns the version from which on nothing needs to be reset.
func gatesOf(fields []field, t reflect.Type, flexible kafkaspec.Versions, expr string, depth int) (code string, last int, err error) {
	var b strings.Builder
	for i := range fields {
		f := &fields[i]
		g, ok := goFieldNamed(t, f.Name)
		tagged, err := kafkaspec.ParseVersions(f.TaggedVersions)
		if err != nil {
			return "", 0, fmt.Errorf("%s: %w", f.Name, err)
		}
		if f.Tag != nil {
			if !ok {
				return "", 0, fmt.Errorf("%s: kmsg's %s has no field for it: name it in kmsgNames", f.Name, t.Name())
			}
			if tagged.Min > flexible.Min {
				fmt.Fprintf(&b, "if m.Version < %d {\n%s.%s = kmsg.New%s().%s\n}\n", tagged.Min, expr, g.Name, t.Name(), g.Name)
				last = max(last, tagged.Min)
			}
			continue
		}
		if !ok && f.holdsTags() {
			return "", 0, fmt.Errorf("%s: kmsg's %s has no field for it: name it in kmsgNames", f.Name, t.Name())
		}
		if !ok || len(f.Fields) == 0 || !f.array() || g.Type.Kind() != reflect.Slice || g.Type.Elem().Kind() != reflect.Struct {
			continue
		}
		name := fmt.Sprintf("e%d", depth)
		inner, innerLast, err := gatesOf(f.Fields, g.Type.Elem(), flexible, name, depth+1)
		if err != nil {
			return "", 0, fmt.Errorf("%s: %w", f.Name, err)
		}
		if inner != "" {
			index := fmt.Sprintf("i%d", depth)
			fmt.Fprintf(&b, "for %s := range %s.%s {\n%s := &%s.%s[%s]\n%s}\n", index, expr, g.Name, name, expr, g.Name, index, inner)
			last = max(last, innerLast)
		}
	}
	return b.String(), last, nil
}

func writeGo(name string, src []byte) error {
	out, err := format.Source(src)
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, src)
	}
	return os.WriteFile(name, out, 0o644)
}
