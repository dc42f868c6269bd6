package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"ottla/internal/base/quote"
)

// A column of a table. Wide ones appear with -o wide only.
type column[T any] struct {
	title string
	cell  func(T) string
	right bool // numbers
	wide  bool
}

// A listing says how a list of T is printed.
type listing[T any] struct {
	columns []column[T]
	name    func(T) string // for -o name
	empty   string         // told to people when there is nothing
}

// show prints rows in the form that -o asks for.
func (l listing[T]) show(a *app, rows []T) error {
	return printList(a, rows, l.name, func() {
		if len(rows) > 0 {
			l.table(a.out, rows, a.format == "wide")
		} else if l.empty != "" {
			a.note("%s", l.empty)
		}
	})
}

// on returns [listing.show] for an app.
func (l listing[T]) on(a *app) func([]T) error {
	return func(rows []T) error { return l.show(a, rows) }
}

func (l listing[T]) table(w io.Writer, rows []T, wide bool) {
	var columns []column[T]
	for _, c := range l.columns {
		if wide || !c.wide {
			columns = append(columns, c)
		}
	}
	cells := make([][]string, len(rows)+1)
	for _, c := range columns {
		cells[0] = append(cells[0], c.title)
	}
	for i, row := range rows {
		for _, c := range columns {
			cells[i+1] = append(cells[i+1], c.cell(row))
		}
	}
	right := make([]bool, len(columns))
	for i, c := range columns {
		right[i] = c.right
	}
	writeTable(w, cells, right)
}

// writeTable prints a table. Columns are two blanks apart. Control characters are quoted.
func writeTable(w io.Writer, cells [][]string, right []bool) {
	widths := make([]int, len(right))
	for _, row := range cells {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(quote.Text(cell)))
		}
	}
	for _, row := range cells {
		var line strings.Builder
		for i, cell := range row {
			cell = quote.Text(cell)
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if right[i] {
				line.WriteString(pad + cell)
			} else {
				line.WriteString(cell + pad)
			}
			line.WriteString("  ")
		}
		fmt.Fprintln(w, strings.TrimRight(line.String(), " "))
	}
}

// text returns stdout for lines that people read. Only records, JSON and generated files bypass it.
func (a *app) text() io.Writer { return quote.Lines(a.out) }

// showOne prints a single result in the form that -o asks for. human writes it for people, one
// line with each Write: see [quote.Lines].
func (a *app) showOne(value any, name string, human func(w io.Writer)) error {
	switch a.format {
	case "json":
		return writeJSON(a.out, value, true)
	case "jsonl":
		return writeJSON(a.out, value, false)
	case "name":
		fmt.Fprintln(a.text(), name)
		return nil
	}
	human(a.text())
	return nil
}

// showLine is like showOne for a result that people see as one line.
func (a *app) showLine(value any, name, line string) error {
	return a.showOne(value, name, func(w io.Writer) { _, _ = fmt.Fprintln(w, line) }) // Run reports a failed write
}

// lines prints a list of results in the form that -o asks for. text returns the name of a result,
// and the one line that people see.
func lines[T any](a *app, values []T, text func(T) (name, line string)) error {
	name := func(v T) string { name, _ := text(v); return name }
	return printList(a, values, name, func() {
		for _, v := range values {
			_, line := text(v)
			fmt.Fprintln(a.text(), line)
		}
	})
}

// blocks is like lines for results of several lines. write prints one line with each Write.
func blocks[T any](a *app, values []T, name func(T) string, write func(io.Writer, T)) error {
	return printList(a, values, name, func() {
		for _, v := range values {
			write(a.text(), v)
		}
	})
}

// printList prints a list of results in the form that -o asks for. human writes it for people.
func printList[T any](a *app, values []T, name func(T) string, human func()) error {
	switch a.format {
	case "json":
		if values == nil {
			values = []T{} // and not null
		}
		return writeJSON(a.out, values, true)
	case "jsonl":
		for _, v := range values {
			if err := writeJSON(a.out, v, false); err != nil {
				return err
			}
		}
	case "name":
		for _, v := range values {
			fmt.Fprintln(a.text(), name(v))
		}
	default:
		human()
	}
	return nil
}

func writeJSON(w io.Writer, value any, indented bool) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	if indented {
		enc.SetIndent("", "  ")
	}
	return enc.Encode(value)
}
