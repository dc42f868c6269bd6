package change

import (
	"fmt"
	"testing"

	"ottla/internal/table/rows"
)

// connectForms are the ways in which JsonConverter writes the row {id, note} and its key.
var connectForms = map[string]struct {
	key func(id int) string
	// change returns the value for a row, or for a deletion if that is null.
	change func(row string) string
	extra  string // what a table has beside the row's columns
}{
	"with schemas": {idKey, func(row string) string { return envelope(opOf(row), idField+","+noteField, row) }, ""},
	"flattened":    {idKey, func(row string) string { return keyOf(idField+","+noteField, row) }, ""},
	"without schemas": {plainKey, func(row string) string {
		return fmt.Sprintf(`{"before":null,"after":%s,"source":{"lsn":7,"txId":null},"op":%q}`, row, opOf(row))
	}, ", _extra: null"},
	"flattened, without schemas": {plainKey, func(row string) string { return row }, ", _extra: null"},
}

func plainKey(id int) string { return fmt.Sprintf(`{"id":%d}`, id) }

func opOf(row string) string {
	if row == "null" {
		return "d"
	}
	return "c"
}

func TestConnectFormsInModeDebezium(t *testing.T) {
	for name, form := range connectForms {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, Debezium(decoder()))
			for id := range 3 {
				h.add(form.key(id), form.change(fmt.Sprintf(`{"id":%d,"note":"a"}`, id)))
			}
			h.commit()
			h.add(form.key(0), form.change("null"))
			h.add(form.key(1), form.change(`{"id":1,"note":null}`))
			h.expect(`{id: 1, note: null`+form.extra+`}`, `{id: 2, note: "a"`+form.extra+`}`)
		})
	}
}

func TestRewrittenDeletion(t *testing.T) {
	h := newHarness(t, Debezium(decoder()))
	h.add(plainKey(1), `{"id":1,"__deleted":"false"}`)
	h.add(plainKey(1), `{"id":1,"__deleted":"true"}`)
	h.expect()
}

func TestNullPayloadDeletesLastValue(t *testing.T) {
	for name, values := range map[string]rows.Values{"flattened": rows.Connect, "flattened, without schemas": rows.JSON} {
		form, d := connectForms[name], decoder()
		d.Values = values
		h := newHarness(t, LastValue(d))
		h.add("a", form.change(`{"id":1,"note":"x"}`))
		h.add("b", form.change(`{"id":2,"note":"y"}`))
		h.add("a", form.change("null"))
		h.expect(`{_key: 0x62, _raw: null, id: 2, note: "y"` + form.extra + `}`)
	}
}
