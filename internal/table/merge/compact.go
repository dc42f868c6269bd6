package merge

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

// maxOpen is the most files that Compact reads at a time.
const maxOpen = 4

// Compact writes the rows of files to files of opts.FileBytes. Each row keeps its day.
//
// Without opts.Key, it reads one file at a time, and the rows of a day keep their order. With it,
// it reads up to four. The rows then come out sorted by key, if each file is sorted and at most
// four overlap at any key. After an error it tries to delete the files that it wrote.
func Compact(ctx context.Context, dir datafile.Dir, schema typed.Type, files []datafile.File, opts datafile.Options) (Result, error) {
	k, err := newKey(schema, opts.Key)
	if err != nil {
		return Result{}, err
	}
	m := merger{dir: dir, schema: schema, key: k}
	defer m.close()
	for _, f := range files {
		lower, _ := k.bounds(f)
		m.waiting = append(m.waiting, &input{file: f, key: []byte(lower)})
	}
	slices.SortStableFunc(m.waiting, compareInputs)

	w := datafile.NewWriter(dir, schema, opts)
	defer w.Abort(ctx)
	for len(m.open)+len(m.waiting) > 0 {
		if err := m.step(ctx, w); err != nil {
			return Result{}, err
		}
	}
	added, err := w.Close(ctx)
	if err != nil {
		return Result{}, err
	}
	return Result{Added: added, Removed: files}, nil
}

// A merger opens each file when the output reaches its lower bound.
type merger struct {
	dir           datafile.Dir
	schema        typed.Type
	key           key
	waiting, open []*input
}

type input struct {
	file   datafile.File
	reader *datafile.Reader
	row    typed.Value
	key    []byte // of row; the file's lower bound while it waits
}

func compareInputs(a, b *input) int {
	return cmp.Or(cmp.Compare(a.file.Day.Days, b.file.Day.Days), bytes.Compare(a.key, b.key))
}

// step writes one row or opens one file.
func (m *merger) step(ctx context.Context, w *datafile.Writer) (err error) {
	if len(m.open) > 0 {
		least := slices.MinFunc(m.open, compareInputs)
		if len(m.waiting) == 0 || len(m.open) == maxOpen || compareInputs(least, m.waiting[0]) <= 0 {
			if err := w.Write(ctx, least.file.Day, least.row); err != nil {
				return err
			}
			return m.advance(least)
		}
	}
	in := m.waiting[0]
	if in.reader, err = datafile.Open(ctx, m.dir, in.file, m.schema); err != nil {
		return err
	}
	m.waiting[0] = nil // or the list would keep the reader's buffers alive
	m.waiting, m.open = m.waiting[1:], append(m.open, in)
	return m.advance(in)
}

func (m *merger) advance(in *input) (err error) {
	if in.row, err = in.reader.Next(); errors.Is(err, io.EOF) {
		in.reader.Close()
		m.open = slices.DeleteFunc(m.open, func(other *input) bool { return other == in })
		return nil
	}
	in.key = m.key.encode(in.key[:0], in.row)
	return err
}

func (m *merger) close() {
	for _, in := range m.open {
		in.reader.Close()
	}
}
