package protobuf

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"ottla/internal/base/humanize"
	"ottla/internal/schema"
)

// Encode implements [schema.Schema]. It accepts the canonical JSON of Protobuf, and the shorter
// forms that Decode prints. The name of the message may leave out the package.
func (s *Schema) Encode(text []byte, message string) ([]byte, error) {
	return s.EncodeForm(text, message, schema.AnyForm)
}

// EncodeForm implements [schema.FormEncoder]. The form decides only how an Any is read: all other
// texts have one meaning.
func (s *Schema) EncodeForm(text []byte, message string, f schema.Form) (payload []byte, err error) {
	descriptor, prefix := s.messageNamed(message)
	if prefix == nil && message == "" {
		return nil, mismatch("the schema has no message")
	}
	if prefix == nil {
		return nil, fmt.Errorf("the schema has no message %s that a record can name", message)
	}
	var value json.RawMessage
	if err := json.Unmarshal(text, &value); err != nil {
		return nil, mismatch("the text is not JSON: %v", err)
	}
	defer func() { // protojson panics if a schema declares other fields under a well-known name
		if p := recover(); p != nil {
			payload, err = nil, mismatch("the schema redefines a well-known type: %v", p)
		}
	}()
	data, failure := encoder{dynamicpb.NewTypes(s.all), f}.marshal(descriptor, value, 0)
	if failure == nil {
		_, failure = s.tables()[descriptor].check(data, 0, 0) // names a missing required field
	}
	if failure != nil {
		return nil, failure
	}
	return append(prefix, data...), nil
}

// messageNamed returns a message and its indexes. They are nil if there is no such message.
func (s *Schema) messageNamed(name string) (protoreflect.MessageDescriptor, []byte) {
	if name == "" {
		name = s.Name()
	}
	for _, full := range []string{strings.TrimPrefix(name, "."), string(s.index.file.Package()) + "." + name} {
		d, _ := s.all.FindDescriptorByName(protoreflect.FullName(full))
		if m, ok := d.(protoreflect.MessageDescriptor); ok && m.ParentFile() == s.index.file {
			return m, s.index.prefix(m)
		}
	}
	return nil, nil
}

// An encoder builds messages from valid JSON. It descends into messages itself, to know the path of
// an error and to accept Decode's forms. It leaves scalars and well-known types to protojson.
type encoder struct {
	types *dynamicpb.Types
	form  schema.Form
}

func (e encoder) marshal(d protoreflect.MessageDescriptor, text []byte, depth int) ([]byte, *schema.MismatchError) {
	m := dynamicpb.NewMessage(d)
	if err := e.message(m, text, depth); err != nil {
		return nil, err
	}
	data, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(m)
	if err != nil {
		return nil, protojsonMismatch(err)
	}
	return data, nil
}

func (e encoder) message(m protoreflect.Message, text []byte, depth int) *schema.MismatchError {
	if depth > maxDepth {
		return mismatch("messages are nested more than %d deep", maxDepth)
	}
	d := m.Descriptor()
	switch name := d.FullName(); {
	case name == "google.protobuf.Any":
		return e.any(m, text, depth)
	case name == "google.protobuf.FieldMask" && text[0] == '{':
		return fieldMask(m, text)
	case name.Parent() == "google.protobuf" && wellKnown[name.Name()]:
		return e.canonical(m, expand(name, text))
	case text[0] != '{':
		if text = expand(name, text); text[0] != '{' && shortForms[name] != "" {
			return mismatch("the value is neither %s nor a JSON object", shortForms[name])
		}
	}
	properties, err := object(text)
	if err != nil {
		return err
	}
	for _, p := range properties {
		f := e.fieldNamed(d, p.name)
		if f == nil {
			return within(p.name, mismatch("message %s has no such field", d.FullName()))
		}
		if err := e.field(m, f, p, depth); err != nil {
			return err
		}
	}
	return nil
}

// wellKnown has the types of google.protobuf whose canonical JSON is not an object of their fields.
var wellKnown = map[protoreflect.Name]bool{
	"Timestamp": true, "Duration": true, "FieldMask": true, "Struct": true, "Value": true, "ListValue": true,
	"DoubleValue": true, "FloatValue": true, "Int64Value": true, "UInt64Value": true, "Int32Value": true,
	"UInt32Value": true, "BoolValue": true, "StringValue": true, "BytesValue": true,
}

// fieldNamed finds a field by its JSON name or its own, and an extension by "[full.name]".
func (e encoder) fieldNamed(d protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if f := d.Fields().ByJSONName(name); f != nil {
		return f
	}
	if strings.HasPrefix(name, "[") {
		x, err := e.types.FindExtensionByName(protoreflect.FullName(strings.Trim(name, "[]")))
		if err == nil && x.TypeDescriptor().ContainingMessage() == d {
			return x.TypeDescriptor()
		}
	}
	return d.Fields().ByName(protoreflect.Name(name))
}

// field sets a field. The path of an error starts with the property's name.
func (e encoder) field(m protoreflect.Message, f protoreflect.FieldDescriptor, p property, depth int) *schema.MismatchError {
	if string(p.value) == "null" && !holdsNull(f) {
		return nil
	}
	if oneof := oneofOf(f); oneof != nil && m.WhichOneof(oneof) != nil {
		return within(p.name, mismatch("oneof %s already has the field %s", oneof.Name(), m.WhichOneof(oneof).Name()))
	}
	var err *schema.MismatchError
	switch {
	case m.Has(f):
		err = mismatch("it is set twice")
	case f.Message() == nil || f.IsMap() && f.MapValue().Message() == nil:
		alone := m.New()
		key, _ := json.Marshal(f.JSONName()) // a string always encodes. Its own name may be another's JSON name
		if err = e.canonical(alone, fmt.Appendf(nil, `{%s:%s}`, key, p.value)); err == nil && alone.Has(f) {
			m.Set(f, alone.Get(f))
		}
	case f.IsMap():
		err = e.entries(m.Mutable(f).Map(), f, p.value, depth)
	case f.IsList():
		var items []json.RawMessage
		if json.Unmarshal(p.value, &items) != nil {
			err = mismatch("the value is not a JSON array")
		}
		for i, item := range items {
			if err := e.message(m.Mutable(f).List().AppendMutable().Message(), item, depth+1); err != nil {
				return within(fmt.Sprintf("%s[%d]", p.name, i), err)
			}
		}
	default:
		err = e.message(m.Mutable(f).Message(), p.value, depth+1)
	}
	if err != nil {
		return within(p.name, err)
	}
	return nil
}

// holdsNull reports whether JSON's null is a value of the field, rather than its absence.
func holdsNull(f protoreflect.FieldDescriptor) bool {
	name := typeName(f)
	return !f.IsList() && (name == "google.protobuf.Value" || name == "google.protobuf.NullValue")
}

// entries fills a map whose values are messages.
func (e encoder) entries(entries protoreflect.Map, f protoreflect.FieldDescriptor, text []byte, depth int) *schema.MismatchError {
	properties, err := object(text)
	if err != nil {
		return err
	}
	for _, p := range properties {
		key := protoreflect.ValueOfString(p.name)
		if f.MapKey().Kind() != protoreflect.StringKind {
			entry := dynamicpb.NewMessage(f.Message())
			if !plainKey.MatchString(p.name) || e.canonical(entry, fmt.Appendf(nil, `{"key":%s}`, p.name)) != nil {
				return within(p.name, mismatch("the key is not of the type %s", f.MapKey().Kind()))
			}
			key = entry.Get(f.MapKey())
		}
		if entries.Has(key.MapKey()) { // such as 0 and -0
			return within(p.name, mismatch("it is set twice"))
		}
		if err := e.message(entries.Mutable(key.MapKey()).Message(), p.value, depth+1); err != nil {
			return within(p.name, err)
		}
	}
	return nil
}

var plainKey = regexp.MustCompile(`^(-?\d+|true|false)$`)

// any accepts {"@type": URL, "value": V}, where V is the message, or its bytes in base64 if the
// schema does not have the type. In the canonical form, V is the message's field "value".
func (e encoder) any(m protoreflect.Message, text []byte, depth int) *schema.MismatchError {
	var short struct {
		URL   *string `json:"@type"`
		Value json.RawMessage
	}
	properties, _ := object(text)
	if e.form == schema.StandardForm || len(properties) != 2 || json.Unmarshal(text, &short) != nil || short.URL == nil || short.Value == nil {
		return e.canonical(m, text)
	}
	var data []byte
	var failure *schema.MismatchError
	if known, err := e.types.FindMessageByURL(*short.URL); err == nil {
		data, failure = e.marshal(known.Descriptor(), short.Value, depth+1)
	} else if json.Unmarshal(short.Value, &data) != nil {
		failure = mismatch("the schema does not have the type %q, so the value must be base64", *short.URL)
	}
	if failure != nil {
		if !failure.Ambiguous && e.canonical(m, text) == nil {
			return nil
		}
		return within("value", failure)
	}
	if e.form == schema.AnyForm && e.canonical(m, text) == nil && !bytes.Equal(data, m.Get(m.Descriptor().Fields().ByNumber(2)).Bytes()) {
		return &schema.MismatchError{Field: "value", Reason: "it can be the whole message, or its field of that name as in Protobuf's canonical JSON", Ambiguous: true}
	}
	m.Set(m.Descriptor().Fields().ByNumber(1), protoreflect.ValueOfString(*short.URL))
	m.Set(m.Descriptor().Fields().ByNumber(2), protoreflect.ValueOfBytes(data))
	return nil
}

// fieldMask accepts {"paths": [...]}.
func fieldMask(m protoreflect.Message, text []byte) *schema.MismatchError {
	var mask struct{ Paths []string }
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&mask) != nil {
		return mismatch(`the value is not like {"paths": ["a.b"]}`)
	}
	for _, path := range mask.Paths {
		m.Mutable(m.Descriptor().Fields().ByNumber(1)).List().Append(protoreflect.ValueOfString(path))
	}
	return nil
}

// canonical replaces the content of m.
func (e encoder) canonical(m protoreflect.Message, text []byte) *schema.MismatchError {
	options := protojson.UnmarshalOptions{AllowPartial: true, Resolver: e.types, RecursionLimit: maxDepth}
	if err := options.Unmarshal(text, m.Interface()); err != nil {
		return protojsonMismatch(err)
	}
	return nil
}

// errorPrefix matches the start of protojson's errors. Their position is within a fragment.
var errorPrefix = regexp.MustCompile(`^proto:.((syntax error )?\(line \d+:\d+\): )?`)

func protojsonMismatch(err error) *schema.MismatchError {
	return &schema.MismatchError{Reason: errorPrefix.ReplaceAllString(err.Error(), "")}
}

// maxDecimalBytes bounds the text of a decimal, whose conversion takes quadratic time.
const maxDecimalBytes = 2000

// The short forms of Decode, as JSON.
var (
	decimalForm = regexp.MustCompile(`^(-?\d+)(?:\.(\d+))?$`)
	dateForm    = regexp.MustCompile(`^"\d{4}-\d\d?-\d\d?"$`)
)

// shortForms describes them in errors.
var shortForms = map[protoreflect.FullName]string{
	"confluent.type.Decimal": "a number such as 12.50",
	"google.type.Date":       `a date such as "2026-03-24"`,
	"google.type.TimeOfDay":  `a time such as "18:30:00"`,
}

// isDate reports whether a google.type.Date is in the calendar. A zero leaves out the year, the
// day, or both month and day.
func isDate(year, month, day int64) bool {
	if year < 0 || year > 9999 || month < 0 || month > 12 || day < 0 || day > 31 {
		return false
	}
	return day == 0 || month > 0 && time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC).Day() == int(day)
}

// expand returns the object that a decimal, date or time of day stands for, and a timestamp in RFC
// 3339. It returns any other text as it is.
func expand(name protoreflect.FullName, text []byte) []byte {
	switch name {
	case "confluent.type.Decimal":
		if parts := decimalForm.FindStringSubmatch(string(text)); parts != nil && len(text) <= maxDecimalBytes {
			unscaled, _ := new(big.Int).SetString(parts[1]+parts[2], 10)
			return fmt.Appendf(nil, `{"value":%q,"scale":%d}`, base64.StdEncoding.EncodeToString(twosComplement(unscaled)), len(parts[2]))
		}
	case "google.type.Date":
		var year, month, day int64
		if _, err := fmt.Sscanf(string(text), `"%d-%d-%d"`, &year, &month, &day); err == nil && dateForm.Match(text) && isDate(year, month, day) {
			return fmt.Appendf(nil, `{"year":%d,"month":%d,"day":%d}`, year, month, day)
		}
	case "google.protobuf.Timestamp":
		if at, err := strconv.Unquote(string(text)); err == nil && humanize.StandardTime(at) != at {
			return strconv.AppendQuote(nil, humanize.StandardTime(at))
		}
	case "google.type.TimeOfDay":
		clock, _ := strconv.Unquote(string(text))
		if t, err := time.Parse(time.TimeOnly, clock); err == nil {
			return fmt.Appendf(nil, `{"hours":%d,"minutes":%d,"seconds":%d,"nanos":%d}`, t.Hour(), t.Minute(), t.Second(), t.Nanosecond())
		}
	}
	return text
}

// twosComplement returns n in big-endian two's complement, in the fewest bytes.
func twosComplement(n *big.Int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, n.BitLen()/8+1))
	}
	b := twosComplement(new(big.Int).Not(n))
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

// A property is a member of a JSON object.
type property struct {
	name  string
	value json.RawMessage
}

// object returns the properties of a JSON object in order.
func object(text []byte) ([]property, *schema.MismatchError) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if token, _ := decoder.Token(); token != json.Delim('{') {
		return nil, mismatch("the value is not a JSON object")
	}
	var properties []property
	seen := map[string]bool{}
	for decoder.More() {
		token, _ := decoder.Token() // Decode repeats an error
		var p property
		if err := decoder.Decode(&p.value); err != nil {
			return nil, mismatch("the text is not JSON: %v", err)
		}
		if p.name, _ = token.(string); seen[p.name] {
			return nil, within(p.name, mismatch("it is set twice"))
		}
		seen[p.name], properties = true, append(properties, p)
	}
	return properties, nil
}
