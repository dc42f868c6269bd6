package recordfile

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/textfile"
)

// NewCSVObjects returns a reader of one record for each row, whose value is a JSON object with the
// names of the header. Cells are strings, since only the user knows whether 01234 or 1.234 is a
// number. Those of jsonColumns are JSON, and null if they are empty. The key is the cell of the
// column [Options].KeyField.
func NewCSVObjects(in io.Reader, jsonColumns []string, o Options) Reader {
	c := &csvObjects{o: o, in: in, keyColumn: strings.ToLower(o.KeyField)}
	for _, name := range jsonColumns {
		c.jsonColumns = append(c.jsonColumns, strings.ToLower(strings.TrimSpace(name)))
	}
	c.encoder = json.NewEncoder(&c.object)
	c.encoder.SetEscapeHTML(false)
	return c
}

type csvObjects struct {
	o           Options
	in          io.Reader
	keyColumn   string // in lower case, like jsonColumns
	jsonColumns []string
	table       *textfile.CSV // nil until the first record is asked for
	object      bytes.Buffer
	encoder     *json.Encoder // writes to object
}

func (c *csvObjects) Errorf(format string, args ...any) error { return c.table.Errorf(format, args...) }

func (c *csvObjects) ReadRecord() (r *kgo.Record, err error) {
	if c.table == nil {
		want := textfile.Columns{AnyNames: true, Required: c.jsonColumns, Remedy: "; add a header, or name one of its columns with --key-field or --json-columns"}
		if c.keyColumn != "" && !slices.Contains(want.Required, c.keyColumn) {
			want.Required = append([]string{c.keyColumn}, c.jsonColumns...)
		}
		if c.table, err = c.o.openTable(c.in, want); err != nil {
			return nil, err
		}
	}
	row, err := c.table.Next()
	if err != nil {
		return nil, err
	}
	r = new(kgo.Record)
	c.object.Reset()
	for i, name := range c.table.Names {
		if name == "" {
			continue
		}
		heading, cell := strings.TrimSpace(c.table.Headings[i]), row[name]
		c.object.WriteByte(',')
		c.writeString(heading)
		c.object.WriteByte(':')
		begin := c.object.Len()
		switch {
		case cell == "" && name == c.keyColumn:
			return nil, c.Errorf("the column %.40q is empty, so the record has no key", heading)
		case !slices.Contains(c.jsonColumns, name):
			c.writeString(cell)
		case cell == "":
			c.object.WriteString("null")
		case json.Compact(&c.object, []byte(cell)) != nil:
			return nil, c.Errorf("%.40q in the column %.40q is not JSON; write a number as 1234.5, or remove the column from --json-columns", cell, heading)
		}
		if name == c.keyColumn {
			if r.Key = []byte(cell); c.o.EncodesKey {
				r.Key = bytes.Clone(c.object.Bytes()[begin:])
			}
		}
	}
	r.Value = slices.Concat([]byte("{"), bytes.TrimPrefix(c.object.Bytes(), []byte(",")), []byte("}"))
	return r, nil
}

func (c *csvObjects) writeString(text string) {
	_ = c.encoder.Encode(text)            // any string can be written to memory
	c.object.Truncate(c.object.Len() - 1) // the encoder's LF
}
