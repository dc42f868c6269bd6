package avro

import (
	"cmp"
	"strings"
	"testing"
)

const (
	decimal   = `{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`
	timestamp = `{"type":"long","logicalType":"timestamp-millis"}`
)

func TestEncode(t *testing.T) {
	for _, test := range []struct {
		schema, text, payload string
		decoded               string // if it differs from text
	}{
		{`"null"`, `null`, "", ""},
		{`"string"`, `a "b"`, "\x0aa \"b\"", ""},
		{`"bytes"`, "\xff", "\xff", ""},
		{`"float"`, `"-Infinity"`, "\x00\x00\x80\xff", ""},
		{mapOf(`"int"`), `{"b":1,"a":-1}`, "\x04\x02b\x02\x02a\x01\x00", ""},
		{"[" + mapOf(`"float"`) + "," + record("R", `x:"int"`) + "]", `{"x":16777217}`, "\x02\x82\x80\x80\x10", ""},
		{"[" + mapOf(`["null","double"]`) + "," + record("R", `x:"long"`) + "]", `{"x":9007199254740993}`, "\x02\x82\x80\x80\x80\x80\x80\x80\x20", ""},
		{fixed2, `"AP8="`, "\x00\xff", ""},
		{fixed2, `"\u0000ÿ"`, "\x00\xff", `"AP8="`},
		{decimal, `1.28`, "\x04\x00\x80", ""},
		{decimal, `-128e-2`, "\x02\x80", "-1.28"},
		{decimal, `"\u0004Î"`, "\x04\x04\xce", "12.30"},
		{with(fixed2, `"logicalType":"decimal","precision":4`), `-1`, "\xff\xff", ""},
		{timestamp, `"1969-12-31T23:59:59.999Z"`, "\x01", ""},
		{timestamp, `"1970-01-01T01:00:00+01:00"`, "\x00", `"1970-01-01T00:00:00Z"`},
		{timestamp, `"1970-01-01 01:00:00+01:00"`, "\x00", `"1970-01-01T00:00:00Z"`},
		{timestamp, `"1970-01-01T01:00:00+0100"`, "\x00", `"1970-01-01T00:00:00Z"`},
		{timestamp, `1`, "\x02", `"1970-01-01T00:00:00.001Z"`},
		{`{"type":"int","logicalType":"date"}`, `"1969-12-31"`, "\x01", ""},
		{`{"type":"int","logicalType":"time-millis"}`, `"00:00:00.002"`, "\x04", ""},
		{`{"type":"int","logicalType":"time-millis"}`, `86400000`, "\x80\xf0\xb2\x52", ""},
		{`{"type":"long","connect.name":"io.debezium.time.MicroTime"}`, `-1`, "\x01", ""},
		{timestamp, `9223372036854775807`, "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", ""},
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, `"61616161-6161-6161-6161-616161616161"`, strings.Repeat("a", 16), ""},
		{`{"type":"fixed","name":"D","size":12,"logicalType":"duration"}`, `"P1M2DT0.003S"`, "\x01\x00\x00\x00\x02\x00\x00\x00\x03\x00\x00\x00", ""},
		{`["double","long"]`, `1`, "\x02\x02", ""},
		{`["float","double"]`, `1.0000000000000002`, "\x02\x01\x00\x00\x00\x00\x00\xf0\x3f", ""},
		{`["float","double"]`, `1.00000000000000022`, "\x02\x01\x00\x00\x00\x00\x00\xf0\x3f", `1.0000000000000002`},
		{`["float","double"]`, `16777217`, "\x02\x00\x00\x00\x10\x00\x00\x70\x41", ""},
		{`["bytes","string"]`, `"abc"`, "\x02\x06abc", ""},
		{`"double"`, `"NaN"`, "\x00\x00\x00\x00\x00\x00\xf8\x7f", ""},
		{`["string"]`, `"\\ud83d\ud83d\ude00"`, "\x00\x14\\ud83d😀", `"\\ud83d😀"`},
		{`["int","long"]`, `{"long":1}`, "\x02\x02", "1"},
		{`["null","bytes"]`, `{"bytes":"abcd"}`, "\x02\x08abcd", `"YWJjZA=="`},
		{`["null",` + record("a.R", `f:"int","default":1`) + `]`, `{"a.R":{"f":2}}`, "\x02\x04", `{"f":2}`},
		{record("R", `f:["bytes","string"],"default":"abcd"`, `g:["null","int"],"default":1`), `{}`, "\x00\x08abcd\x02\x02", `{"f":"YWJjZA==","g":1}`},
	} {
		s := mustParse(t, test.schema)
		payload, err := s.Encode([]byte(test.text), "")
		if string(payload) != test.payload || payload == nil || err != nil {
			t.Errorf("%s of %s: %q, %v; want %q", test.text, test.schema, payload, err, test.payload)
		}
		if text, _, err := s.Decode(payload); string(text) != cmp.Or(test.decoded, test.text) || err != nil {
			t.Errorf("%s of %s decodes to %s, %v", test.text, test.schema, text, err)
		}
	}
}

func TestEncodeRefuses(t *testing.T) {
	items := record("R", `note:["null","string"],"default":null`, `items:["null",`+array(record("I", `n:"int"`))+`]`)
	either := `f:["A","B"]`
	for _, test := range []struct{ schema, text, want string }{
		{`"int"`, `1 2`, "the text is not JSON"},
		{`"string"`, "\xff", "the text is not valid UTF-8"},
		{`["string"]`, `"\ud83d"`, "half of a surrogate pair"},
		{items, `{"items":null,"items":[]}`, "field items: it is set twice"},
		{`"int"`, `2147483648`, "2147483648 is not of type int"},
		{`"float"`, `1e39`, "1e39 is not of type float"},
		{enumAB, `"C"`, `"C" is not a symbol of enum E`},
		{fixed2, `"AAAA"`, `"AAAA" is not 2 bytes in base64`},
		{decimal, `1.234`, "1.234 is not a decimal of precision 4 and scale 2"},
		{decimal, `100`, "is not a decimal"},
		{decimal, `1e999999999`, "is not a decimal"},
		{decimal, `"12.30"`, "is not a decimal"},
		{decimal, `"12"`, "is not a decimal"},
		{timestamp, `"1970-01-01 00:00:00"`, "is not a timestamp-millis"}, // its zone is unknown
		{timestamp, `"1970-01-01T00:00:00.0001Z"`, `is not a timestamp-millis such as "1970-01-01T00:00:00Z"`},
		{`{"type":"long","logicalType":"timestamp-nanos"}`, `"9999-01-01T00:00:00Z"`, "is not a timestamp-nanos"},
		{items, `{}`, "field items: it is missing, and has no default"},
		{items, `{"itmes":[]}`, "field itmes: record R has no such field"},
		{items, `{"items":1}`, "field items: 1 is not of any type in the union [null, array]"},
		{items, `{"items":[{"n":1},{"n":"2"}]}`, `field items[1].n: "2" is not of type int`},
		{items, `{"note":{"string":"x"},"items":{"array":[{"n":true}]}}`, "field items[0].n: true is not of type int"},
		{record("R", `r:["R"],"default":{}`), `{}`, "nested more than 1000 deep"},
		{doubling(60, `"string","default":"`+strings.Repeat("x", 4096)+`"`, `,"default":{}`), `{}`, "too complex"},
		{"[" + record("A", either) + "," + record("B", either) + "]", strings.Repeat(`{"f":`, 60) + "1" + strings.Repeat("}", 60), "too complex"},
	} {
		_, err := mustParse(t, test.schema).Encode([]byte(test.text), "")
		if got := mismatchText(t, err); !strings.Contains(got, test.want) {
			t.Errorf("%s of %s: %q, want %q", test.text, clip(test.schema), got, test.want)
		}
	}
}
