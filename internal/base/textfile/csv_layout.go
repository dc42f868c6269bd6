package textfile

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// lookaheadRows is the number of rows, without empty ones, in which a header is looked for.
const lookaheadRows = 20

var delimiterNames = map[rune]string{',': "a comma", ';': "a semicolon", '\t': "a tab"}

// delimiterLine matches the first line by which Excel is told a delimiter, such as sep=;
var delimiterLine = regexp.MustCompile(`^sep=([,;\t])[ \t]*$`)

// emptyRow matches a row whose cells are all empty, with any delimiter.
var emptyRow = regexp.MustCompile(`^ *("")?( *[,;\t] *("")?)* *$`)

// Columns describes the table that a caller expects. All names are in lower case.
type Columns struct {
	// Required are the names by which a row is recognized as the header, in any order and letter
	// case. If it is empty, the table has no header.
	Required []string
	// Default are the columns of a table without a header. If it is empty, a header is needed.
	Default []string
	// AnyNames says that the table has a header also if no name is Required.
	AnyNames bool
	// Remedy ends the error about a table that seems to have neither a header nor the Default
	// columns. It begins with a semicolon.
	Remedy string
}

// A Layout is the form of a table.
type Layout struct {
	Names      []string   // of the columns, in lower case; empty for a column that only pads
	Headings   []string   // the same as the header spells them; nil without one
	HeaderLine int        // counted from 1; 0 if the table has no header
	HasTitle   bool       // there is text above the header, which is skipped
	Sample     [][]string // the first rows of a table without a header
}

// findLayout sets the delimiter and the layout. The delimiter is the one that splits a row into
// the required names. Only a table without such a header needs chooseDelimiter.
func (c *CSV) findLayout(columns Columns) error {
	delimiters := ",;\t"
	for len(c.ahead) < lookaheadRows {
		row, err := c.readRow()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if declared := delimiterLine.FindStringSubmatch(row.lines[0]); declared != nil && len(c.ahead) == 0 {
			delimiters = declared[1]
			continue
		}
		for _, c.delimiter = range delimiters {
			cells := c.cells(row, c.delimiter)
			names := columnNames(cells)
			isMissing := func(name string) bool { return !slices.Contains(names, name) }
			if len(columns.Required) > 0 && !slices.ContainsFunc(columns.Required, isMissing) {
				return c.useHeader(row.line, cells)
			}
		}
		if !emptyRow.MatchString(row.lines[0]) {
			c.ahead = append(c.ahead, row)
		}
	}
	if len(c.ahead) == 0 {
		return nil
	}
	if columns.AnyNames && len(columns.Required) == 0 {
		return c.findAnyHeader(delimiters, columns.Remedy)
	}
	if c.line, c.Names = c.ahead[0].line, columns.Default; len(c.Names) == 0 {
		return c.Errorf("the table needs a header that names %s", strings.Join(columns.Required, " and "))
	}
	return c.chooseDelimiter(delimiters, columns.Remedy)
}

// findAnyHeader takes as the header the first row that has several cells with text, by the
// delimiter with which the most rows below it have its width. Without such a row the table has one
// column.
func (c *CSV) findAnyHeader(delimiters, remedy string) error {
	var header, most int
	var rival rune
	c.delimiter = rune(delimiters[0])
	for _, delimiter := range delimiters {
		first := slices.IndexFunc(c.ahead, func(row rowText) bool {
			return len(slices.DeleteFunc(c.cells(row, delimiter), func(cell string) bool { return cell == "" })) > 1
		})
		if first < 0 {
			continue
		}
		width, fitting := len(columnNames(c.cells(c.ahead[first], delimiter))), 0
		for _, row := range c.ahead[first:] {
			if hasWidth(c.cells(row, delimiter), width) {
				fitting++
			}
		}
		if fitting > most {
			c.delimiter, header, most, rival = delimiter, first, fitting, 0
		} else if fitting == most {
			rival = delimiter
		}
	}
	row, below := c.ahead[header], c.ahead[header+1:]
	cells := c.cells(row, c.delimiter)
	c.line, c.ahead = row.line, c.ahead[:header]
	switch i := slices.IndexFunc(cells, func(cell string) bool { return cell != "" && !strings.ContainsFunc(cell, unicode.IsLetter) }); {
	case cells == nil:
		return c.Errorf(causeQuote)
	case rival != 0:
		return c.Errorf("the delimiter may be %s or %s; add a first line such as sep=;", delimiterNames[c.delimiter], delimiterNames[rival])
	case i >= 0:
		return c.Errorf("the line may be a header or a row, since %.40q is no word%s", cells[i], remedy)
	}
	err := c.useHeader(row.line, cells)
	c.ahead = below
	return err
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

// useHeader takes the cells on a line as the header, and skips the rows above it as a title.
func (c *CSV) useHeader(line int, cells []string) error {
	names := columnNames(cells)
	for i, name := range names {
		if c.line = line; name != "" && slices.Contains(names[:i], name) {
			return c.Errorf("the header has two columns named %q", name)
		}
	}
	for _, row := range c.ahead {
		if c.line = row.line; len(names) > 1 && len(columnNames(c.cells(row, c.delimiter))) == len(names) {
			return c.Errorf("the line may be a title or a row, because the header is on line %d; remove it, or move it below the header", line)
		}
	}
	c.Layout, c.ahead = Layout{Names: names, Headings: cells[:len(names)], HeaderLine: line, HasTitle: len(c.ahead) > 0}, nil
	return nil
}

// chooseDelimiter takes the delimiter with which the most rows at the start have the right width.
func (c *CSV) chooseDelimiter(delimiters, remedy string) error {
	var rival rune
	isMisquoted := true // the first row is, whatever the delimiter
	for _, delimiter := range delimiters {
		isMisquoted = isMisquoted && c.cells(c.ahead[0], delimiter) == nil
		var rows [][]string
		for _, row := range c.ahead {
			cells := c.cells(row, delimiter)
			// A tab that ends a line may be a trailing blank, so it is no rival to a comma.
			if !hasWidth(cells, len(c.Names)) || delimiter == '\t' && len(c.Sample) > 0 && hasWidth(cells, 1) {
				break
			}
			rows = append(rows, cells[:len(c.Names)])
		}
		if len(rows) > len(c.Sample) {
			c.delimiter, c.Sample, rival = delimiter, rows, 0
		} else if len(rows) == len(c.Sample) {
			rival = delimiter
		}
	}
	switch {
	case len(c.Sample) == 0 && isMisquoted:
		return c.Errorf(causeQuote)
	case len(c.Sample) == 0:
		return c.Errorf("the line is neither a header nor a row of %s, separated by commas, semicolons or tabs%s", strings.Join(c.Names, ","), remedy)
	case rival != 0:
		return c.Errorf("the delimiter may be %s or %s; add a header, or a first line such as sep=;", delimiterNames[c.delimiter], delimiterNames[rival])
	}
	return nil
}
