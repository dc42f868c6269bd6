package upkeep

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/schema/typed"
	"ottla/internal/table/catalog"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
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

const grace = time.Hour

type pointer struct{ location string }

func (p *pointer) Load(context.Context) (string, error) { return p.location, nil }

func (p *pointer) Swap(_ context.Context, old, next string) error {
	if p.location != old {
		return catalog.ErrConflict
	}
	p.location = next
	return nil
}

type fixture struct {
	catalog.Builtin
	t   *testing.T
	ctx context.Context
	m   *format.Metadata
	// predecessor is a file of an earlier table at the same location.
	predecessor string
}

func withTable(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, ctx: t.Context()}
		f.Dir, f.Pointer = datafile.Dir{Location: "s3://b/t", Prefix: "t", Store: objstore.NewDirectory(vfs.NewMem(), "/s")}, new(pointer)
		f.predecessor = f.newFiles()[0].Location
		time.Sleep(time.Second)
		f.m = must(f.Create(f.ctx, format.Definition{Schema: typed.Type{Kind: typed.Struct, Fields: []typed.Field{{Name: "id", Type: typed.Type{Kind: typed.Long}}}}}))
		test(t, f)
	})
}

func (f *fixture) put(location string) string {
	wantError(f.t, f.Dir.Put(f.ctx, location, []byte("x")), nil)
	return location
}

func (f *fixture) newFiles() []datafile.File {
	return []datafile.File{{Location: f.put(f.Dir.NewLocation("data/", ".parquet")), Rows: 1, Bytes: 1}}
}

func (f *fixture) commit(c format.Change) {
	c.Progress, c.Expire = "p", Expired(f.m, Retention{}, time.Now())
	f.m = must(f.Commit(f.ctx, f.m, must(format.Prepare(f.ctx, f.Dir, f.m, c))))
}

func (f *fixture) stored() (locations []string) {
	for o, err := range f.Dir.Store.List(f.ctx, "") {
		locations = append(locations, f.Dir.LocationOf(must(o, err).Name))
	}
	return locations
}

// sweep returns the locations that a sweep with the view m deletes.
func (f *fixture) sweep(m *format.Metadata) ([]string, error) {
	before := f.stored()
	_, err := Sweep(f.ctx, f.Dir, m, grace)
	after := f.stored()
	return slices.DeleteFunc(before, func(l string) bool { return slices.Contains(after, l) }), err
}

func TestSweepDeletesOnlyOwnOldOrphans(t *testing.T) {
	withTable(t, func(t *testing.T, f *fixture) {
		orphans := []string{f.newFiles()[0].Location, f.put(f.Dir.NewLocation("metadata/00001-", ".staged"))}
		respelled, restored := f.newFiles(), f.newFiles()
		respelled[0].Location = strings.Replace(respelled[0].Location, "s3:", "s3a:", 1)
		f.commit(format.Change{Added: respelled})
		f.put("s3://b/t/data/spark.parquet")
		f.put(f.Dir.NewLocation("data/nested/data/", ".parquet"))
		f.put(f.Dir.NewLocation("metadata/00003-", ".staged")) // in flight, from a clock that is behind
		time.Sleep(2 * grace)
		f.put(restored[0].Location)
		f.newFiles()
		time.Sleep(grace / 2)
		f.commit(format.Change{})
		f.m.Properties[gcEnabledKey] = "false"
		equal(t, must(f.sweep(f.m)), []string{})
		delete(f.m.Properties, gcEnabledKey)
		equal(t, must(f.sweep(f.m)), orphans)
		equal(t, slices.Contains(f.stored(), f.predecessor), true)
	})
}

func TestSweepKeepsFilesOfBranchesAndTags(t *testing.T) {
	for _, refType := range []string{"tag", format.Branch} {
		withTable(t, func(t *testing.T, f *fixture) {
			files := f.newFiles()
			f.commit(format.Change{Added: files})
			f.m.Refs["audit"] = format.Ref{SnapshotID: f.m.CurrentSnapshotID, Type: refType}
			f.commit(format.Change{Removed: files})
			time.Sleep(30 * 24 * time.Hour)
			f.commit(format.Change{})
			equal(t, must(f.sweep(f.m)), []string{})
			delete(f.m.Refs, "audit")
			f.commit(format.Change{})
			deleted := must(f.sweep(f.m))
			equal(t, deleted[0], files[0].Location)
			equal(t, len(deleted), 3) // with its manifest and manifest list
		})
	}
}

func TestSweepWithLateCommitAndStaleView(t *testing.T) {
	withTable(t, func(t *testing.T, f *fixture) {
		f.commit(format.Change{Added: f.newFiles()})
		stale := f.m
		inFlight := must(format.Prepare(f.ctx, f.Dir, f.m, format.Change{Added: f.newFiles()}))
		time.Sleep(100 * grace)
		equal(t, must(f.sweep(f.m)), []string{})
		f.m = must(f.Commit(f.ctx, f.m, inFlight))
		f.commit(format.Change{Added: f.newFiles()})
		time.Sleep(100 * grace)
		equal(t, must(f.sweep(stale)), []string{})
	})
}

func TestSweepWithDamagedReferences(t *testing.T) {
	withTable(t, func(t *testing.T, f *fixture) {
		files := f.newFiles()
		f.commit(format.Change{Added: files})
		orphan := f.newFiles()[0].Location
		time.Sleep(2 * grace)
		f.commit(format.Change{Removed: files}) // now only an old snapshot has the file
		old := f.m.Snapshots[0].ManifestList
		stored := f.stored()
		manifest := stored[slices.IndexFunc(stored, func(l string) bool { return strings.HasSuffix(l, "-m0.avro") })]
		for location, want := range map[string]error{old: fs.ErrNotExist, manifest: fs.ErrNotExist, files[0].Location: errMissing} {
			data := must(format.ReadFile(f.ctx, f.Dir, location))
			wantError(t, f.Dir.Delete(f.ctx, location), nil)
			deleted, err := f.sweep(f.m)
			wantError(t, err, want)
			equal(t, deleted, []string{})
			// The last bytes are the compressed entries. A flipped bit may go unnoticed there.
			for pos := max(0, len(data)-150); pos < len(data); pos += 3 {
				damaged := bytes.Clone(data)
				damaged[pos] ^= 1 << (pos % 8)
				wantError(t, f.Dir.Put(f.ctx, location, damaged), nil)
				if found, err := findOrphans(f.ctx, f.Dir, f.m, settledBefore(f.m, time.Now().Add(-grace))); err == nil && len(found) != 1 {
					t.Fatalf("with byte %d of %s damaged, the orphans are %v", pos, location, found)
				}
			}
			wantError(t, f.Dir.Put(f.ctx, location, data), nil)
		}
		equal(t, must(f.sweep(f.m)), []string{orphan})
	})
}

func TestStoreLevelsOff(t *testing.T) {
	withTable(t, func(t *testing.T, f *fixture) {
		var live []datafile.File
		run := func(commits int) (files, metadataBytes int) {
			for range commits {
				time.Sleep(20 * time.Minute)
				next := f.newFiles()
				f.commit(format.Change{Added: next, Removed: live})
				live = next
			}
			must(f.sweep(f.m))
			return len(f.stored()), len(must(format.ReadFile(f.ctx, f.Dir, f.m.File)))
		}
		files, size := run(105)
		if laterFiles, laterSize := run(20); laterFiles != files || laterSize > size+100 {
			t.Fatalf("%d files and %d bytes of metadata have grown to %d and %d", files, size, laterFiles, laterSize)
		}
	})
}

func TestExpired(t *testing.T) {
	now := time.Unix(1e9, 0)
	short := Retention{MaxAge: time.Minute}
	for name, c := range map[string]struct {
		retention Retention
		change    func(*format.Metadata)
		want      []int64
	}{
		"age since the successor": {want: []int64{1, 2}},
		"the head stays":          {retention: short, want: []int64{1, 2, 3, 4}},
		"count":                   {retention: Retention{MaxSnapshots: 1}, want: []int64{1, 2, 3, 4}},
		"running queries":         {retention: Retention{MaxSnapshots: 1, MinAge: 40 * time.Minute}, want: []int64{1, 2, 3}},
		"table's age":             {Retention{MaxSnapshots: 1}, func(m *format.Metadata) { m.Properties[maxAgeKey] = "5400000" }, []int64{1}},
		"table's count":           {short, func(m *format.Metadata) { m.Properties[minSnapshotsKey] = "3" }, []int64{1, 2}},
		"invalid age":             {short, func(m *format.Metadata) { m.Properties[maxAgeKey] = "7d" }, nil},
		"clock was ahead":         {Retention{MaxSnapshots: 1}, func(m *format.Metadata) { m.Snapshots[4].TimestampMs *= 2 }, []int64{1, 2, 3, 4}},
		"gc off":                  {short, func(m *format.Metadata) { m.Properties[gcEnabledKey] = "false" }, nil},
		"tag":                     {short, func(m *format.Metadata) { m.Refs["r"] = format.Ref{SnapshotID: 2, Type: "tag"} }, []int64{1, 3, 4}},
		"branch":                  {short, func(m *format.Metadata) { m.Refs["r"] = format.Ref{SnapshotID: 2, Type: format.Branch} }, []int64{3, 4}},
		"foreign head":            {short, func(m *format.Metadata) { m.Snapshots[4].Summary = nil }, []int64{1, 2, 3}},
		"on no branch":            {short, func(m *format.Metadata) { *m.Snapshots[4].ParentID, m.Snapshots[2].TimestampMs = 2, 0 }, []int64{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			m := &format.Metadata{CurrentSnapshotID: 5, Refs: map[string]format.Ref{format.Main: {SnapshotID: 5, Type: format.Branch}}, Properties: map[string]string{}}
			for id := int64(1); id <= 5; id++ { // 150 to 30 minutes old
				at := now.Add(time.Duration(id-6) * 30 * time.Minute)
				m.Snapshots = append(m.Snapshots, &format.Snapshot{ID: id, ParentID: new(id - 1), TimestampMs: at.UnixMilli(), Summary: map[string]string{"ottla.progress": "p"}})
			}
			if c.change != nil {
				c.change(m)
			}
			equal(t, Expired(m, c.retention, now), c.want)
		})
	}
}

// TestSmallFiles adds a file each minute for a day and a half, and merges what is due.
func TestSmallFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const target, size, minutes = 64 << 20, 100 << 10, 36 * 60
		var dir datafile.Dir
		var files []datafile.File
		all := func(yield func(datafile.File, error) bool) {
			for i := 0; i < len(files) && yield(files[i], nil); i++ {
			}
		}
		firstDay := datafile.DayOf(time.Now().UnixMicro())
		var rewritten int64
		for range minutes {
			files = append(files, datafile.File{Location: dir.NewLocation("data/", ".parquet"), Day: datafile.DayOf(time.Now().UnixMicro()), Bytes: size})
			time.Sleep(time.Minute)
			group := must(SmallFiles(all, target, time.Now()))
			if group == nil {
				continue
			}
			merged := datafile.File{Location: dir.NewLocation("data/", ".parquet"), Day: group[0].Day}
			for _, f := range group {
				equal(t, f.Day, merged.Day)
				merged.Bytes += f.Bytes
				files = slices.DeleteFunc(files, func(g datafile.File) bool { return g.Location == f.Location })
			}
			files, rewritten = append(files, merged), rewritten+merged.Bytes
			if merged.Bytes > target || len(files) > 4*fanIn {
				t.Fatalf("a merge of %d bytes leaves %d files", merged.Bytes, len(files))
			}
		}
		if rewritten > 3*size*minutes {
			t.Errorf("rewrote %d bytes for %d", rewritten, size*minutes)
		}
		equal(t, len(slices.DeleteFunc(files, func(f datafile.File) bool { return f.Day != firstDay })), 3) // 141 MiB
	})
}

func TestReclaim(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		withTable(t, func(t *testing.T, f *fixture) {
			replaced, current := f.newFiles(), f.newFiles()
			f.commit(format.Change{Added: replaced})
			f.commit(format.Change{Added: current, Removed: replaced})
			inFlight := f.newFiles()
			time.Sleep(time.Second)
			before := f.m
			f.m = must(f.Commit(f.ctx, before, format.Expire(before, Expired(before, Retention{MaxAge: 1, MinAge: 1}, time.Now()))))
			if corrupt {
				f.put(f.m.Current().ManifestList)
			}
			equal(t, Reclaim(f.ctx, f.Dir, before, f.m) != nil, corrupt)
			for location, stays := range map[string]bool{replaced[0].Location: corrupt, current[0].Location: true, inFlight[0].Location: true, f.predecessor: true} {
				equal(t, slices.Contains(f.stored(), location), stays)
			}
		})
	}
}
