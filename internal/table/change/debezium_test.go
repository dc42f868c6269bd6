package change

import (
	"fmt"
	"strings"
	"testing"
)

const (
	idField   = `{"type":"int32","optional":false,"field":"id"}`
	noteField = `{"type":"string","optional":true,"default":"none","field":"note"}`
)

func keyOf(fields, payload string) string {
	return `{"schema":{"type":"struct","fields":[` + fields + `],"optional":false,"name":"db.shop.orders.Key"},"payload":` + payload + `}`
}

func idKey(id int) string { return keyOf(idField, fmt.Sprintf(`{"id":%d}`, id)) }

func envelope(op, fields, after string) string {
	row := `{"type":"struct","fields":[` + fields + `],"optional":true,"name":"db.shop.orders.Value","field":`
	return `{"schema":{"type":"struct","fields":[` + row + `"before"},` + row + `"after"},{"type":"string","optional":false,"field":"op"}],` +
		`"name":"db.shop.orders.Envelope"},"payload":{"before":null,"after":` + after + `,"op":"` + op + `"}}`
}

func TestDebezium(t *testing.T) {
	h, fields := newHarness(t, Debezium(decoder())), idField+","+noteField
	h.add(idKey(9), "") // Compaction has left only the tombstone.
	h.add(idKey(1), envelope("r", fields, `{"id":1,"note":"a"}`))
	h.add(idKey(2), envelope("c", fields, `{"id":2,"note":null}`))
	h.add(idKey(3), " "+envelope("c", fields, `{"id":3,"note":"c"}`))
	h.add("", envelope("m", fields, "null"))
	h.expect(`{id: 1, note: "a"}`, `{id: 2, note: null}`, `{id: 3, note: "c"}`)

	h.add(idKey(2), envelope("d", fields, "null"))
	h.add(idKey(3), `{"schema":null,"payload":null}`)
	h.add(idKey(4), envelope("c", fields, `{"id":4,"note":"d"}`))
	wideID := strings.Replace(idField, "32", "64", 1)
	fields = wideID + `,{"type":"boolean","optional":true,"field":"paid"},` + noteField
	for _, id := range []string{"1", "4"} {
		h.add(keyOf(wideID, `{"id":`+id+`}`), envelope("u", fields, `{"id":`+id+`,"paid":true,"note":"__debezium_unavailable_value"}`))
	}
	h.refuses("", envelope("c", fields, `{"id":1}`), "primary key")
	h.refuses(idKey(1), envelope("x", fields, "null"), `"x" is unknown`)
	h.refuses(idKey(1), envelope("u", fields, "null"), "not a Debezium envelope")
	h.refuses(idKey(1), `{"schema":{"type":"string"},"payload":"x"}`, "neither an envelope")
	h.refuses(idKey(1), envelope("u", fields, `{"paid":1}`), "field after.paid")
	h.refuses(`1`, "", "transformation of keys")
	h.refuses(idKey(1), "{", "not valid JSON")
	h.refuses(keyOf(noteField, `{"note":"a"}`), "", "primary key changed")
	h.refuses(keyOf(`{"type":"string","field":"id"}`, `{"id":"1"}`), "", "primary key changed")
	h.expect(`{id: 1, note: "a", paid: true}`, `{id: 4, note: "d", paid: true}`)
}

func TestDebeziumWithAvro(t *testing.T) {
	h := newHarness(t, Debezium(decoder(
		`{"type":"record","name":"Key","fields":[{"name":"id","type":"int"},{"name":"shard","type":"string"}]}`,
		`{"type":"record","name":"Envelope","fields":[{"name":"before","type":["null",{"type":"record","name":"Value","fields":[
			{"name":"id","type":"int"},{"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}}]}]},
			{"name":"after","type":["null","Value"]},{"name":"op","type":"string"}]}`)))
	for _, shard := range []string{"a", "b", "c"} {
		h.add(framed(1, "\x02\x02"+shard), framed(2, "\x00\x02\x02\x04\x02c"))
	}
	h.commit()
	h.add(framed(1, "\x02\x02a"), framed(2, "\x02\x02\x04\x00\x02d"))
	h.add(framed(1, "\x02\x02c"), "")
	h.expect(`{id: 1, day: 1970-01-03, shard: "b"}`)
}

const decimalSchema = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"30"}`

// An empty want is a refusal. unchanged is Debezium's placeholder for the type.
var connectCases = []struct{ schema, json, want, unchanged string }{
	{`"type":"int64"`, "9007199254740993", "9007199254740993", ""},
	{`"type":"int32"`, "2147483648", "", ""},
	{`"type":"double"`, "1.7976931348623157E308", "1.7976931348623157e+308", ""},
	{`"type":"float"`, `"-Infinity"`, "-Inf", ""},
	{`"type":"bytes"`, `"AP8="`, "0x00ff", `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`},
	{`"type":"bytes"`, `"?"`, "", ""},
	{decimalSchema, `"z8c="`, "-123.45", ""},
	{decimalSchema, "1234567890123456789012345678.91", "1234567890123456789012345678.91", ""},
	{`"type":"int64","name":"io.debezium.time.MicroTimestamp"`, "1529507596945104", "2018-06-20T15:13:16.945104", ""},
	{`"type":"string","name":"io.debezium.time.ZonedTimestamp"`, `"2018-06-20T06:37:03-07:00"`, "2018-06-20T13:37:03Z", ""},
	{`"type":"array","items":{"type":"string"}`, `["\u00e9",null]`, `["é", null]`, `["` + placeholder + `"]`},
	{`"type":"array","items":{"type":"int32"}`, `[]`, `[]`, strings.ReplaceAll(fmt.Sprint([]byte(placeholder)), " ", ",")},
	{`"type":"map","keys":{"type":"string"},"values":{"type":"string"}`, `{"a":"b"}`, `{"a": "b"}`, fmt.Sprintf("{%q:%[1]q}", placeholder)},
	{`"type":"map","keys":{"type":"int8"},"values":{"type":"boolean"}`, `[[1,true],[2,null]]`, `{1: true, 2: null}`, ""},
	{`"type":"map","keys":{"type":"int8"},"values":{"type":"boolean"}`, `[[null,true]]`, "", ""},
	{`"type":"array"`, `[]`, "", ""},
}

func TestConnectTypes(t *testing.T) {
	for _, c := range connectCases {
		h := newHarness(t, Debezium(decoder()))
		update := func(v string) string {
			return envelope("u", idField+`,{"field":"v",`+c.schema+`}`, `{"id":1,"v":`+v+`}`)
		}
		if c.want == "" {
			h.refuses(idKey(1), update(c.json), "value: ")
			continue
		}
		h.add(idKey(1), update(c.json))
		if h.commit(); c.unchanged != "" {
			h.add(idKey(1), update(c.unchanged))
		}
		h.expect("{id: 1, v: " + c.want + "}")
	}
}
