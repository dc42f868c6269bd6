package protobuf

import (
	"strings"
	"testing"
)

const wellKnownTypes = `syntax = "proto3"; package p;
	import "confluent/type/decimal.proto"; import "google/type/date.proto"; import "google/type/timeofday.proto";
	import "google/protobuf/any.proto"; import "google/protobuf/duration.proto"; import "google/protobuf/empty.proto";
	import "google/protobuf/field_mask.proto"; import "google/protobuf/struct.proto";
	import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
	message M { oneof v {
		confluent.type.Decimal decimal = 1; google.type.Date date = 2; google.type.TimeOfDay time = 3;
		google.protobuf.Any any = 4; google.protobuf.Duration took = 5; google.protobuf.Empty empty = 6;
		google.protobuf.FieldMask mask = 7; google.protobuf.Value value = 8; google.protobuf.Timestamp at = 9;
		google.protobuf.UInt64Value big_number = 10; L list = 11; } }
	message L { map<bool, L> by_flag = 1; repeated M items = 2; message N { float f = 1; } }`

func TestEncode(t *testing.T) {
	s := mustParse(t, wellKnownTypes)
	for text, want := range map[string]string{ // "" if Decode prints the text itself
		`{"decimal":-1.280}`:                                                    "",
		`{"decimal":128}`:                                                       "",
		`{"date":"0987-10-09"}`:                                                 "",
		`{"date":"0000-02-29"}`:                                                 "",
		`{"date":"2026-03-00"}`:                                                 "",
		`{"date":{"year":24,"month":3,"day":2026}}`:                             "",
		`{"decimal":{"value":"BQ==","precision":1,"scale":-3}}`:                 "",
		`{"time":"23:59:01.5"}`:                                                 "",
		`{"time":{"hours":24,"minutes":0,"seconds":0,"nanos":0}}`:               "",
		`{"time":{"hours":23,"minutes":59,"seconds":60,"nanos":0}}`:             "",
		`{"any":{"@type":"x/p.L.N","value":{"f":"NaN"}}}`:                       "",
		`{"any":{"@type":"x/unknown","value":"CAE="}}`:                          "",
		`{"any":{"@type":"x/google.protobuf.Duration","value":"1s"}}`:           "",
		`{"took":"-0.5s"}`:                                                      "",
		`{"empty":{}}`:                                                          "",
		`{"mask":{"paths":["a_b.c"]}}`:                                          "",
		`{"value":null}`:                                                        "",
		`{"value":{"a":[1,null,"b"]}}`:                                          "",
		`{"at":"2026-01-02T03:04:05.000000006Z"}`:                               "",
		`{"bigNumber":18446744073709551615}`:                                    "",
		`{"list":{"byFlag":{"true":{"byFlag":{},"items":[]}},"items":[{},{}]}}`: "",

		` {"big_number": "7", "at": null} `:        `{"bigNumber":7}`,
		`{"any":{"@type":"x/p.L.N","f":1}}`:        `{"any":{"@type":"x/p.L.N","value":{"f":1}}}`,
		`{"at":"2026-03-04 10:15:30+00:00"}`:       `{"at":"2026-03-04T10:15:30Z"}`,
		`{"at":"2026-03-04T10:15:30+0100"}`:        `{"at":"2026-03-04T09:15:30Z"}`,
		`{"at":"2026-03-04 10:15:30-02"}`:          `{"at":"2026-03-04T12:15:30Z"}`,
		`{"mask":"aB"}`:                            `{"mask":{"paths":["a_b"]}}`,
		`{"date":{"year":2026,"month":1,"day":2}}`: `{"date":"2026-01-02"}`,
	} {
		if want == "" {
			want = text
		}
		payload, err := s.Encode([]byte(text), "")
		if got, _, _ := s.Decode(payload); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
}

func TestEncodeExtensions(t *testing.T) {
	s := mustParse(t, `package p; message M { optional int32 id = 1; extensions 100 to 200; }
		extend M { optional M next = 100; repeated string tags = 101; optional bool unset = 102; }`)
	const text = `{"id":1,"[p.next]":{"id":2},"[p.tags]":["a","b"]}`
	payload, err := s.Encode([]byte(text), "")
	if got, _, _ := s.Decode(payload); err != nil || string(got) != text {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestEncodeMismatch(t *testing.T) {
	s := mustParse(t, wellKnownTypes)
	for text, want := range map[string]string{
		`{} {}`:                                        "the text is not JSON",
		`[]`:                                           "the value is not a JSON object",
		`{"list":{"items":[{},{"x":1}]}}`:              "field list.items[1].x: message p.M has no such field",
		`{"list":{"items":{}}}`:                        "field list.items: the value is not a JSON array",
		`{"list":{"byFlag":{"1":{}}}}`:                 "field list.byFlag.1: the key is not of the type bool",
		`{"date":"24-03-2026"}`:                        "field date: the value is neither a date",
		`{"date":"24-03-26"}`:                          "field date: the value is neither a date",
		`{"date":"2026-24-03"}`:                        "field date: the value is neither a date",
		`{"date":"2026-02-29"}`:                        "field date: the value is neither a date",
		`{"time":"6:30 PM"}`:                           "field time: the value is neither a time",
		`{"decimal":"1250"}`:                           "field decimal: the value is neither a number",
		`{"at":"2026-03-24T18:30:00"}`:                 "field at: invalid",
		`{"at":"2026-03-24 18:30:00"}`:                 "field at: invalid",
		`{"took":"5m"}`:                                "field took: invalid",
		`{"bigNumber":-1}`:                             "field bigNumber: invalid value for uint64",
		`{"empty":{},"took":"1s"}`:                     "field took: oneof v already has the field empty",
		`{"empty":{},"empty":{}}`:                      "field empty: it is set twice",
		`{"any":{"@type":"x/p.L.N","value":{"f":{}}}}`: "field any.value.f: invalid value for float",
		strings.Repeat(`{"list":{"items":[`, 60) + strings.Repeat(`]}}`, 60): "field list.items[0].list",
	} {
		_, err := s.Encode([]byte(text), "")
		checkMismatch(t, text, err, want)
	}
	_, err := mustParse(t, "message M { required int32 id = 1; }").Encode([]byte("{}"), "")
	checkMismatch(t, "required", err, "field id: it is required")
}

func TestEncodeNamesTheMessage(t *testing.T) {
	for _, c := range []struct{ schema, message, want string }{
		{wellKnownTypes, "", "\x00"},
		{wellKnownTypes, "p.L", "\x02\x02"},
		{wellKnownTypes, "L.N", "\x04\x02\x00"},
		{asDescriptor(t, wellKnownTypes), "L.N", "\x04\x02\x02"},
		{wellKnownTypes, "L.ByFlagEntry", ""},
		{wellKnownTypes, "google.protobuf.Empty", ""},
		{wellKnownTypes, "X", ""},
	} {
		if got, err := mustParse(t, c.schema).Encode([]byte("{}"), c.message); string(got) != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %q, %v; want %q", c.message, got, err, c.want)
		}
	}
}
