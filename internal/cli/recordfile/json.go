package recordfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/textfile"
)

// recordFields maps the fields that `ottla consume -o jsonl`, `rpk topic consume` and `kcat -J`
// print to ours. Any other field is refused: a line that is no record would become an empty one.
var recordFields = map[string]string{
	"topic": "topic", "partition": "partition", "headers": "headers", "timestamp": "timestamp", "ts": "timestamp",
	"key": "key", "key_base64": "key_base64", "value": "value", "payload": "value", "value_base64": "value_base64",
	// These say that the key or the value is not the original. See useOriginal.
	"key_raw_base64": "key_raw_base64", "value_raw_base64": "value_raw_base64",
	"key_schema": "key_schema", "key_schema_id": "key_schema", "value_schema": "value_schema", "value_schema_id": "value_schema",
	"key_error": "key_error", "payload_error": "value_error", "value_size": "value_size",
	// These describe where the record was, and are ignored.
	"offset": "offset", "leader_epoch": "leader_epoch", "tstype": "tstype", "timestamp_ms": "timestamp_ms", "broker": "broker",
}

var headerFields = map[string]string{"name": "name", "key": "name", "value": "value", "value_base64": "value_base64"}

const notARecord = "%s: a record has key, value, headers, timestamp, topic and partition (if each line is a value, remove -i jsonl)"

// NewJSON returns a reader of one record for each JSON object.
func NewJSON(in io.Reader, o Options) Reader {
	return &jsonReader{o: o, values: textfile.NewJSONLines(o.Name, in)}
}

type jsonReader struct {
	o        Options
	values   *textfile.JSONLines
	notedRaw bool
}

func (j *jsonReader) Errorf(format string, args ...any) error {
	return j.values.Errorf(format, args...)
}

func (j *jsonReader) ReadRecord() (*kgo.Record, error) {
	value, err := j.values.Next()
	if err != nil {
		return nil, err
	}
	if !jsonValue(value).isObject() {
		return nil, j.values.Errorf(notARecord, "the value is not a JSON object")
	}
	fields, err := jsonValue(value).fields(recordFields)
	if errors.As(err, new(*unknownFieldError)) {
		return nil, j.values.Errorf(notARecord, err)
	}
	var r *kgo.Record
	if err == nil {
		r, err = j.record(fields)
	}
	if err != nil {
		return nil, j.values.Errorf("%s", err)
	}
	return r, nil
}

func (j *jsonReader) record(fields map[string]jsonValue) (*kgo.Record, error) {
	if err := j.useOriginal(fields); err != nil {
		return nil, err
	}
	if fields["value"] == nil && fields["value_base64"].isNull() && !j.o.Tombstone {
		return nil, errors.New(`the record has no value; write "value":null for a tombstone and "value":"" for an empty value, or add --tombstone`)
	}
	text := map[string][]byte{}
	for _, name := range []string{"key", "value", "topic", "partition", "timestamp"} {
		var err error
		if text[name], err = textOrBase64(fields, name); err != nil {
			return nil, err
		}
	}
	r := &kgo.Record{Key: text["key"], Value: text["value"], Topic: string(text["topic"])}
	err := j.o.setPlace(r, string(text["partition"]), string(text["timestamp"]))
	if err != nil {
		return nil, err
	}
	if r.Headers, err = parseHeaders(fields["headers"]); err != nil {
		return nil, fmt.Errorf("headers: %w", err)
	}
	return r, nil
}

// useOriginal replaces a key or value that the consumer has decoded by its original bytes, and
// refuses a record that lacks them. Decoded Avro or Protobuf would be written as text, which the
// topic's consumers cannot deserialize.
func (j *jsonReader) useOriginal(fields map[string]jsonValue) error {
	if !fields["value_size"].isNull() {
		return errors.New("the record has the size of its value, but not the value; consume without --meta-only")
	}
	for _, part := range []string{"key", "value"} {
		if !fields[part+"_error"].isNull() {
			return fmt.Errorf("kcat could not decode the %s, and omitted it; consume without -s", part)
		}
		if part == "key" && j.o.EncodesKey || part == "value" && j.o.EncodesValue {
			continue
		}
		schema := fields[part+"_schema"]
		var failure struct{ Error string } // with an error, the bytes are as they were written
		if schema.isNull() || json.Unmarshal(schema, &failure) == nil && failure.Error != "" {
			continue
		}
		raw := fields[part+"_raw_base64"]
		if raw.isNull() {
			return fmt.Errorf("the %s was decoded with a schema registry, and consumers could not deserialize it as text; "+
				"consume without --registry to copy the original bytes, add --%[1]s-schema to encode the text, or remove the schema's field to write the text", part)
		}
		fields[part], fields[part+"_base64"] = nil, raw
		if !j.notedRaw {
			j.notedRaw = true
			j.o.note("the input has decoded records, whose original bytes are written; to write a changed text, add --%s-schema", part)
		}
	}
	return nil
}

// parseHeaders reads a list of objects (ottla, rpk), a list of names and values in turn (kcat), or
// an object.
func parseHeaders(v jsonValue) (headers []kgo.RecordHeader, err error) {
	if v.isNull() {
		return nil, nil
	}
	parts := v.parts()
	objects := v.isArray() && len(parts) > 0 && parts[0].isObject()
	if !v.isObject() && !v.isArray() || !objects && len(parts)%2 != 0 {
		return nil, errHeaders
	}
	for len(parts) > 0 {
		var fields map[string]jsonValue
		switch {
		case !objects:
			fields, parts = map[string]jsonValue{"name": parts[0], "value": parts[1]}, parts[2:]
		case !parts[0].isObject():
			return nil, errHeaders
		default:
			if fields, err = parts[0].fields(headerFields); err != nil {
				return nil, err
			}
			parts = parts[1:]
		}
		if headers, err = appendHeader(headers, fields, v.isObject()); err != nil {
			return nil, err
		}
	}
	return headers, nil
}

var errHeaders = errors.New(`write [{"name":"…","value":"…"}] or {"name":"value"}`)

// appendHeader adds a header. If repeats is set, an array holds the values of a repeated header,
// as kcat prints them in an object.
func appendHeader(headers []kgo.RecordHeader, fields map[string]jsonValue, repeats bool) ([]kgo.RecordHeader, error) {
	if fields["name"].isNull() || fields["name"][0] != '"' {
		return nil, errHeaders
	}
	name, err := fields["name"].bytes()
	if err != nil {
		return nil, err
	}
	values := []jsonValue{fields["value"]}
	if repeats && values[0].isArray() {
		values = values[0].parts()
	}
	for _, fields["value"] = range values {
		value, err := textOrBase64(fields, "value")
		if err != nil {
			return nil, err
		}
		headers = append(headers, kgo.RecordHeader{Key: string(name), Value: value})
	}
	return headers, nil
}
