package change

import (
	"fmt"
	"strings"
	"testing"
)

// The row is older than the topic, or its key has changed.
func TestPlaceholderWithoutValue(t *testing.T) {
	for _, c := range connectCases {
		if c.unchanged == "" {
			continue
		}
		for _, op := range []string{"u", "c"} {
			h := newHarness(t, Debezium(decoder()))
			h.add(idKey(1), envelope(op, idField+field("v", c.schema), `{"id":1,"v":`+c.unchanged+`}`))
			h.differs(`"v"`)
			h.batch.options.Inexact = true
			h.expect("{id: 1, v: null}")
		}
	}
}

func TestPlaceholdersWithoutSchemas(t *testing.T) {
	for value, unchanged := range map[string]string{
		`"a"`: `"` + placeholder + `"`, `"AP8="`: `"` + placeholderBase64 + `"`, `["a"]`: `["` + placeholder + `"]`, `["AP8="]`: `["` + placeholderBase64 + `"]`,
		`[1,2]`: strings.ReplaceAll(fmt.Sprint([]byte(placeholder)), " ", ", "), `["0"]`: `["` + placeholderUUID + `"]`, `{"a":"b"}`: fmt.Sprintf("{%q: %[1]q}", placeholder),
	} {
		h := newHarness(t, Debezium(decoder()))
		for _, v := range []string{value, unchanged} {
			h.add(plainKey(1), `{"after":{"id":1,"v":`+v+`},"op":"u"}`)
			h.expect(fmt.Sprintf("{id: 1, v: %q, _extra: null}", strings.Trim(value, `"`)))
		}
	}
}

// Debezium sends null for a large array of such numbers.
func TestNullForUnchangedArray(t *testing.T) {
	for _, commit := range []bool{false, true} {
		d := newDatabase(t, onePartitionOnly, field("v", `"type":"array","optional":true,"items":{"type":"double"}`))
		d.send("c", 1, "", `"v":[1]`)
		d.send("u", 1, `"v":[1]`, `"v":null`) // The old row shows that this is a NULL.
		d.send("u", 1, "-", `"v":null`)
		d.expect("{id: 1, v: null}")
		if d.send("u", 1, "-", `"v":[2]`); commit {
			d.commit()
		}
		d.send("u", 1, "-", `"v":null`)
		d.differs("REPLICA IDENTITY FULL")
		d.batch.options.Inexact = true
		d.expect("{id: 1, v: [2]}")
	}
}
