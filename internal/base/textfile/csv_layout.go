package textfile

import (
	"errors"
	"io"
	"slices"
	"strings"
)

// LookaheadLines is the number of lines, without blank ones, in which a header is looked for.
const LookaheadLines = 20

const delimiters = ",;\t"

var delimiterNames = map[byte]string{',': "a comma", ';': "a semicolon", '\t': "a tab"}

// Columns describes the table that a caller expects. All names are in lower case.
type Columns struct {
	// Required are the names by which a row is recognized as the header, in any order and letter
	// case. If it is empty, the table has no header.
	Required []string
	// Default are the columns of a table without a header. If it is empty, a header is needed.
	Default []string
}

// A Layout is the form of a table.
type Layout struct {
	Names      []string   // of the columns, in lower case; empty for a column that only pads
	HeaderLine int        // counted from 1; 0 if the table has no header
	TitleLines int        // lines with text above the header, which are skipped
	Sample     [][]string // the first rows of a table without a header
}

// detectLayout sets the delimiter and the layout, and consumes the lines before the first row.
func (c *CSV) detectLayout(columns Columns) error {
	candidates := delimiters
	var filled []int // indexes of the lines with text
	for i := 0; len(filled) < LookaheadLines; i++ {
		line, err := c.peek(i)
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if declared := declaredDelimiter(line); declared != "" && len(filled) == 0 {
			candidates, c.ahead[i] = declared, ""
			continue
		}
		if strings.Trim(line, delimiters+` "`) == "" {
			continue
		}
		if names, delimiter := asHeader(line, candidates, columns.Required); names != nil {
			return c.useHeader(i, names, delimiter, filled)
		}
		filled = append(filled, i)
	}
	c.layout.Names = columns.Default
	switch {
	case len(filled) == 0:
		c.consume(len(c.ahead))
		return nil
	case len(columns.Default) == 0:
		return c.errorAt(filled[0], "the table needs a header that names %s", strings.Join(columns.Required, " and "))
	}
	c.consume(filled[0])
	return c.chooseDelimiter(candidates)
}

// declaredDelimiter returns the delimiter of a line such as sep=; which Excel reads, or "".
func declaredDelimiter(line string) string {
	rest, ok := strings.CutPrefix(line, "sep=")
	if ok && rest != "" && strings.Contains(delimiters, rest[:1]) && strings.Trim(rest[1:], Blanks) == "" {
		return rest[:1]
	}
	return ""
}

// asHeader returns the names and the delimiter of a line that has all required names, or nil.
func asHeader(line, candidates string, required []string) ([]string, byte) {
	for _, delimiter := range []byte(candidates) {
		names := columnNames(splitLine(line, delimiter))
		if len(required) > 0 && !slices.ContainsFunc(required, func(name string) bool { return !slices.Contains(names, name) }) {
			return names, delimiter
		}
	}
	return nil, 0
}

// splitLine returns the cells of a line, or nil if it is not a whole row.
func splitLine(line string, delimiter byte) []string {
	cells, _ := splitCells(line, delimiter, func() (string, error) { return "", errOpenQuote }) // nil on an error
	return cells
}

// columnNames returns cells in lower case, without the empty ones at the end.
func columnNames(cells []string) []string {
	names := make([]string, len(cells))
	for i, cell := range cells {
		names[i] = strings.ToLower(strings.TrimSpace(cell))
	}
	for len(names) > 0 && names[len(names)-1] == "" {
		names = names[:len(names)-1]
	}
	return names
}

// useHeader takes ahead[at] as the header. above has the indexes of the lines with text before it.
func (c *CSV) useHeader(at int, names []string, delimiter byte, above []int) error {
	for i, name := range names {
		if name != "" && slices.Contains(names[:i], name) {
			return c.errorAt(at, "the header has two columns named %q", name)
		}
	}
	for _, i := range above {
		if len(names) > 1 && len(columnNames(splitLine(c.ahead[i], delimiter))) == len(names) {
			return c.errorAt(i, "the line may be a title or a row, because the header is on line %d; remove it, or move it below the header", at+1)
		}
	}
	c.delimiter, c.layout = delimiter, Layout{Names: names, HeaderLine: at + 1, TitleLines: len(above)}
	c.consume(at + 1)
	return nil
}

// chooseDelimiter takes the delimiter with which the most rows at the start have the right width.
func (c *CSV) chooseDelimiter(candidates string) error {
	var rival byte
	lookahead := len(c.ahead)
	for _, delimiter := range []byte(candidates) {
		rows, err := c.sample(delimiter, lookahead)
		switch {
		case err != nil:
			return err
		case len(rows) > len(c.layout.Sample):
			c.delimiter, c.layout.Sample, rival = delimiter, rows, 0
		case len(rows) == len(c.layout.Sample):
			rival = delimiter
		}
	}
	switch columns := strings.Join(c.layout.Names, ","); {
	case len(c.layout.Sample) == 0:
		return c.errorAt(0, "the line is neither a header nor a row of %s, separated by commas, semicolons or tabs", columns)
	case rival != 0:
		return c.errorAt(0, "the delimiter may be %s or %s; add a header, or a first line such as sep=;", delimiterNames[c.delimiter], delimiterNames[rival])
	}
	return nil
}

// sample returns the rows that begin within the first lines, up to one with the wrong width.
func (c *CSV) sample(delimiter byte, lines int) (rows [][]string, err error) {
	for i := 0; i < lines; {
		var cells []string
		cells, i, err = c.splitRow(i, delimiter)
		if e, ok := errors.AsType[*Error](err); ok && (e.Cause == errOpenQuote.Error() || e.Cause == errAfterQuote.Error()) {
			break
		}
		if err != nil {
			return nil, err
		}
		if isEmpty(cells) {
			continue
		}
		// A tab at the end of a line may be a trailing blank, so it does not count against a comma.
		if !hasWidth(cells, len(c.layout.Names)) || delimiter == '\t' && len(c.layout.Sample) > 0 && len(columnNames(cells)) == 1 {
			break
		}
		rows = append(rows, cells[:len(c.layout.Names)])
	}
	return rows, nil
}
