package merge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
	"ottla/test/testenv"
)

// A table is a list of files, and a store that calls a hook before each read and write.
type table struct {
	objstore.Store
	t      *testing.T
	hook   func(op, name string) error
	schema typed.Type
	key    []int
	files  []datafile.File
}

func newTable(t *testing.T, key []int, kinds ...typed.Kind) *table {
	tb := &table{t: t, key: key, Store: objstore.NewDirectory(vfs.NewMem(), "/store"), schema: typed.Type{Kind: typed.Struct}}
	tb.hook = func(_, _ string) error { return nil }
	for _, kind := range kinds {
		tb.addColumn(kind)
	}
	return tb
}

func (tb *table) addColumn(kind typed.Kind) {
	id := len(tb.schema.Fields) + 1
	tb.schema.Fields = append(tb.schema.Fields, typed.Field{Name: fmt.Sprint("f", id), ID: id, Type: typed.Type{Kind: kind, Precision: 9}})
}

func (tb *table) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if err := tb.hook("get", name); err != nil {
		return nil, err
	}
	return tb.Store.Get(ctx, name, off, n)
}

// Put loses its response if the hook fails.
func (tb *table) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	return errors.Join(tb.hook("put", name), tb.Store.Put(ctx, name, data, size))
}

func (tb *table) dir() datafile.Dir { return datafile.Dir{Location: "s3://b/t", Store: tb} }

func (tb *table) check(err error) {
	tb.t.Helper()
	if err != nil {
		tb.t.Fatal(err)
	}
}

func (tb *table) newSet() *Set {
	s, err := NewSet(tb.schema, tb.key)
	tb.check(err)
	return s
}

func (tb *table) apply(s *Set) (Result, error) {
	return s.Apply(tb.t.Context(), tb.dir(), tb.schema, tb.files, datafile.Options{})
}

func (tb *table) compact(files []datafile.File) (Result, error) {
	return Compact(tb.t.Context(), tb.dir(), tb.schema, files, datafile.Options{Key: tb.key, FileBytes: 1 << 20})
}

func (tb *table) commit(r Result, err error) Result {
	tb.t.Helper()
	tb.check(err)
	tb.files = slices.Concat(tb.files, r.Added)
	for _, f := range r.Removed {
		tb.files = slices.DeleteFunc(tb.files, func(g datafile.File) bool { return g.Location == f.Location })
		tb.check(tb.dir().Delete(tb.t.Context(), f.Location))
	}
	return r
}

// appendFile adds a file as another program would.
func (tb *table) appendFile(day datafile.Day, rows ...typed.Value) {
	w := datafile.NewWriter(tb.dir(), tb.schema, datafile.Options{})
	for _, row := range rows {
		tb.check(w.Write(tb.t.Context(), day, row))
	}
	files, err := w.Close(tb.t.Context())
	tb.commit(Result{Added: files}, err)
}

func (tb *table) rows() (rows []string) {
	for _, f := range tb.files {
		tb.check(datafile.Scan(tb.t.Context(), tb.dir(), f, tb.schema, func(row typed.Value) error {
			rows = append(rows, tb.schema.Format(row))
			return nil
		}))
	}
	return rows
}

func numbers(ns ...int) typed.Value {
	row := typed.ItemsValue(nil)
	for _, n := range ns {
		row.Items = append(row.Items, typed.IntValue(int64(n)))
	}
	return row
}

// A simulation changes a table and a map alike. The first two columns are the key.
type simulation struct {
	*table
	*rand.Rand
	model map[string]typed.Value
}

func (s *simulation) randomRow() (key string, row typed.Value) {
	long := strings.Repeat("k", 300)
	row.Valid = true
	for _, f := range s.schema.Fields {
		var v typed.Value
		switch n := s.IntN(8); {
		case s.IntN(20) == 0:
		case f.Type.Kind == typed.String:
			v = typed.BytesValue([]byte([]string{"", "\x00", "\x00\x01", "a", "a\x00", "é", long + "1", long + "2"}[n]))
		case f.Type.Kind == typed.Decimal:
			v, _ = typed.ParseDecimal(fmt.Append(nil, (n-4)*100), f.Type, new(typed.Arena))
		case f.Type.Kind == typed.Double:
			v = typed.FloatValue(float64(n - 4))
		default:
			v = typed.IntValue(int64(n - 4))
		}
		row.Items = append(row.Items, v)
	}
	return s.schema.Format(typed.ItemsValue(row.Items[:2])), row
}

func (s *simulation) change(set *Set) {
	key, row := s.randomRow()
	switch n := s.IntN(50); {
	case n == 0:
		s.addColumn(typed.String)
		for key, row := range s.model {
			s.model[key] = typed.ItemsValue(append(row.Items, typed.Value{}))
		}
		if first := &s.schema.Fields[0].Type; first.Kind == typed.Int {
			first.Kind = typed.Long
		} else {
			first.Precision = 30
		}
	case n < 12:
		set.Delete(row)
		delete(s.model, key)
	default:
		want := typed.ItemsValue(slices.Clone(row.Items))
		var keep []int
		for i := 2; i < len(row.Items); i++ {
			if s.IntN(3) == 0 {
				if keep = append(keep, i); s.model[key].Valid {
					want.Items[i] = s.model[key].Items[i]
				}
			}
		}
		set.Upsert(row, keep)
		s.model[key] = want
	}
}

// shuffle rewrites the table into unsorted, overlapping files, some without statistics.
func (s *simulation) shuffle() {
	s.commit(Result{Removed: s.files}, nil)
	var rows []typed.Value
	for _, key := range slices.Sorted(maps.Keys(s.model)) {
		rows = slices.Insert(rows, s.IntN(len(rows)+1), s.model[key])
	}
	for part := range slices.Chunk(rows, 2+s.IntN(8)) {
		s.appendFile(datafile.Day{}, part...)
		delete(s.files[len(s.files)-1].Columns, s.IntN(6))
	}
}

// withFault fails one request of the store, and then tries again.
func (s *simulation) withFault(run func() (Result, error)) {
	countdown, fault := s.IntN(15), errors.New("the store is away")
	s.hook = func(_, _ string) error {
		if countdown--; countdown == 0 {
			return fault
		}
		return nil
	}
	result, err := run()
	if countdown = 0; errors.Is(err, fault) {
		result, err = run()
	}
	s.commit(result, err)
}

func TestAgainstMap(t *testing.T) {
	kinds := []typed.Kind{typed.Int, typed.String, typed.Decimal, typed.Double}
	for seed := range uint64(16) {
		s := simulation{newTable(t, []int{1, 2}, kinds[seed%4], kinds[seed/4%4], typed.Long), rand.New(rand.NewPCG(seed, 0)), map[string]typed.Value{}}
		for step := range 25 {
			switch s.IntN(8) {
			case 0:
				s.shuffle()
			case 1:
				s.withFault(func() (Result, error) { return s.compact(s.files[len(s.files)/3:]) })
			default:
				set := s.newSet()
				for range 1 << s.IntN(7) {
					s.change(set)
				}
				s.withFault(func() (Result, error) { return s.apply(set) })
			}
			var want []string
			for _, row := range s.model {
				want = append(want, s.schema.Format(row))
			}
			slices.Sort(want)
			if got := slices.Sorted(slices.Values(s.rows())); !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d:\n got %q\nwant %q", seed, step, got, want)
			}
		}
		if objects := maps.Collect(s.List(t.Context(), "")); len(objects) != len(s.files) {
			t.Errorf("seed %d: the store has %d objects for %d files", seed, len(objects), len(s.files))
		}
	}
}

func TestOnlyFilesWithChangedKeysAreRewritten(t *testing.T) {
	tb := newTable(t, []int{1}, typed.Long, typed.Long)
	for i := range 30 {
		tb.appendFile(datafile.Day{}, numbers(10*i), numbers(10*i+9))
	}
	set := tb.newSet()
	for _, key := range []int{301, 299, 300, 55} { // 55 is within the bounds of a file, but new.
		set.Upsert(numbers(key, 1), nil)
	}
	read := map[string]bool{}
	tb.hook = func(op, name string) error {
		if op == "get" {
			read[name] = true
		}
		return nil
	}
	if r := tb.commit(tb.apply(set)); len(read) != 2 || len(r.Removed) != 1 || len(r.Added) != 2 {
		t.Errorf("read %d files, removed %d, added %d; want 2, 1, 2", len(read), len(r.Removed), len(r.Added))
	}
	want := "[{f1: 290, f2: null} {f1: 299, f2: 1} {f1: 55, f2: 1} {f1: 300, f2: 1} {f1: 301, f2: 1}]"
	if got := fmt.Sprint(tb.rows()[58:]); got != want {
		t.Errorf("the new files have %s, want %s", got, want)
	}
}

func TestDuplicatesOfAChangedKeyAreDropped(t *testing.T) {
	tb := newTable(t, []int{1}, typed.Long, typed.Long)
	for i := range 2 {
		tb.appendFile(datafile.Day{}, numbers(1, i), numbers(2, i))
	}
	set := tb.newSet()
	set.Upsert(numbers(1, 9), nil)
	set.Delete(numbers(2))
	tb.commit(tb.apply(set))
	if got := fmt.Sprint(tb.rows()); got != "[{f1: 1, f2: 9}]" {
		t.Errorf("the table has %s", got)
	}
}

func TestCompact(t *testing.T) {
	for want, key := range map[string][]int{"1 2 3 4 5 6 0": {1}, "5 6 1 3 2 4 0": nil} {
		tb := newTable(t, key, typed.Long)
		first, second := datafile.Day{Valid: true, Days: 1}, datafile.Day{Valid: true, Days: 2}
		tb.appendFile(first, numbers(5), numbers(6))
		tb.appendFile(second, numbers(0))
		tb.appendFile(first, numbers(1), numbers(3))
		tb.appendFile(first, numbers(2), numbers(4))
		tb.commit(tb.compact(tb.files))
		got := strings.NewReplacer("{f1: ", "", "}", "").Replace(strings.Join(tb.rows(), " "))
		if got != want || len(tb.files) != 2 || tb.files[0].Day != first || tb.files[1].Day != second || tb.files[1].Rows != 1 {
			t.Errorf("key %v: rows %s, want %s; files %v", key, got, want, tb.files)
		}
	}
}

// rewriteHeap returns the memory that it takes to rewrite every file of a table.
func rewriteHeap(t *testing.T, files, rowsPerFile int) (peak int64) {
	tb := newTable(t, []int{1}, typed.Long, typed.Long)
	tb.Store = objstore.NewDirectory(vfs.OS, t.TempDir())
	updates := tb.newSet()
	for f := range files {
		before, set := testenv.LiveHeap(), tb.newSet()
		for i := range rowsPerFile {
			set.Upsert(numbers(f*rowsPerFile+i, i*i), nil)
		}
		if used := testenv.LiveHeap() - before; used > set.Bytes() {
			t.Errorf("the set takes %d bytes, and reports %d", used, set.Bytes())
		}
		tb.commit(tb.apply(set))
		updates.Delete(numbers(f * rowsPerFile))
	}
	before := testenv.LiveHeap()
	tb.hook = func(_, _ string) error {
		peak = max(peak, testenv.LiveHeap()-before)
		return nil
	}
	if r := tb.commit(tb.apply(updates)); len(r.Removed) != files {
		t.Errorf("%d of %d files were rewritten", len(r.Removed), files)
	}
	return peak
}

func TestMemoryDoesNotGrowWithTheTable(t *testing.T) {
	if small, large := rewriteHeap(t, 2, 5000), rewriteHeap(t, 20, 5000); large > small*5/4 {
		t.Errorf("ten times the rows take %d bytes instead of %d", large, small)
	}
}
