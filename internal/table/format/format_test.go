package format

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("-want +got:\n%s", diff)
	}
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

type countingStore struct {
	objstore.Store
	gets int
}

func (s *countingStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	s.gets++
	return s.Store.Get(ctx, name, off, n)
}

type fixture struct {
	*Metadata
	ctx   context.Context
	store *countingStore
	dir   datafile.Dir
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{ctx: t.Context(), store: &countingStore{Store: objstore.NewDirectory(vfs.NewMem(), "/s")}}
	f.dir = datafile.Dir{Location: "s3://b/t", Store: f.store, Prefix: "t"}
	f.Metadata = must(New(Definition{Location: f.dir.Location, DayColumn: "at", Schema: typed.Type{Kind: typed.Struct, Fields: []typed.Field{
		{Name: "id", Required: true, Type: typed.Type{Kind: typed.Int}},
		{Name: "at", Type: typed.Type{Kind: typed.TimestampTZ}},
	}}}, time.Now()))
	return f
}

func (f *fixture) newFiles(day int32) []datafile.File {
	return []datafile.File{{
		Location: f.dir.NewLocation("data/", ".parquet"), Day: datafile.Day{Valid: day != 0, Days: day}, Rows: 10, Bytes: 100,
		Columns: map[int]datafile.Stats{
			1: {Values: 10, NaNs: datafile.Unknown, Lower: []byte{}, Upper: []byte{1}},
			2: {Values: datafile.Unknown, Nulls: 3, NaNs: 1},
		},
	}}
}

func (f *fixture) prepare(c Change) (Commit, error) { return Prepare(f.ctx, f.dir, f.Metadata, c) }

func (f *fixture) apply(c Commit) {
	f.Metadata = must(Parse("m", must(json.Marshal(must(f.Apply(c, time.Now()))))))
}

func (f *fixture) commit(c Change) int64 {
	f.apply(must(f.prepare(c)))
	return f.CurrentSnapshotID
}

// commitForeign adds a snapshot as another engine would.
func (f *fixture) commitForeign() int64 {
	c := must(f.prepare(Change{Progress: "none"}))
	delete(c.snapshot.Summary, progressKey)
	c.properties = nil
	f.apply(c)
	return f.CurrentSnapshotID
}

func (f *fixture) rollBack(id int64) {
	f.CurrentSnapshotID, f.Refs[Main] = id, Ref{SnapshotID: id, Type: Branch}
}

func (f *fixture) files() (map[string]datafile.File, error) {
	files := map[string]datafile.File{}
	for file, err := range Files(f.ctx, f.dir, f.Metadata) {
		if err != nil {
			return nil, err
		}
		files[file.Location] = file
	}
	return files, nil
}

func TestSnapshotsMatchModel(t *testing.T) {
	f, random := newFixture(t), rand.New(rand.NewPCG(1, 2))
	var live []datafile.File
	addedAt := map[string]int64{}
	for sequence := int64(1); sequence <= 40; sequence++ {
		var c Change
		if len(live) > 0 && random.IntN(3) == 0 {
			i := random.IntN(len(live))
			c.Removed = []datafile.File{live[i]}
			live = slices.Delete(live, i, i+1)
		}
		for range random.IntN(3) {
			file := f.newFiles(random.Int32N(5) - 2)[0]
			c.Added, live, addedAt[file.Location] = append(c.Added, file), append(live, file), sequence
		}
		f.commit(c)
		rows, files, bytes := f.Totals()
		n := int64(len(live))
		equal(t, []int64{rows, files, bytes}, []int64{10 * n, n, 100 * n})
	}
	want := map[string]datafile.File{}
	for _, file := range live {
		want[file.Location] = file
	}
	equal(t, must(f.files()), want)
	for _, manifest := range must(readList(f.ctx, f.dir, f.Current())) {
		for entry, err := range liveEntries(f.ctx, f.dir, manifest) {
			wantError(t, err, nil)
			sequence := addedAt[entry.DataFile().FilePath()]
			equal(t, []int64{entry.SequenceNum(), *entry.FileSequenceNum()}, []int64{sequence, sequence})
		}
	}
}

func TestCommitReadsFewFiles(t *testing.T) {
	f := newFixture(t)
	oldest := f.newFiles(1)
	f.commit(Change{Added: oldest})
	for day := range int32(80) {
		f.store.gets = 0
		f.commit(Change{Added: f.newFiles(2 + day), Expire: []int64{f.CurrentSnapshotID}})
		if f.store.gets > 1+mergeFanIn {
			t.Fatalf("commit %d read %d files", day, f.store.gets)
		}
	}
	equal(t, len(must(readList(f.ctx, f.dir, f.Current()))), 4) // 81 = 64 + 8 + 8 + 1
	f.store.gets = 0
	f.commit(Change{Removed: oldest})
	equal(t, f.store.gets, 3) // the list, and the day's manifest to search and to rewrite
}

func TestStaleCommitConflicts(t *testing.T) {
	for name, meanwhile := range map[string]func(*fixture){
		"commit":              func(f *fixture) { f.commitForeign() },
		"rollback":            func(f *fixture) { f.rollBack(f.Snapshots[0].ID) },
		"commit and rollback": func(f *fixture) { f.commitForeign(); f.rollBack(f.Snapshots[1].ID) },
		"recreated":           func(f *fixture) { f.UUID = "other" },
		"field id taken":      func(f *fixture) { f.LastColumnID++ },
		"expired is tagged":   func(f *fixture) { f.Refs["v1"] = Ref{SnapshotID: f.Snapshots[0].ID, Type: "tag"} },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			first := f.commit(Change{Progress: "1"})
			f.commit(Change{Progress: "2"})
			c := must(f.prepare(Change{Progress: "3", Expire: []int64{first}}))
			meanwhile(f)
			_, err := f.Apply(c, time.Now())
			wantError(t, err, ErrConflict)
		})
	}
}

func TestProgress(t *testing.T) {
	f := newFixture(t)
	equal(t, f.Progress(), Progress{})
	one, afterOne := f.commit(Change{Progress: "1"}), f.commitForeign()
	two, compacted := f.commit(Change{Progress: "2"}), f.commit(Change{Compaction: true})
	afterTwo := f.commitForeign()
	for id, want := range map[int64]string{one: "1", afterOne: "1", two: "2", compacted: "2", afterTwo: "2"} {
		f.rollBack(id)
		equal(t, f.Progress(), Progress{want, "2"})
	}
	f.rollBack(afterTwo)
	f.apply(Expire(f.Metadata, []int64{one, two, compacted}))
	equal(t, f.Progress(), Progress{"2", "2"})
	equal(t, len(f.SnapshotLog), 1)

	f.rollBack(afterOne)
	f.commitForeign()
	equal(t, f.Progress(), Progress{"", "2"})
	_, err := f.prepare(Change{Compaction: true})
	wantError(t, err, ErrConflict)
}

func TestSnapshotWithoutParent(t *testing.T) {
	f := newFixture(t)
	own := f.commit(Change{Progress: "1"})
	f.commitForeign()
	f.Current().ParentID = nil
	equal(t, f.Progress(), Progress{"", "1"}) // The table was replaced.
	f.apply(Expire(f.Metadata, []int64{own}))
	equal(t, f.Progress(), Progress{"1", "1"}) // Nessie shows any commit so.
}

func TestSchemaEvolves(t *testing.T) {
	f := newFixture(t)
	schema := must(f.Schema())
	f.commit(Change{Schema: schema})
	equal(t, len(f.Schemas), 1)

	added := typed.Type{Kind: typed.Struct, Fields: []typed.Field{
		{Name: "map", Doc: "a doc", Type: typed.MapOf(typed.Type{Kind: typed.String}, typed.ListOf(typed.Type{Kind: typed.Decimal, Precision: 9, Scale: 2}))},
	}}
	for _, kind := range slices.Sorted(maps.Keys(primitives)) {
		equal(t, primitives[kind].String(), kind.String())
		added.Fields = append(added.Fields, typed.Field{Name: kind.String(), Type: typed.Type{Kind: kind}})
	}
	if _, err := f.prepare(Change{Schema: added}); err == nil {
		t.Fatal("accepted fields without ids")
	}
	f.currentSchema().IdentifierFieldIDs = []int{1} // as another engine may
	last := f.LastColumnID
	schema.Fields[0].Type.Kind = typed.Long
	schema.Fields = append(schema.Fields, withFreshIDs(added, &last).Fields...)
	f.commit(Change{Schema: schema})
	equal(t, must(f.Schema()), schema)
	equal(t, []int{f.LastColumnID, f.CurrentSchemaID, *f.Current().SchemaID}, []int{last, 1, 1})
	equal(t, f.currentSchema().IdentifierFieldIDs, []int{1})
	equal(t, must(f.DayColumn()), "at")
}

func TestRemovalIsChecked(t *testing.T) {
	f := newFixture(t)
	files := f.newFiles(1)
	f.commit(Change{Added: files})
	_, err := f.prepare(Change{Removed: f.newFiles(1)})
	wantError(t, err, ErrConflict)
	if _, err := f.prepare(Change{Removed: files, Compaction: true}); err == nil {
		t.Fatal("accepted a compaction that loses rows")
	}
}

// An Avro file that ends after its header is valid and empty. A commit on it would lose all rows.
func TestTruncationIsNoticed(t *testing.T) {
	f := newFixture(t)
	f.commit(Change{Added: f.newFiles(1)})
	const manifest = "s3://b/t/metadata/spark-m0.avro" // other engines' names have no checksum
	s := f.Current()
	own := must(readList(f.ctx, f.dir, s))[0]
	wantError(t, f.dir.Put(f.ctx, manifest, must(ReadFile(f.ctx, f.dir, own.FilePath()))), nil)
	renamed := iceberg.NewManifestFile(2, manifest, own.Length(), 0, s.ID).AddedFiles(1).Build()
	var list strings.Builder
	wantError(t, iceberg.WriteManifestList(2, &list, s.ID, nil, &s.SequenceNumber, 0, []iceberg.ManifestFile{renamed}), nil)
	s.ManifestList = "s3://b/t/metadata/spark.avro"
	wantError(t, f.dir.Put(f.ctx, s.ManifestList, []byte(list.String())), nil)
	for _, location := range []string{s.ManifestList, manifest} {
		data := must(ReadFile(f.ctx, f.dir, location))
		const syncBytes = 16
		header := strings.Index(string(data), string(data[len(data)-syncBytes:])) + syncBytes
		for _, size := range []int{0, header - 1, header, header + 1, len(data) - syncBytes - 5} {
			wantError(t, f.dir.Put(f.ctx, location, data[:size]), nil)
			_, err := f.files()
			wantError(t, err, ErrCorrupt)
		}
		wantError(t, f.dir.Put(f.ctx, location, data), nil)
	}
	f.Current().Summary = nil
	equal(t, len(must(f.files())), 1)
}

func TestFlippedBitIsNoticed(t *testing.T) {
	f := newFixture(t)
	f.commit(Change{Added: f.newFiles(1)})
	for _, location := range []string{must(readList(f.ctx, f.dir, f.Current()))[0].FilePath(), f.Current().ManifestList} {
		data := must(ReadFile(f.ctx, f.dir, location))
		data[len(data)-30] ^= 1
		wantError(t, f.dir.Put(f.ctx, location, data), nil)
		_, err := ReadFile(f.ctx, f.dir, location)
		wantError(t, err, ErrCorrupt)
	}
}

func TestHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		old := f.newFiles(1)
		time.Sleep(time.Hour)
		equal(t, f.Settled(old[0].Location), false)
		f.commit(Change{})
		equal(t, f.Settled(old[0].Location), true)
		_, err := f.prepare(Change{Added: old})
		wantError(t, err, ErrConflict)

		f.Properties[horizonKey] = decimal(time.Now().Add(time.Minute).UnixMilli())
		if _, err := f.prepare(Change{}); err == nil {
			t.Fatal("wrote a manifest list that is settled")
		}
		f.Properties[horizonKey] = decimal(time.Now().AddDate(1, 0, 0).UnixMilli())
		f.commit(Change{Added: f.newFiles(1)})
		equal(t, f.Settled(f.newFiles(1)[0].Location), false)
	})
}

func TestParseRefuses(t *testing.T) {
	valid := string(must(json.Marshal(newFixture(t).Metadata)))
	for _, c := range []struct {
		old, replacement string
		want             error
	}{
		{`"format-version":2`, `"format-version":3`, ErrUnsupported},
		{`"current-schema-id":0`, `"current-schema-id":1`, ErrCorrupt},
		{`"current-snapshot-id":-1`, `"current-snapshot-id":7`, ErrCorrupt},
		{`"current-snapshot-id":-1`, `"current-snapshot-id":null`, nil},
		{`"snapshots":[]`, `"snapshots":[null]`, ErrCorrupt},
		{valid, `null`, ErrCorrupt},
		{valid, valid[:len(valid)-1], ErrCorrupt},
	} {
		_, err := Parse("m", []byte(strings.Replace(valid, c.old, c.replacement, 1)))
		wantError(t, err, c.want)
	}
}

func TestCommitJSON(t *testing.T) {
	f := newFixture(t)
	f.UUID = "u"
	c := must(f.prepare(Change{Expire: []int64{5}}))
	c.snapshot, c.main.SnapshotID, c.properties = &Snapshot{ID: 1<<62 + 1}, 1<<62+1, map[string]string{"k": "v"}
	equal(t, string(must(json.Marshal(c))), strings.Join(strings.Fields(`{"requirements":[
		{"type":"assert-table-uuid","uuid":"u"},
		{"current-schema-id":0,"type":"assert-current-schema-id"},
		{"last-assigned-field-id":2,"type":"assert-last-assigned-field-id"},
		{"ref":"main","snapshot-id":null,"type":"assert-ref-snapshot-id"}
	],"updates":[
		{"action":"add-snapshot","snapshot":{"snapshot-id":4611686018427387905,"sequence-number":0,"timestamp-ms":0,"manifest-list":"","summary":null}},
		{"action":"set-snapshot-ref","ref-name":"main","snapshot-id":4611686018427387905,"type":"branch"},
		{"action":"set-properties","updates":{"k":"v"}},
		{"action":"remove-snapshots","snapshot-ids":[5]}]}`), ""))
}

// Java's catalogs refuse the id -1 after the addition of a schema that they have.
func TestPublicationNamesItsSchema(t *testing.T) {
	f := newFixture(t)
	schema := typed.Type{Kind: typed.Struct, Fields: []typed.Field{{ID: 3, Name: "n", Type: typed.Type{Kind: typed.Int}}}}
	f.commit(Change{Stage: must(f.EmptyStage(schema)), Schema: schema, Progress: "1"})
	c := must(f.prepare(Change{Stage: must(f.Stage()), Publish: true, Schema: schema, Progress: "2"}))
	if text := string(must(json.Marshal(c))); !strings.Contains(text, `"updates":[{"action":"set-current-schema","schema-id":1}`) {
		t.Errorf("the commit is %s", text)
	}
	f.apply(c)
	equal(t, f.CurrentSchemaID, 1)
}
