package textfile

import (
	"bufio"
	"encoding/csv"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/humanize"
)

// A CSV reads a table as spreadsheets save it (RFC 4180, with commas, semicolons or tabs). It
// skips empty rows and repeated headers, and drops blanks around cells that have no quotes.
type CSV struct {
	Layout
	lines     *Lines
	ahead     []rowText    // read to find the layout, and not yet returned
	buffer    bufio.Reader // spares encoding/csv a new one for each row
	delimiter rune
	line      int // on which the last row began
}

// A Row has the cells of a row by the names of their columns.
type Row map[string]string

// NewCSV reads the start of a stream, and finds its delimiter and its header. It may wait for 20
// rows. Errors call the input by name. An empty input has no rows.
func NewCSV(name string, in io.Reader, columns Columns) (*CSV, error) {
	c := &CSV{lines: NewLines(name, in), delimiter: ','}
	return c, c.findLayout(columns)
}

// Next returns the next row, or io.EOF. A row that lacks a column or has an extra one is an
// [*Error].
func (c *CSV) Next() (Row, error) {
	cells, err := c.nextCells()
	for err == nil && (hasWidth(cells, 0) || c.HeaderLine > 0 && slices.Equal(columnNames(cells), c.Names)) {
		cells, err = c.nextCells()
	}
	if err != nil {
		return nil, err
	}
	if !hasWidth(cells, len(c.Names)) {
		return nil, c.Errorf("the row has %s, and the columns are %s; put quotes around a cell that contains %s",
			humanize.Plural(len(cells), "cell"), strings.Join(c.Names, ","), delimiterNames[c.delimiter])
	}
	row := make(Row, len(c.Names))
	for i, name := range c.Names {
		if row[name] = cells[i]; name == "" && cells[i] != "" {
			return nil, c.Errorf("column %d has no name in the header", i+1)
		}
	}
	return row, nil
}

// Errorf returns an [*Error] about the row that was read last.
func (c *CSV) Errorf(format string, args ...any) error {
	return &Error{c.lines.name, c.line, fmt.Sprintf(format, args...)}
}

const causeQuote = `a quote is misplaced or not closed; put quotes around the whole cell, and write "" for a quote inside it`

func (c *CSV) nextCells() (cells []string, err error) {
	var row rowText
	if len(c.ahead) > 0 {
		row, c.ahead = c.ahead[0], c.ahead[1:]
	} else if row, err = c.readRow(); err != nil {
		return nil, err
	}
	if c.line, cells = row.line, c.cells(row, c.delimiter); cells == nil {
		return nil, c.Errorf(causeQuote)
	}
	return cells, nil
}

// A rowText is a row that is not yet split, so that several delimiters can be tried on it.
type rowText struct {
	line  int // on which it begins
	lines []string
}

// quotedCell matches a line in which a cell begins with a quote.
var quotedCell = regexp.MustCompile(`(^|[,;\t]) *"`)

// readRow returns the next line, with the lines on which a quoted cell continues. Quotes come in
// pairs, so a cell is open while their number is odd.
func (c *CSV) readRow() (rowText, error) {
	row := rowText{line: c.lines.number + 1}
	for quotes, size := 0, 0; size <= maxFileBytes; {
		line, err := c.lines.nextValid()
		if err == io.EOF && len(row.lines) > 0 {
			break
		}
		if err != nil {
			return row, err
		}
		text := string(line)
		row.lines, quotes, size = append(row.lines, text), quotes+strings.Count(text, `"`), size+len(text)+1
		if quotes%2 == 0 || len(row.lines) == 1 && !quotedCell.MatchString(text) {
			break
		}
	}
	return row, nil
}

// cells parses a row. It returns nil if a quote is misplaced or not closed.
func (c *CSV) cells(row rowText, delimiter rune) []string {
	// encoding/csv refuses blanks after a closing quote, so only delimiters stay at the row's end.
	text := strings.Join(row.lines, "\n")
	trimmed := strings.TrimRight(text, Blanks)
	emptyCells := strings.Count(text[len(trimmed):], string(delimiter))
	c.buffer.Reset(strings.NewReader(trimmed + strings.Repeat("\t", emptyCells)))
	r := csv.NewReader(&c.buffer)
	r.Comma, r.TrimLeadingSpace = delimiter, delimiter != '\t' // it would trim the tabs of empty cells
	cells, err := r.Read()
	if err == io.EOF {
		return []string{}
	}
	if err != nil {
		return nil
	}
	for i := range cells {
		if line, column := r.FieldPos(i); !strings.HasPrefix(row.lines[line-1][column-1:], `"`) {
			cells[i] = strings.Trim(cells[i], Blanks)
		}
	}
	return cells
}

// hasWidth reports whether a row has that many cells. Spreadsheets pad rows with empty cells.
func hasWidth(cells []string, width int) bool {
	return len(cells) >= width && strings.Join(cells[width:], "") == ""
}
