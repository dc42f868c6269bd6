package recordfile

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/textfile"
)

// CSVOptions say which columns of a table are the key and the value.
type CSVOptions struct {
	// KeyColumn and ValueColumn are names in the header. The defaults are key and value. If
	// ValueColumn is set, all other columns are ignored.
	KeyColumn, ValueColumn string
	// NoHeader says that the first row is a record, and that the columns are key and value.
	NoHeader bool
}

// csvColumns are the columns that a header may name. The offset is ignored.
var csvColumns = []string{"key", "value", "topic", "partition", "timestamp", "offset"}

const chooseColumns = "; write each row as a JSON object with --as-json, or choose columns with --key-column and --value-column"

// NewCSV returns a reader of one record for each row. An empty key is no key.
func NewCSV(in io.Reader, columns CSVOptions, o Options) Reader {
	columns.KeyColumn, columns.ValueColumn = strings.ToLower(columns.KeyColumn), strings.ToLower(columns.ValueColumn)
	return &csvReader{o: o, columns: columns, in: in}
}

type csvReader struct {
	o          Options
	columns    CSVOptions
	in         io.Reader
	table      *textfile.CSV // nil until the first record is asked for
	notedEmpty bool
}

func (c *csvReader) ReadRecord() (*kgo.Record, error) {
	first := c.table == nil
	if first {
		if err := c.open(); err != nil {
			return nil, err
		}
	}
	row, err := c.table.Next()
	if err != nil {
		return nil, err
	}
	if first && c.table.HeaderLine == 0 && !c.columns.NoHeader {
		if mayHaveHeader(c.table.Sample) {
			return nil, c.table.Errorf("the row may be a header or a record%s, or add --no-header", chooseColumns)
		}
		c.o.note("the table has no header key,value, so its first row is a record")
	}
	r := &kgo.Record{Value: []byte(row[c.valueColumn()])}
	if len(r.Value) == 0 && !c.o.Tombstone && !c.notedEmpty {
		c.notedEmpty = true
		c.o.note("an empty cell is written as an empty value; --tombstone makes it a tombstone")
	}
	if key := row[c.keyColumn()]; key != "" {
		r.Key = []byte(key)
	}
	if c.columns.ValueColumn != "" {
		row = nil // in a table of its own kind, a column such as timestamp has another meaning
	}
	delete(row, c.keyColumn())
	r.Topic = row["topic"]
	if err := c.o.setPlace(r, row["partition"], row["timestamp"]); err != nil {
		return nil, c.table.Errorf("%s", err)
	}
	return r, nil
}

func (c *csvReader) Errorf(format string, args ...any) error { return c.table.Errorf(format, args...) }

func (c *csvReader) keyColumn() string   { return cmp.Or(c.columns.KeyColumn, "key") }
func (c *csvReader) valueColumn() string { return cmp.Or(c.columns.ValueColumn, "value") }

// open finds the header, and checks its names.
func (c *csvReader) open() (err error) {
	want := textfile.Columns{Required: []string{c.valueColumn()}}
	switch {
	case c.columns.NoHeader:
		want = textfile.Columns{Default: csvColumns[:2]}
	case c.columns.KeyColumn != "":
		want.Required = append(want.Required, c.columns.KeyColumn)
	case c.columns.ValueColumn == "":
		want.Default = csvColumns[:2]
	}
	want.Remedy = chooseColumns
	if c.table, err = c.o.openTable(c.in, want); err != nil {
		return err
	}
	layout := c.table.Layout
	for _, name := range layout.Names {
		if name != "" && name != c.keyColumn() && c.columns.ValueColumn == "" && !slices.Contains(csvColumns, name) {
			return &textfile.Error{Name: c.o.Name, Line: layout.HeaderLine, Cause: fmt.Sprintf(
				"the column %.40q is not one of %s%s, or add --no-header", name, strings.Join(csvColumns, ", "), chooseColumns)}
		}
	}
	return nil
}

func (o Options) openTable(in io.Reader, want textfile.Columns) (*textfile.CSV, error) {
	table, err := textfile.NewCSV(o.Name, in, want)
	if err == nil && table.HasTitle {
		o.note("the header is on line %d; the text above it is skipped", table.HeaderLine)
	}
	return table, err
}

// keyHeading matches the usual headings of a column of keys.
var keyHeading = regexp.MustCompile(`^((?i:key|id|name|.*[ _-](id|key|name))|.*[a-z](Id|ID|Key|Name))$`)

// mayHaveHeader reports whether a table seems to begin with a header of unknown names. That is so
// if one of the first rows has a usual heading, or if the first row has no digit and the last has.
func mayHaveHeader(rows [][]string) bool {
	hasDigit := func(row []string) bool { return strings.ContainsAny(strings.Join(row, ""), "0123456789") }
	for _, row := range rows[:min(len(rows), 3)] {
		if keyHeading.MatchString(row[0]) && !hasDigit(row) {
			return true
		}
	}
	return len(rows) > 1 && !hasDigit(rows[0]) && hasDigit(rows[len(rows)-1])
}
