package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/base/humanize"
)

// maxProblemNotes is how many different problems of records `consume` describes.
const maxProblemNotes = 10

// A recordOutput prints the records of `consume`, and counts those that it could not read.
type recordOutput struct {
	app    *app
	print  func(*query.Match) error
	finish func() error // closes a JSON array

	limit, printed    int64 // limit is --number
	undecoded, missed int64 // printed as bytes; not printed
	told              map[string]bool
}

// newRecordOutput returns the output that -o and -f ask for.
func (a *app) newRecordOutput(c *consumeFlags) (*recordOutput, error) {
	o := &recordOutput{app: a, finish: func() error { return nil }, limit: c.number, told: map[string]bool{}}
	asJSON := func(write func(any) error) func(*query.Match) error {
		return func(m *query.Match) error {
			r := admin.RecordOf(m.Readable, m.Schemas)
			if c.registry == "" { // so that `produce` can copy the records
				r = r.WithRaw(m.Written)
			}
			return write(r)
		}
	}
	switch layout := c.format; a.format {
	case "jsonl":
		o.print = asJSON(func(r any) error { return writeJSON(a.out, r, false) })
	case "json":
		write, finish := a.jsonArray()
		o.print, o.finish = asJSON(write), finish
	case "csv":
		o.print, o.finish = a.csvRecords(query.CSV{WithTopic: len(c.topics) > 1 || c.regex || slices.ContainsFunc(c.topics, isGlob)})
	case "name":
		o.print = func(m *query.Match) error {
			_, err := fmt.Fprintln(a.out, m.Name())
			return err
		}
	default:
		if a.format == "wide" {
			layout = "%t-%p@%o %d{go[2006-01-02T15:04:05.000Z07:00]} %k %v\\n"
		}
		f, err := kgo.NewRecordFormatter(layout)
		if err != nil {
			return nil, usagef("-f %s: %s", layout, err)
		}
		var buf []byte
		o.print = func(m *query.Match) error {
			buf = f.AppendRecord(buf[:0], m.Readable)
			_, err := a.out.Write(buf)
			return err
		}
	}
	return o, nil
}

// take prints a match, or says why it cannot.
func (o *recordOutput) take(m *query.Match) error {
	if m.Readable == nil {
		o.missed += 1 + m.Others
		o.tell(m, "is left out")
		return nil
	}
	if m.Problem != "" {
		o.undecoded++
		o.tell(m, "is printed without decoding")
	}
	o.printed++
	return o.print(m)
}

// tell notes the first record that has a problem.
func (o *recordOutput) tell(m *query.Match, what string) {
	if len(o.told) < maxProblemNotes && !o.told[what+m.Problem] {
		o.told[what+m.Problem] = true
		o.app.note("%s %s: %s", m.Name(), what, m.Problem)
	}
}

// isFull reports whether --number is reached.
func (o *recordOutput) isFull() bool { return o.limit > 0 && o.printed >= o.limit }

// end completes the output. It returns err, and an error if a record was not read or not decoded.
func (o *recordOutput) end(err error) error {
	errs := []error{err}
	if err == nil || o.printed > 0 || errors.Is(err, context.Canceled) { // else it would read as an empty result
		errs = append(errs, o.finish())
	}
	if o.missed > 0 {
		errs = append(errs, fmt.Errorf("%s could not be read or decoded, and may match (--registry URL names another schema registry; --decode never compares the bytes)", humanize.Plural(o.missed, "record")))
	}
	if o.undecoded > 0 {
		errs = append(errs, fmt.Errorf("%s could not be decoded (--decode never prints the bytes without an error)", humanize.Plural(o.undecoded, "record")))
	}
	return errors.Join(errs...)
}

// csvRecords returns a function that prints the next row, and one that ends the file.
func (a *app) csvRecords(format query.CSV) (next func(*query.Match) error, end func() error) {
	head := format.Head()
	write := func(row string) error {
		_, err := a.out.WriteString(head + row)
		head = ""
		return err
	}
	next = func(m *query.Match) error { return write(format.Row(new(admin.RecordOf(m.Readable, m.Schemas)))) }
	return next, func() error { return write("") }
}

// jsonArray returns a function that prints the next element of a JSON array, on a line of its own,
// and one that ends the array.
func (a *app) jsonArray() (next func(value any) error, end func() error) {
	separator := "["
	next = func(value any) error {
		a.out.WriteString(separator)
		separator = ","
		return writeJSON(a.out, value, false)
	}
	end = func() error {
		if separator == "[" {
			a.out.WriteString("[")
		}
		_, err := a.out.WriteString("]\n")
		return err
	}
	return next, end
}
