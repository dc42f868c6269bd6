package storage

import (
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// exported returns a log that has aborted transactions, two leader epochs and several segments.
func exported(t *testing.T, fsys vfs.FS) *Log {
	t.Helper()
	c := testConfig()
	c.SegmentBytes, c.IndexInterval, c.ProducerIDExpiration = 1500, 200, math.MaxInt64
	l := open(t, fsys, LogOptions{Config: c})
	epoch := int32(1)
	write := func(b []byte, h record.Header) {
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch, Unverified: true}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range int32(20) {
		epoch = 1 + i/9
		write(build(t, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, BaseSequence: 10 * i}}, 10, 10, 1))
		if i%3 == 2 {
			b := record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{Commit: i%2 == 0}, 1)
			h, err := record.ParseHeader(b)
			if err != nil {
				t.Fatal(err)
			}
			write(b, h)
		}
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	return l
}

// Whoever has an Export can go on behind it as the log itself could.
func TestExport(t *testing.T) {
	for _, snapshots := range []string{"there", "gone"} {
		t.Run("snapshots "+snapshots, func(t *testing.T) {
			fsys := newMem(t)
			l := exported(t, fsys)
			segments := l.Segments()
			if snapshots == "gone" {
				for _, s := range segments {
					if err := fsys.Remove(l.producers.snapshotPath(s.BaseOffset)); err != nil && s.BaseOffset > 0 {
						t.Fatal(err)
					}
				}
			}
			for i, s := range segments[:len(segments)-1] {
				next := segments[i+1].BaseOffset
				e, err := l.Export(next-1, next)
				if err != nil || e == nil {
					t.Fatalf("export of %d to %d: %v, %v", s.BaseOffset, next, e, err)
				}
				if e.Base != s.BaseOffset || e.Next != next || e.Size() != s.Bytes || e.MaxTimestamp != 1 {
					t.Errorf("exported %+v of %+v", e, s)
				}
				checkExport(t, l, e)
				e.Release()
			}
			last := segments[len(segments)-1].BaseOffset
			for _, none := range [][2]int64{{last - 1, last - 1}, {last, l.End().Offset}} {
				if e, err := l.Export(none[0], none[1]); e != nil || err != nil {
					t.Errorf("export from %d up to %d: %v, %v", none[0], none[1], e, err)
				}
			}
		})
	}
}

// TestExportedProducersOfRemoteSegments: a producer's last batch is in a segment that only the
// object store has, and compaction has removed the snapshots. Later exports still list it.
func TestExportedProducersOfRemoteSegments(t *testing.T) {
	fsys, c := newMem(t), testConfig()
	c.SegmentBytes, c.ProducerIDExpiration = 1500, math.MaxInt64
	l := open(t, fsys, LogOptions{Config: c})
	for o := (record.BatchOptions{Producer: &record.ProducerState{ID: 8}}); len(l.Segments()) < 3; o.Producer = nil {
		b, h := build(t, o, 10, 10, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	local := (*l.segments.Load())[1:]
	for _, s := range local {
		if err := fsys.Remove(l.producers.snapshotPath(s.Base)); err != nil {
			t.Fatal(err)
		}
	}
	snapshot, err := l.producers.snapshotAfter(local, 0)
	if err != nil {
		t.Fatal(err)
	}
	state, err := replayFrom(snapshot, 0, math.MaxInt64)
	if got := state.List(); err != nil || len(got) != 1 || got[0].ProducerID != 8 {
		t.Errorf("the snapshot has the producers %+v, %v; want 8", got, err)
	}
}

// A snapshot lacks the producers of an earlier segment whose repair is pending. Other replicas
// would restore theirs from it.
func TestExportAfterSkippedBatch(t *testing.T) {
	fsys, c := newMem(t), testConfig()
	c.SegmentBytes = 1500
	l := open(t, fsys, LogOptions{Config: c})
	for id := int64(0); len(l.Segments()) < 3; id++ {
		b, h := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: id}}, 10, 10, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{}); err != nil {
			t.Fatal(err)
		}
	}
	segments := l.Segments()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for _, offset := range []int64{segments[1].BaseOffset, segments[2].BaseOffset, l.End().Offset} {
		if err := fsys.Remove(l.producers.snapshotPath(offset)); err != nil {
			t.Fatal(err)
		}
	}
	overwrite(t, fsys, segments[0].Path, record.HeaderSize, 0xff)
	l = open(t, fsys, LogOptions{Config: c})
	if err := l.Flush(l.End().Offset); err != nil || !l.Integrity().AwaitsProducers() {
		t.Fatalf("flush: %v; or the producer state has skipped nothing", err)
	}
	if e, err := l.Export(segments[1].BaseOffset, l.End().Offset); e != nil || err != nil {
		t.Errorf("exported: %t, %v; want it to wait", e != nil, err)
	}
}

// checkExport makes a log of the Export's files, and compares it with l, cut at the same place.
func checkExport(t *testing.T, l *Log, e *Export) {
	t.Helper()
	records := make([]byte, e.Size())
	if _, err := e.ReadAt(records, 0); err != nil && err != io.EOF {
		t.Fatal(err)
	}
	fsys, dir := vfs.NewMem(), "/copy/t-0"
	files := segment.Files{FS: fsys, Dir: dir, Base: e.Base}
	next := segment.Files{FS: fsys, Dir: dir, Base: e.Next}
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for path, content := range map[string][]byte{
		files.Path(segment.LogSuffix): records, files.Path(segment.IndexSuffix): e.Indexes.Offsets, files.Path(segment.TimeIndexSuffix): e.Indexes.Times,
		files.Path(segment.TxnIndexSuffix): e.Indexes.Aborted, next.Path(segment.SnapshotSuffix): e.Indexes.Producers, next.Path(segment.LogSuffix): nil,
		dir + "/" + epochFile: e.Indexes.Epochs,
	} {
		if err := vfs.WriteFileAtomic(fsys, path, content); err != nil {
			t.Fatal(err)
		}
	}
	copied := open(t, fsys, LogOptions{Path: dir, Config: *l.Config(), Clean: true, StartOffset: e.Base})
	all := offsets(t, l)
	first, _ := slices.BinarySearch(all, e.Base)
	behind, _ := slices.BinarySearch(all, e.Next)
	if diff := cmp.Diff(all[first:behind], offsets(t, copied)); diff != "" {
		t.Errorf("batches (-want +got)\n%s", diff)
	}
	for _, at := range []int64{e.Base, e.Next - 1} {
		if got, want := copied.Epochs().At(at), l.Epochs().At(at); got != want {
			t.Errorf("offset %d is of leader epoch %d, not %d", at, got, want)
		}
	}
	if diff := cmp.Diff(l.Epochs().Between(e.Base, e.Next), e.Epochs); diff != "" {
		t.Errorf("leader epochs (-want +got)\n%s", diff)
	}
	want, err := producersAt(l, e.Next)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want.List(), copied.Producers().List(), cmpopts.IgnoreFields(ProducerState{}, "LastTimestamp")); diff != "" { // which is not in the batches
		t.Errorf("producers at %d (-want +got)\n%s", e.Next, diff)
	}
	in := (*l.segments.Load())[segmentAt(*l.segments.Load(), e.Base)]
	if diff := cmp.Diff(in.Aborted(), (*copied.segments.Load())[0].Aborted()); diff != "" {
		t.Errorf("aborted transactions (-want +got)\n%s", diff)
	}
}

// producersAt builds the producer state as of offset end from the batches alone.
func producersAt(l *Log, end int64) (*producerReplay, error) {
	state := newReplay(0)
	return state, state.replayRange(*l.segments.Load(), 0, end)
}

// Rot is not copied to where nobody would look for it.
func TestExportOfRottenSegment(t *testing.T) {
	fsys := newMem(t)
	l := exported(t, fsys)
	s := l.Segments()[1]
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	overwrite(t, fsys, s.Path, s.Bytes-3, 0xff)
	l = open(t, fsys, LogOptions{Clean: true})
	if e, err := l.Export(s.BaseOffset, l.End().Offset); !errors.As(err, new(*CorruptError)) {
		t.Errorf("exported %v, %v", e, err)
	}
	if e, err := l.Export(0, l.End().Offset); err != nil {
		t.Errorf("the segment before it: %v", err)
	} else {
		e.Release()
	}
}

// An upload reads the segment again after its check, however much later.
func TestExportCorruptedAfterItsCheck(t *testing.T) {
	fsys := newMem(t)
	l := exported(t, fsys)
	e, err := l.Export(0, l.End().Offset)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Release()
	if err := fsys.Flip(l.Segments()[0].Path, e.Size()-3, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := e.ReadAt(make([]byte, e.Size()), 0); !errors.Is(err, errBytesChanged) {
		t.Errorf("a read of the corrupt bytes returns %v", err)
	}
	if _, err := l.Export(0, l.End().Offset); !errors.As(err, new(*CorruptError)) {
		t.Errorf("the next export returns %v", err)
	}
}

func TestCompileOfCorruptBatch(t *testing.T) {
	l := exported(t, newMem(t))
	_, err := l.Compile(0, 1000, func(a *segment.Active) error {
		raw, _ := keyedBatch(rand.New(rand.NewPCG(1, 1)), record.BatchOptions{}, 0, nil)
		raw[len(raw)-1] ^= 1
		h, err := record.ParseHeader(raw)
		if err == nil {
			_, err = a.Append(raw, h)
		}
		return err
	})
	if !errors.As(err, new(*CorruptError)) {
		t.Errorf("Compile returns %v, want a CorruptError", err)
	}
}

// TestCompile: an Export of records from elsewhere leaves no file behind when it is released, nor
// if it could not be written. After a crash the next start removes its files, and the log is as it
// was.
func TestCompile(t *testing.T) {
	disk := newMem(t)
	l := exported(t, disk)
	before, all := l.End().Offset, filesOf(t, disk, l)
	write := func(a *segment.Active) error {
		raw, _ := keyedBatch(rand.New(rand.NewPCG(1, 1)), record.BatchOptions{}, 0, nil)
		h, err := record.ParseHeader(raw)
		if err == nil {
			_, err = a.Append(raw, h)
		}
		return err
	}
	broken := errors.New("no more")
	if _, err := l.Compile(0, 1000, func(a *segment.Active) error { return errors.Join(write(a), broken) }); !errors.Is(err, broken) {
		t.Errorf("what could not be written gives %v", err)
	}
	if diff := cmp.Diff(all, filesOf(t, disk, l)); diff != "" {
		t.Errorf("after an error there are other files: %s", diff)
	}
	e, err := l.Compile(0, 1000, write)
	if err != nil {
		t.Fatal(err)
	}
	if e.Size() == 0 || len(filesOf(t, disk, l)) <= len(all) {
		t.Fatalf("%d bytes in files %v", e.Size(), filesOf(t, disk, l))
	}
	l.abandon()
	again, err := OpenLog(LogOptions{FS: disk, Path: l.Path(), Topic: l.Topic(), Config: *l.Config(), RecoveryPoint: l.DurableOffset(), Logger: l.logger})
	if err != nil || again.End().Offset != before {
		t.Fatalf("after a crash the log ends at %d, not at %d (%v)", again.End().Offset, before, err)
	}
	defer again.Close()
	for _, name := range filesOf(t, disk, l) {
		if strings.HasSuffix(name, ".tmp") && !isGuard(name) {
			t.Errorf("after a start there is still %s", name)
		}
	}
}

func filesOf(t *testing.T, disk vfs.FS, l *Log) (names []string) {
	t.Helper()
	entries, err := disk.ReadDir(l.Path())
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestExportOfTruncatedSegment(t *testing.T) {
	l := exported(t, newMem(t))
	e, err := l.Export(0, l.End().Offset)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Release()
	size := e.Size()
	if err := l.TruncateTo(e.Next - 1); err != nil {
		t.Fatal(err)
	}
	if _, err := e.ReadAt(make([]byte, 1), 0); err == nil || e.Size() != size {
		t.Errorf("after a truncation the export has %d bytes of %d, and a read returns %v", e.Size(), size, err)
	}
}

// A topic is deleted and created again while the tier still holds its log. The old log does not
// open the new topic's files.
func TestExportOfDeletedLog(t *testing.T) {
	fsys := newMem(t)
	d := loaded(t, dirOptions(fsys))
	c := patientConfig()
	c.SegmentBytes = 4500
	fill := func(l *Log) *Log {
		appendInEpoch(t, l, 0, 10)
		if err := l.Flush(10); err != nil {
			t.Fatal(err)
		}
		return l
	}
	old := fill(created(t, d, "t", topicID, c))
	if err := d.Delete(old); err != nil {
		t.Fatal(err)
	}
	fill(created(t, d, "t", secondID, c))
	if e, err := old.Export(0, 10); err == nil {
		t.Errorf("the deleted log exports offsets %d to %d", e.Base, e.Next)
		e.Release()
	}
	closeClean(t, d)
	if open := fsys.OpenFiles(); len(open) > 0 {
		t.Errorf("these files are still open: %v", open)
	}
}
