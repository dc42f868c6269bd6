package query

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ottla/internal/admin"
)

// CSV formats records for a spreadsheet, in which their keys and values stay text.
type CSV struct {
	WithTopic bool // adds a last column
}

// Head returns the first line. Without its byte order mark, Excel does not read UTF-8.
func (c CSV) Head() string {
	head := "\ufeffpartition,offset,timestamp,key,value,tombstone,headers,key_base64,value_base64"
	if c.WithTopic {
		head += ",topic"
	}
	return head + "\n"
}

// Row returns the line of a record.
func (c CSV) Row(r *admin.Record) string {
	timestamp := r.Timestamp.Format(time.RFC3339Nano)
	if r.TimestampMs != 0 {
		timestamp = textCell(strconv.FormatInt(r.TimestampMs, 10))
	}
	key, keyBase64 := contentCells(r.Key, r.KeyBytes)
	value, valueBase64 := contentCells(r.Value, r.ValueBytes)
	cells := []string{strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10), timestamp,
		key, value, strconv.FormatBool(r.Value == nil && r.ValueBytes == nil), headersCell(r.Headers), keyBase64, valueBase64}
	if c.WithTopic {
		cells = append(cells, textCell(r.Topic))
	}
	return row(cells)
}

// row returns a row by RFC 4180. Unlike encoding/csv it also quotes semicolons and tabs, at
// which a spreadsheet may split too.
func row(cells []string) string {
	for i, cell := range cells {
		if strings.ContainsAny(cell, "\",;\t\r\n") {
			cells[i] = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
	}
	return strings.Join(cells, ",") + "\n"
}

// innerFormula matches a formula that begins a cell in a spreadsheet that splits only at
// semicolons. Quotes do not help there, since they stand in the middle of its cells.
var innerFormula = regexp.MustCompile(`([;\r\n])([ \t"]*[=+@-])`)

// contentCells returns the two cells of a key or a value, which is either text or binary. If text
// needs apostrophes inside, the second cell has the original.
func contentCells(text *string, binary []byte) (textual, encoded string) {
	original := string(admin.BytesOf(text, nil))
	if textual = original; strings.ContainsAny(original, ";\r\n") && innerFormula.MatchString(original) {
		textual, binary = innerFormula.ReplaceAllString(original, "$1'$2"), []byte(original)
	}
	return textCell(textual), textCell(base64.StdEncoding.EncodeToString(binary))
}

// headersCell returns headers as JSON, which has no line breaks, and can escape a semicolon.
func headersCell(headers []admin.RecordHeader) string {
	if len(headers) == 0 {
		return ""
	}
	text, _ := json.Marshal(headers) // strings and bytes always have a JSON form
	return innerFormula.ReplaceAllString(string(text), `\u003b$2`)
}

// converted matches text that a spreadsheet may take for a formula, a number, a date or a truth
// value: all but words and JSON objects, arrays and strings.
var converted = regexp.MustCompile(`(?i)^(?:[^\pL{\["]|(?:true|false)\s*$|(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*\W*\d)`)

// textCell puts an apostrophe before text that a spreadsheet would convert. A text that begins with
// an apostrophe gets another, so removing one always gives the original.
func textCell(text string) string {
	if converted.MatchString(text) {
		return "'" + text
	}
	return text
}
