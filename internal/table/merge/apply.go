package merge

import (
	"context"
	"errors"
	"maps"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

// A Result must be committed as one snapshot, on top of the one whose files were given.
type Result struct {
	Added, Removed []datafile.File
}

// Apply writes the files that apply the Set to an unpartitioned table. files are all of the table's
// data files, and schema is its newest schema. opts.Key is ignored.
//
// A file is read only if its bounds include a changed key, and at first only its key columns. It is
// rewritten only if it has such a key. Updated rows keep their places, and new keys go to new files
// in the order of the key. So rows of the same age stay together, even if keys are random.
//
// Beside the Set, Apply needs the memory of one datafile.Reader and one datafile.Writer. After an
// error it tries to delete the files that it wrote. It may be called again.
func (s *Set) Apply(ctx context.Context, dir datafile.Dir, schema typed.Type, files []datafile.File, opts datafile.Options) (Result, error) {
	opts.Key = nil
	for _, c := range s.key {
		opts.Key = append(opts.Key, c.id)
	}
	w := datafile.NewWriter(dir, schema, opts)
	defer w.Abort(ctx)
	for _, e := range s.entries {
		e.found = false
	}
	keys := slices.AppendSeq(make([]string, 0, len(s.entries)), maps.Keys(s.entries))
	slices.Sort(keys)

	var removed []datafile.File
	for _, f := range files {
		touched, err := s.touches(ctx, dir, schema, f, keys)
		if touched {
			removed, err = append(removed, f), s.rewrite(ctx, dir, schema, f, w)
		}
		if err != nil {
			return Result{}, err
		}
	}
	for _, k := range keys {
		if err := s.emit(ctx, k, s.entries[k], typed.Value{}, w); err != nil {
			return Result{}, err
		}
	}
	added, err := w.Close(ctx)
	if err != nil {
		return Result{}, err
	}
	return Result{Added: added, Removed: removed}, nil
}

var errFound = errors.New("found a changed key")

// touches reports whether the file must be rewritten. keys are those of the Set, in order.
func (s *Set) touches(ctx context.Context, dir datafile.Dir, schema typed.Type, f datafile.File, keys []string) (bool, error) {
	if s.Rewrite.Row != nil {
		return true, nil
	}
	lower, upper := s.key.bounds(f)
	if i, _ := slices.BinarySearch(keys, lower); i == len(keys) || keys[i] > upper {
		return false, nil
	}
	columns, k := s.key.project(schema)
	err := datafile.Scan(ctx, dir, f, columns, func(row typed.Value) error {
		if s.lookup(k, row) != nil {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

func (s *Set) lookup(k key, row typed.Value) *entry {
	s.buffer = k.encode(s.buffer[:0], row)
	return s.entries[string(s.buffer)]
}

func (s *Set) rewrite(ctx context.Context, dir datafile.Dir, schema typed.Type, f datafile.File, w *datafile.Writer) error {
	if s.Rewrite.Row != nil {
		schema = s.Rewrite.From
	}
	err := datafile.Scan(ctx, dir, f, schema, func(row typed.Value) error {
		if s.Rewrite.Row != nil {
			if row = s.Rewrite.Row(row); !row.Valid {
				return nil
			}
		}
		if e := s.lookup(s.key, row); e != nil {
			return s.emit(ctx, string(s.buffer), e, row, w)
		}
		return w.Write(ctx, datafile.Day{}, row)
	})
	if err != nil {
		return err
	}
	return w.Flush(ctx) // Rows of another file would widen the bounds.
}

// emit writes the new row of e's key, if it has one, at the first call for the key. So duplicates
// that another writer added are dropped.
func (s *Set) emit(ctx context.Context, key string, e *entry, stored typed.Value, w *datafile.Writer) error {
	if e.found {
		return nil
	}
	e.found = true
	s.arena.Reset()
	row := s.resolve(key, e, stored)
	if !row.Valid {
		return nil
	}
	return w.Write(ctx, datafile.Day{}, row)
}
