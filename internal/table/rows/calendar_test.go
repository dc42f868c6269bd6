package rows

import (
	"strings"
	"testing"

	"ottla/internal/schema/typed"
)

func TestAppendedTimesAreWithinTheCalendar(t *testing.T) {
	const schema = `{"schema":{"type":"struct","fields":[{"field":"n","type":"int32"},{"field":"after","type":"struct","optional":true,"fields":[` +
		`{"field":"day","type":"int32","name":"io.debezium.time.Date"},` +
		`{"field":"at","type":"array","items":{"type":"string","name":"io.debezium.time.ZonedTimestamp"}}]}]},"payload":{"n":2146033979,"after":`
	b := newBuilder(nil, "")
	b.decoder.Values = Connect
	for after, want := range map[string]string{
		`{"day":2146033979,"at":[]}`:              "{day: 9999-12-31, at: []}",
		`{"day":1,"at":["-infinity","infinity"]}`: "{day: 1970-01-02, at: [0001-01-01T00:00:00Z, 9999-12-31T23:59:59.999999Z]}",
		`{"day":1,"at":[]}`:                       "{day: 1970-01-02, at: []}",
		`null`:                                    "null",
	} {
		value := schema + after + "}}"
		row, _, err := b.Row(t.Context(), &Record{Value: []byte(value)}, new(typed.Arena))
		if err != nil {
			t.Fatal(err)
		}
		columns, _ := b.Schema()
		at := columns.Index("after")
		if got := columns.Fields[at].Type.Format(row.Items[at]); got != want || row.Items[at-1].Int != 2146033979 || row.Items[errorField].Valid {
			t.Errorf("%s became %s, want %s", after, got, want)
		}
		if kept := string(row.Items[rawField].Bytes) == value; kept != strings.Contains(want, "9999") {
			t.Errorf("%s: the original is kept: %t", after, kept)
		}
	}
}
