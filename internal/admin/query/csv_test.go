package query

import (
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"strings"
	"testing"

	"ottla/internal/admin"
)

// TestCSVSplitAtSemicolons: a spreadsheet that splits at semicolons finds no formula, and the file
// still has the original text.
func TestCSVSplitAtSemicolons(t *testing.T) {
	for _, text := range []string{"note;=2+2;x", "a; +1;;@b", `a;"=1"`, "a\n=2", "a\r\n-2"} {
		out := CSV{}.Row(&admin.Record{Key: &text, Value: &text, Headers: []admin.RecordHeader{{Name: text}}})
		for cell := range strings.FieldsFuncSeq(out, func(c rune) bool { return c == ';' || c == '\n' }) {
			if strings.IndexAny(strings.TrimLeft(cell, ` "`), "=+-@") == 0 {
				t.Errorf("%q gives the cell %q", text, cell)
			}
		}
		row, err := csv.NewReader(strings.NewReader(out)).Read()
		if err != nil {
			t.Fatal(err)
		}
		var headers []admin.RecordHeader
		if err := json.Unmarshal([]byte(row[6]), &headers); err != nil || headers[0].Name != text || row[8] != base64.StdEncoding.EncodeToString([]byte(text)) {
			t.Errorf("%q cannot be restored from %q: %v", text, row, err)
		}
	}
}
