package datafile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/schema/typed"
	"ottla/test/testenv"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func memoryDir() Dir {
	return Dir{Location: "s3://bucket/lake/t", Prefix: "t", Store: objstore.NewDirectory(vfs.NewMem(), "/store")}
}

func field(id int, kind typed.Kind, fields ...typed.Field) typed.Field {
	return typed.Field{Name: fmt.Sprint("f", id), ID: id, Type: typed.Type{Kind: kind, Fields: fields}}
}

func decimal(id, precision int) typed.Field {
	return typed.Field{Name: fmt.Sprint("f", id), ID: id, Type: typed.DecimalOf(precision, 2)}
}

func structOf(fields ...typed.Field) typed.Type { return field(0, typed.Struct, fields...).Type }
func items(values ...typed.Value) typed.Value   { return typed.ItemsValue(values) }
func text(s string) typed.Value                 { return typed.BytesValue([]byte(s)) }

func write(t *testing.T, dir Dir, schema typed.Type, opts Options, rows ...typed.Value) []File {
	t.Helper()
	w := NewWriter(dir, schema, opts)
	defer w.Abort(t.Context())
	for _, row := range rows {
		check(t, w.Write(t.Context(), Day{}, row))
	}
	files, err := w.Close(t.Context())
	check(t, err)
	return files
}

func read(t *testing.T, dir Dir, f File, schema typed.Type) (rows []string, err error) {
	err = Scan(t.Context(), dir, f, schema, func(row typed.Value) error {
		rows = append(rows, schema.Format(row))
		return nil
	})
	return rows, err
}

func contents(t *testing.T, dir Dir, f File) []byte {
	t.Helper()
	name, err := dir.Name(f.Location)
	check(t, err)
	data := make([]byte, f.Bytes)
	_, err = (&object{ctx: t.Context(), store: dir.Store, name: name}).ReadAt(data, 0)
	check(t, err)
	return data
}

type generator struct {
	*rand.Rand
	lastID int
}

func (g *generator) field(kind typed.Kind, depth int) typed.Field {
	g.lastID++
	f := field(g.lastID, kind)
	f.Name, f.Required = fmt.Sprintf("%c, é%d", 'a'+g.IntN(26), f.ID), g.IntN(4) == 0
	child := func() typed.Field {
		if depth < 3 && g.IntN(3) == 0 {
			return g.field(typed.Struct+typed.Kind(g.IntN(3)), depth+1)
		}
		return g.field(1+typed.Kind(g.IntN(int(typed.Binary))), depth+1)
	}
	switch kind {
	case typed.Decimal:
		f.Type = typed.DecimalOf(2+g.IntN(37), 2)
	case typed.Struct:
		for range 1 + g.IntN(12/(1+3*depth)) {
			f.Type.Fields = append(f.Type.Fields, child())
		}
	case typed.List:
		f.Type.Fields = []typed.Field{child()}
	case typed.Map:
		f.Type.Fields = []typed.Field{g.field(typed.String, depth), child()}
		f.Type.Fields[0].Required = true
	}
	return f
}

func (g *generator) text(n int, alphabet ...string) typed.Value {
	var b []byte
	for range n {
		b = append(b, alphabet[g.IntN(len(alphabet))]...)
	}
	return typed.BytesValue(b)
}

func (g *generator) value(f typed.Field) typed.Value {
	if !f.Required && g.IntN(4) == 0 {
		return typed.Value{}
	}
	switch f.Type.Kind {
	case typed.Bool:
		return typed.IntValue(g.Int64N(2))
	case typed.Int, typed.Date:
		return typed.IntValue(int64(int32(g.Uint32())))
	case typed.Long, typed.Time, typed.Timestamp, typed.TimestampTZ:
		return typed.IntValue(int64(g.Uint64()))
	case typed.Float, typed.Double:
		return typed.FloatValue([]float64{math.NaN(), math.Inf(1), 0, math.Copysign(0, -1), float64(float32(g.NormFloat64()))}[g.IntN(5)])
	case typed.Decimal:
		number := slices.Concat(g.text(1, "-", "").Bytes, g.text(1+g.IntN(f.Type.Precision), "0", "9", "9").Bytes, []byte("e-2"))
		v, _ := typed.ParseDecimal(number, f.Type, new(typed.Arena))
		return v
	case typed.String:
		return g.text(g.IntN(20), "a", "\x7f", "é", "\ud7ff", "\U0010ffff")
	case typed.UUID:
		return g.text(16, "\x00", "\x7f", "\xff")
	case typed.Binary:
		return g.text(g.IntN(50), "\x00", "\xff", "\xff")
	}
	v, n := items(), 1
	if f.Type.Kind != typed.Struct {
		n = g.IntN(4)
	}
	for _, child := range slices.Repeat(f.Type.Fields, n) {
		v.Items = append(v.Items, g.value(child))
	}
	return v
}

func randomTable(seed uint64) (schema typed.Type, rows []typed.Value) {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	root := g.field(typed.Struct, 0)
	root.Required = true
	for range []int{1, 3, 50, 1500}[seed%4] {
		rows = append(rows, g.value(root))
	}
	return root.Type, rows
}

// Each seed has its own bubble, which fails if a codec's channel outlives one.
func TestRoundTrip(t *testing.T) {
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			schema, rows := randomTable(seed)
			dir := memoryDir()
			for _, f := range write(t, dir, schema, Options{FileBytes: 64 << 10}, rows...) {
				got, err := read(t, dir, f, schema)
				check(t, err)
				for i, row := range got {
					if want := schema.Format(rows[i]); row != want {
						t.Fatalf("seed %d: row %d is\n%s, want\n%s", seed, i, row, want)
					}
				}
				checkStats(t, f, typed.Field{Type: schema}, rows[:len(got)])
				rows = rows[len(got):]
			}
			if len(rows) > 0 {
				t.Fatalf("seed %d: %d rows are missing", seed, len(rows))
			}
		})
	}
}

func compare(t typed.Type, a, b typed.Value) int {
	switch t.Kind {
	case typed.Float, typed.Double:
		return cmp.Or(cmp.Compare(a.Float(), b.Float()), cmp.Compare(a.Int, b.Int))
	case typed.Decimal:
		x, _ := new(big.Rat).SetString(t.Format(a))
		y, _ := new(big.Rat).SetString(t.Format(b))
		return x.Cmp(y)
	}
	return cmp.Or(cmp.Compare(a.Int, b.Int), bytes.Compare(a.Bytes, b.Bytes))
}

func checkStats(t *testing.T, file File, f typed.Field, values []typed.Value) {
	values = slices.DeleteFunc(slices.Clone(values), func(v typed.Value) bool { return !v.Valid })
	kind := f.Type.Kind
	for i := 0; kind == typed.Struct && i < len(f.Type.Fields); i++ {
		var column []typed.Value
		for _, v := range values {
			column = append(column, v.Items[i])
		}
		checkStats(t, file, f.Type.Fields[i], column)
	}
	if kind.Nested() {
		return
	}
	s, nulls, nans := file.Columns[f.ID], file.Rows-int64(len(values)), int64(Unknown)
	if kind == typed.Float || kind == typed.Double {
		values = slices.DeleteFunc(values, func(v typed.Value) bool { return math.IsNaN(v.Float()) })
		nans = file.Rows - nulls - int64(len(values))
	}
	if s.Values != file.Rows || s.Nulls != nulls || s.NaNs != nans || (s.Lower == nil) != (len(values) == 0) {
		t.Fatalf("%s: %+v, want %d nulls and %d NaNs of %d", f.Type, s, nulls, nans, file.Rows)
	}
	for sign, bound := range map[int][]byte{-1: s.Lower, 1: s.Upper} {
		if len(values) == 0 {
			break
		}
		extreme := slices.MaxFunc(values, func(a, b typed.Value) int { return sign * compare(f.Type, a, b) })
		want := 0
		if len(extreme.Bytes) > boundBytes {
			want = sign
		}
		if bound == nil && want > 0 {
			continue // The prefix has no successor.
		}
		if compare(f.Type, Bound(kind, bound), extreme) != want || kind == typed.String && !utf8.Valid(bound) {
			t.Fatalf("%s: the bound of %s is %x", f.Type, f.Type.Format(extreme), bound)
		}
	}
}

// The expected bytes follow from appendix D of the Iceberg specification.
func TestBoundsAreInIcebergsForm(t *testing.T) {
	long := strings.Repeat("a", boundBytes-1)
	for _, c := range []struct {
		field        typed.Field
		value        typed.Value
		lower, upper string
	}{
		{field(1, typed.Date), typed.IntValue(-2), "\xfe\xff\xff\xff", ""},
		{field(1, typed.Long), typed.IntValue(258), "\x02\x01\x00\x00\x00\x00\x00\x00", ""},
		{field(1, typed.Float), typed.FloatValue(-1), "\x00\x00\x80\xbf", ""},
		{decimal(1, 30), text("\x00\x80"), "\x00\x80", ""},
		{field(1, typed.String), text(long + "é"), long, long[1:] + "b"},
		{field(1, typed.Binary), text(long + "\xff\x00"), long + "\xff", long[1:] + "b"},
		{field(2, typed.String), text(long + "the key"), long + "the key", ""},
	} {
		s := write(t, memoryDir(), structOf(c.field), Options{Key: []int{2}}, items(c.value))[0].Columns[c.field.ID]
		if upper := cmp.Or(c.upper, c.lower); string(s.Lower) != c.lower || string(s.Upper) != upper {
			t.Errorf("%s: bounds %q and %q, want %q and %q", c.field.Type, s.Lower, s.Upper, c.lower, upper)
		}
	}
}

func TestReadWithNewerSchema(t *testing.T) {
	dir, one := memoryDir(), typed.IntValue(1)
	old := structOf(field(1, typed.Int), field(2, typed.Float), decimal(3, 5), field(4, typed.String),
		field(5, typed.List, field(6, typed.Struct, field(7, typed.List, field(8, typed.Int)))), field(9, typed.Struct))
	f := write(t, dir, old, Options{},
		items(typed.IntValue(-1), typed.FloatValue(0.5), text("\xff"), text("dropped"), items(items(items(one, one)), null, items()), items()),
		items(one))[0]
	renamed := field(1, typed.Long)
	renamed.Name = "f4"
	got, err := read(t, dir, f, structOf(decimal(3, 30), field(10, typed.String), field(2, typed.Double), renamed,
		field(5, typed.List, field(6, typed.Struct, field(11, typed.Int)))))
	want := []string{
		"{f3: -0.01, f10: null, f2: 0.5, f4: -1, f5: [{f11: null}, null, {f11: null}]}",
		"{f3: null, f10: null, f2: null, f4: 1, f5: null}",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	for _, wrong := range []typed.Field{field(1, typed.String), decimal(1, 5), decimal(3, 4), field(3, typed.Int), field(5, typed.Int)} {
		if _, err := read(t, dir, f, structOf(wrong)); !errors.Is(err, ErrUnreadable) {
			t.Errorf("field %d as %s: %v", wrong.ID, wrong.Type, err)
		}
	}
	withoutIDs := write(t, dir, structOf(field(0, typed.Int)), Options{}, items(one))[0]
	if _, err := read(t, dir, withoutIDs, old); !errors.Is(err, ErrUnreadable) {
		t.Errorf("a file without field ids: %v", err)
	}
}

// A rewrite deletes its source, so a damaged file must never look like a shorter or different one.
func TestCorruptFile(t *testing.T) {
	dir, schema := memoryDir(), structOf(field(1, typed.Long), field(2, typed.List, field(3, typed.String)))
	f := write(t, dir, schema, Options{}, items(typed.IntValue(7), items(text("a"), text("b"))), items(), items(typed.IntValue(8)))[0]
	want, err := read(t, dir, f, schema)
	check(t, err)
	data := contents(t, dir, f)
	for i := range data {
		damaged := slices.Clone(data)
		damaged[i] ^= 2
		check(t, dir.Put(t.Context(), f.Location, damaged))
		got, err := read(t, dir, f, schema)
		if !errors.Is(err, ErrUnreadable) && (err != nil || !slices.Equal(got, want)) {
			t.Errorf("byte %d: %q, %v", i, got, err)
		}
	}
}

// A flakyStore fails one Get as a closed connection does.
type flakyStore struct {
	objstore.Store
	countdown int
}

func (s *flakyStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if s.countdown--; s.countdown == 0 {
		return nil, fmt.Errorf("GET: %w", io.EOF)
	}
	return s.Store.Get(ctx, name, off, n)
}

func TestLargeFileAndFailingStore(t *testing.T) {
	dir, schema := memoryDir(), structOf(field(1, typed.Binary))
	data := make([]byte, rowGroupBytes*3/2)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	var rows []typed.Value
	for value := range slices.Chunk(data, 10_000) {
		rows = append(rows, items(typed.BytesValue(value)))
	}
	f := write(t, dir, schema, Options{}, rows...)[0]
	store := &flakyStore{Store: dir.Store}
	dir.Store = store
	for n := 1; store.countdown <= 0; n++ {
		store.countdown = n
		var got []byte
		err := Scan(t.Context(), dir, f, schema, func(row typed.Value) error {
			got = append(got, row.Items[0].Bytes...)
			return nil
		})
		if failed := store.countdown <= 0; failed != (err != nil) || !failed && !bytes.Equal(got, data) ||
			errors.Is(err, io.EOF) || errors.Is(err, ErrUnreadable) {
			t.Fatalf("request %d fails: %d bytes, %v", n, len(got), err)
		}
	}
}

func TestInvalidRowAndAbort(t *testing.T) {
	schema := structOf(field(1, typed.Int), field(2, typed.UUID), decimal(3, 2))
	schema.Fields[0].Required = true
	one := typed.IntValue(1)
	for i, row := range []typed.Value{items(), items(typed.IntValue(1 << 31)), items(one, text("short")), items(one, null, text("ab"))} {
		dir := memoryDir()
		w := NewWriter(dir, schema, Options{})
		check(t, w.Write(t.Context(), Day{}, items(one)))
		check(t, w.Flush(t.Context()))
		err := w.Write(t.Context(), Day{}, row)
		if _, closeErr := w.Close(t.Context()); !errors.Is(err, ErrInvalidRow) || closeErr == nil {
			t.Errorf("row %d: Write: %v, Close: %v", i, err, closeErr)
		}
		w.Abort(t.Context())
		for object, err := range dir.Store.List(t.Context(), "") {
			if err != nil {
				t.Error(err)
			}
			t.Errorf("%s is left", object.Name)
		}
	}
}

type discardStore struct{ objstore.Store }

func (discardStore) Put(context.Context, string, io.ReaderAt, int64) error { return nil }

func TestWriterMemory(t *testing.T) {
	const limit = 16 << 20
	for _, c := range []struct{ columns, valueBytes, days, rows int }{
		{16, 30, 1, 50_000}, {200, 20, 1, 3000}, {2, 100_000, 1, 150}, {16, 30, 3, 30_000}, {16, 30, 100, 2000},
	} {
		schema, row := structOf(), items()
		for i := range c.columns {
			schema.Fields = append(schema.Fields, field(i+1, typed.String))
			row.Items = append(row.Items, typed.BytesValue(make([]byte, c.valueBytes)))
		}
		random, before, peak := rand.NewChaCha8([32]byte{}), testenv.LiveHeap(), int64(0)
		w := NewWriter(Dir{Location: "s3://b", Store: discardStore{}}, schema, Options{MemoryBytes: limit})
		unwritten := map[Day]int64{}
		for i := range c.rows {
			for _, v := range row.Items {
				_, _ = random.Read(v.Bytes)
			}
			day := Day{true, int32(i % c.days)}
			unwritten[day]++
			check(t, w.Write(t.Context(), day, row))
			if i%(c.rows/20) == 0 {
				peak = max(peak, testenv.LiveHeap()-before)
			}
		}
		files, err := w.Close(t.Context())
		check(t, err)
		t.Logf("%+v: %d files, %d KiB of heap", c, len(files), peak>>10)
		if peak > limit*5/4 {
			t.Errorf("%+v: the heap grew by %d bytes, with a limit of %d", c, peak, limit)
		}
		if len(files) > c.days+10 {
			t.Errorf("%+v: %d files", c, len(files))
		}
		for _, f := range files {
			if unwritten[f.Day] -= f.Rows; unwritten[f.Day] == 0 {
				delete(unwritten, f.Day)
			}
		}
		if len(unwritten) > 0 {
			t.Errorf("%+v: the days lack rows: %v", c, unwritten)
		}
	}
}

func TestWriterYieldsForEachPage(t *testing.T) {
	yields, schema := 0, structOf(field(1, typed.Binary), field(2, typed.Binary), field(3, typed.Binary))
	write(t, memoryDir(), schema, Options{Yield: func() { yields++ }}, items(text("a"), text("b"), text("c")))
	if yields < len(schema.Fields) {
		t.Errorf("%d yields for the pages of %d columns", yields, len(schema.Fields))
	}
}

func TestDir(t *testing.T) {
	for _, c := range []struct{ table, location, want string }{
		{"s3://b/t", "s3://b/t/data/x", "p/data/x"},
		{"s3://b/t/", "s3a://b/t/x", "p/x"},
		{"file:///w/t", "file:/w/t/x", "p/x"},
		{"file:/w/t", "/w/t/x", "p/x"},
		{"file:///w/t", "file://host/w/t/x", ""},
		{"s3://b/t", "s3://b/t2/x", ""},
		{"s3://b/t", "s3://b/t/../u/x", ""},
		{"s3://b/t", `s3://b/t/..\u`, ""},
		{"s3://b/t", "s3://b/t/", ""},
	} {
		if got, err := (Dir{Location: c.table, Prefix: "p"}).Name(c.location); got != c.want || errors.Is(err, ErrOutside) != (c.want == "") {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		dir := memoryDir()
		location := dir.NewLocation("metadata/snap-", ".avro")
		name, err := dir.Name(location)
		if at, ours := Created(name); err != nil || !ours || !at.Equal(time.Now()) || dir.LocationOf(name) != location {
			t.Errorf("%s: name %q, created %v, %v", location, name, at, err)
		}
		if _, ours := Created(location + "/00000-0-spark.parquet"); ours {
			t.Error("a foreign file counts as ottla's")
		}
	})
	if got := DayOf(-1); got != (Day{true, -1}) {
		t.Errorf("the last day of 1969 is %v", got)
	}
}

// BenchmarkWriter writes flat events of 6 numbers and 11 strings.
func BenchmarkWriter(b *testing.B) {
	random, schema := rand.New(rand.NewPCG(1, 0)), structOf()
	rows := make([]typed.Value, 10_000)
	for c := range 17 {
		kind := typed.String
		if c < 6 {
			kind = typed.Long
		}
		schema.Fields = append(schema.Fields, field(c+1, kind))
		for i := range rows {
			n := random.Int64N(10 << (c % 3 * 12))
			rows[i].Items = append(rows[i].Items, typed.Value{Valid: true, Int: n, Bytes: fmt.Appendf(nil, "a value of the event %x", n)})
		}
	}
	w := NewWriter(Dir{Location: "s3://b", Store: discardStore{}}, schema, Options{})
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if err := w.Write(b.Context(), Day{}, rows[i%len(rows)]); err != nil {
			b.Fatal(err)
		}
	}
}
