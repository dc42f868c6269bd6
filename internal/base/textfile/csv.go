package textfile

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// A CSV reads a table as spreadsheets save it (RFC 4180, with commas, semicolons or tabs). It
// skips empty rows and repeated headers, and drops blanks around cells that have no quotes.
//
// encoding/csv does not serve here. It cannot tell a quoted cell from a bare one, and it either
// refuses a quote inside a bare cell or accepts an unclosed one.
type CSV struct {
	lines     *Lines
	ahead     []string // lines that are read and not yet consumed
	consumed  int      // the number of lines before ahead[0]
	delimiter byte
	layout    Layout
	first     int // the line on which the last row began
}

// A Row has the cells of a row by the names of their columns.
type Row map[string]string

// NewCSV reads the start of a stream, and finds its delimiter and its header. It may wait for
// [LookaheadLines] lines. Errors call the input by name. An empty input has no rows.
func NewCSV(name string, in io.Reader, columns Columns) (*CSV, error) {
	c := &CSV{lines: NewLines(name, in), delimiter: ','}
	return c, c.detectLayout(columns)
}

// Layout returns what NewCSV has found.
func (c *CSV) Layout() Layout { return c.layout }

// Next returns the next row, or io.EOF. A row that lacks a column or has an extra one is an
// [*Error].
func (c *CSV) Next() (Row, error) {
	for {
		c.first = c.consumed + 1
		cells, next, err := c.splitRow(0, c.delimiter)
		if err != nil {
			return nil, err
		}
		c.consume(next)
		if isEmpty(cells) || c.layout.HeaderLine > 0 && slices.Equal(columnNames(cells), c.layout.Names) {
			continue
		}
		if !hasWidth(cells, len(c.layout.Names)) {
			return nil, c.Errorf("the row has %s, and the columns are %s; put quotes around a cell that contains %s",
				countCells(cells), strings.Join(c.layout.Names, ","), delimiterNames[c.delimiter])
		}
		row := make(Row, len(c.layout.Names))
		for i, name := range c.layout.Names {
			if name == "" && cells[i] != "" {
				return nil, c.Errorf("column %d has no name in the header", i+1)
			}
			if name != "" {
				row[name] = cells[i]
			}
		}
		return row, nil
	}
}

// Errorf returns an [*Error] about the row that was read last.
func (c *CSV) Errorf(format string, args ...any) error {
	return &Error{c.lines.name, c.first, fmt.Sprintf(format, args...)}
}

// errorAt returns an *Error about ahead[i].
func (c *CSV) errorAt(i int, format string, args ...any) error {
	return &Error{c.lines.name, c.consumed + i + 1, fmt.Sprintf(format, args...)}
}

// peek returns ahead[i], and reads lines as needed.
func (c *CSV) peek(i int) (string, error) {
	for i >= len(c.ahead) {
		line, err := c.lines.Next()
		if err == nil {
			err = c.lines.CheckText(line)
		}
		if err != nil {
			return "", err
		}
		c.ahead = append(c.ahead, string(line))
	}
	return c.ahead[i], nil
}

func (c *CSV) consume(lines int) { c.ahead, c.consumed = c.ahead[lines:], c.consumed+lines }

// splitRow returns the cells of the row that begins at ahead[i], and the index of the next row.
func (c *CSV) splitRow(i int, delimiter byte) (cells []string, next int, err error) {
	line, err := c.peek(i)
	if err != nil {
		return nil, 0, err
	}
	next, size := i+1, 0
	cells, err = splitCells(line, delimiter, func() (string, error) {
		line, err := c.peek(next)
		if next, size = next+1, size+len(line)+1; err == io.EOF || size > MaxFileBytes {
			return "", errOpenQuote
		}
		return line, err
	})
	if errors.Is(err, errOpenQuote) || errors.Is(err, errAfterQuote) {
		err = c.errorAt(i, "%s", err)
	}
	return cells, next, err
}

var (
	errOpenQuote  = errors.New("a quote opens a cell, and no quote closes it")
	errAfterQuote = errors.New(`text follows the closing quote of a cell; inside quotes, write "" for a quote`)
)

// splitCells splits a row. It calls nextLine when a quoted cell continues on the next line.
func splitCells(line string, delimiter byte, nextLine func() (string, error)) (cells []string, err error) {
	blanks := strings.ReplaceAll(Blanks, string(delimiter), "")
	for more := true; more; {
		var cell, bare string
		line = strings.TrimLeft(line, blanks)
		quoted := strings.HasPrefix(line, `"`)
		if quoted {
			if cell, line, err = unquote(line[1:], nextLine); err != nil {
				return nil, err
			}
		}
		bare, line, more = strings.Cut(line, string(delimiter))
		if bare = strings.TrimRight(bare, blanks); quoted && bare != "" {
			return nil, errAfterQuote
		}
		cells = append(cells, cell+bare)
	}
	return cells, nil
}

// unquote returns the text up to the closing quote, and the rest of that line.
func unquote(line string, nextLine func() (string, error)) (cell, rest string, err error) {
	var text strings.Builder
	for {
		part, rest, found := strings.Cut(line, `"`)
		text.WriteString(part)
		switch {
		case !found:
			text.WriteByte('\n')
			if line, err = nextLine(); err != nil {
				return "", "", err
			}
		case strings.HasPrefix(rest, `"`):
			text.WriteByte('"')
			line = rest[1:]
		default:
			return text.String(), rest, nil
		}
	}
}

func isEmpty(cells []string) bool { return hasWidth(cells, 0) }

// hasWidth reports whether a row has that many cells. Spreadsheets pad rows with empty cells.
func hasWidth(cells []string, width int) bool {
	return len(cells) >= width && !slices.ContainsFunc(cells[width:], func(cell string) bool { return cell != "" })
}

func countCells(cells []string) string {
	if len(cells) == 1 {
		return "1 cell"
	}
	return fmt.Sprintf("%d cells", len(cells))
}
