package storage

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// corruptInPlace changes a file as a disk does: no other file is touched.
func corruptInPlace(t *testing.T, fsys vfs.FS, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := vfs.ReadFile(fsys, path)
	if err == nil {
		err = stage(fsys, path+".test", path, change(b))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func flipBit(bit int) func([]byte) []byte {
	return func(b []byte) []byte {
		b[bit/8] ^= 1 << (bit % 8)
		return b
	}
}

// Whenever the power fails, a guarded file is one of the versions that were written, with the trust
// that this version had.
func TestGuardedFileSurvivesCrashes(t *testing.T) {
	const path = "/data/file"
	want := map[string]string{"foreign": "", "first": "first", "claim": "part", "last": "last"} // what may be vouched for
	run := func(fsys vfs.FS) {
		if vfs.WriteFileAtomic(fsys, path, []byte("foreign")) != nil {
			return
		}
		for _, data := range []string{"first", "claim", "last"} {
			if writeGuarded(fsys, path, []byte(data), []byte(want[data])) != nil {
				return
			}
		}
	}
	crashEverywhere(t, run, func(t *testing.T, fsys vfs.FS) {
		c, err := readGuarded(fsys, path)
		if err != nil || c.trust == repaired {
			t.Fatalf("%+v, %v", c, err)
		}
		data, vouched := string(c.data), string(c.vouched)
		if _, written := want[data]; c.trust != absent && (!written || vouched != want[data] && (data != "claim" || vouched != "")) {
			t.Errorf("the file has %q, and its guard vouches for %q", data, vouched)
		}
	})
}

// A lack of descriptors while the old file is read must not give it a guard that calls it corrupt.
func TestGuardedFileWithoutDescriptors(t *testing.T) {
	const path = "/data/file"
	fsys := newMem(t)
	if err := writeGuarded(fsys, path, []byte("first"), []byte("first")); err != nil {
		t.Fatal(err)
	}
	fsys.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpOpen && op.Path == path {
			return syscall.EMFILE
		}
		if c, err := readGuarded(fsys.Crash(1, nil), path); err != nil || c.trust == repaired {
			t.Errorf("after a crash before %v the file counts as corrupt: %v", op, err)
		}
		return nil
	})
	if err := writeGuarded(fsys, path, []byte("last"), []byte("last")); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("the write returns %v", err)
	}
}

func TestGuardedFileRewrittenByAnotherBroker(t *testing.T) {
	const path = "/data/file"
	fsys := newMem(t)
	if err := writeGuarded(fsys, path, []byte("ours"), []byte("ours")); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteFileAtomic(fsys, path, []byte("theirs")); err != nil { // as Apache and earlier releases do
		t.Fatal(err)
	}
	if c, err := readGuarded(fsys, path); err != nil || c.trust != unverified || string(c.data) != "theirs" {
		t.Errorf("%+v, %v", c, err)
	}
}

var trimmedPartition = topicpartition.ByName{Topic: "t", Partition: 0}

// trimmedDir returns a disk with the offsets 150 to 1000 in segments of 100, of two leader epochs.
func trimmedDir(t *testing.T, clean bool) *vfs.Mem {
	t.Helper()
	fsys := newMem(t)
	d := loaded(t, dirOptions(fsys))
	c := patientConfig()
	c.SegmentBytes = 1500
	l := created(t, d, "t", topicID, c)
	for i := range int32(10) {
		b, h := batch(t, 100, 5, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: i / 5}); err != nil {
			t.Fatal(err)
		}
	}
	l.compaction.compactedTo.Store(300)
	d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{trimmedPartition: 800} })
	err := l.Flush(1000)
	if err == nil {
		_, err = l.DeleteRecordsBefore(150)
	}
	if err == nil {
		err = l.SaveStart()
	}
	if err == nil {
		err = d.Close(context.Background(), 1, clean)
	}
	if err != nil || len(l.Segments()) != 9 {
		t.Fatalf("%d segments, %v", len(l.Segments()), err)
	}
	return fsys
}

// restarted loads the directory until the test ends.
func restarted(t *testing.T, fsys vfs.FS) (*Dir, *Log) {
	t.Helper()
	d := loaded(t, dirOptions(fsys))
	t.Cleanup(func() { _ = d.Close(context.Background(), 1, false) })
	return d, d.Log(trimmedPartition)
}

func wantStarts(t *testing.T, l *Log, verified, start, readable int64) {
	t.Helper()
	if got, want := []int64{l.VerifiedStart(), l.StartOffset(), l.ReadableStart()}, []int64{verified, start, readable}; !slices.Equal(got, want) {
		t.Fatalf("the verified, the actual and the readable start are %v, want %v", got, want)
	}
}

// named reports whether log verify of dir has a finding about the file at path.
func named(t *testing.T, fsys vfs.FS, dir, path string) (found bool) {
	t.Helper()
	if _, err := VerifyPath(fsys, dir, func(f Finding) { found = found || f.Path == path }); err != nil {
		t.Fatal(err)
	}
	return found
}

// No flipped bit in a guarded file changes what a start finds, and log verify names the file.
func TestEveryFlipOfAGuardedFileIsRepaired(t *testing.T) {
	for _, clean := range []bool{true, false} {
		disk := trimmedDir(t, clean)
		for _, name := range append([]string{"t-0/" + epochFile, "t-0/" + partitionMetadataFile}, offsetFiles...) {
			path := root + "/" + name
			intact, err := vfs.ReadFile(disk, path)
			if err != nil {
				t.Fatal(err)
			}
			for bit := 0; bit < 8*len(intact); bit += 3 {
				fsys := disk.Crash(1, nil)
				corruptInPlace(t, fsys, path, flipBit(bit))
				if !named(t, fsys, root, path) {
					t.Fatalf("%s, bit %d: log verify does not name it", name, bit)
				}
				d := loaded(t, dirOptions(fsys))
				l := d.Log(trimmedPartition)
				wantStarts(t, l, 150, 150, 150)
				_, lost := l.integrity.LostTo()
				if lost || l.TopicID() != topicID || l.Compaction().CompactedTo() != 300 || !slices.Equal(l.epochs.get(), []EpochStart{{Epoch: 0, Offset: 150}, {Epoch: 1, Offset: 500}}) ||
					!maps.Equal(d.HighWatermarks(), map[topicpartition.ByName]int64{trimmedPartition: 800}) || len(d.Missing()) > 0 {
					t.Fatalf("%s, bit %d: lost %v, topic %s, compacted to %d, epochs %v, high watermarks %v", name, bit, lost, l.TopicID(), l.Compaction().CompactedTo(), l.epochs.get(), d.HighWatermarks())
				}
				closeClean(t, d)
				if c, err := readGuarded(fsys, path); err != nil || c.trust != verified {
					t.Fatalf("%s, bit %d: it was not written again: %+v, %v", name, bit, c, err)
				}
			}
		}
	}
}

// rewriteStart replaces the checkpoint as Apache Kafka or an earlier release does. These also
// delete the segment list.
func rewriteStart(t *testing.T, fsys vfs.FS, start int64) {
	t.Helper()
	if _, err := writeSegmentList(fsys, partition, 0, nil); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteFileAtomic(fsys, root+"/"+logStartFile, encodeOffsets(map[topicpartition.ByName]int64{trimmedPartition: start})); err != nil {
		t.Fatal(err)
	}
}

func TestUnverifiedStartHidesAndDeletesNothing(t *testing.T) {
	for _, claimed := range []int64{950, 5000} { // the second is beyond the log's end
		fsys := trimmedDir(t, false)
		rewriteStart(t, fsys, claimed)
		for _, clean := range []bool{true, false, true} { // our own checkpoints do not make it verified
			d := loaded(t, dirOptions(fsys))
			l := d.Log(trimmedPartition)
			wantStarts(t, l, 0, 100, min(claimed, 1000))
			if err := d.retain(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := d.checkpoint(); err != nil || len(l.Segments()) != 9 {
				t.Fatalf("%d segments, %v", len(l.Segments()), err)
			}
			if err := d.Close(context.Background(), 1, clean); err != nil {
				t.Fatal(err)
			}
		}
		_, l := restarted(t, fsys)
		if _, err := l.DeleteRecordsBefore(950); err != nil || len(l.Segments()) != 1 {
			t.Fatalf("confirmed: %d segments, %v", len(l.Segments()), err)
		}
		wantStarts(t, l, 950, 950, min(claimed, 1000))
	}
}

func TestDeleteRecordsOfAnotherBrokerIsVerifiedByItsEpochs(t *testing.T) {
	fsys := trimmedDir(t, false)
	rewriteStart(t, fsys, 650)
	if err := vfs.WriteFileAtomic(fsys, partition+"/"+epochFile, encodeEpochs([]EpochStart{{Epoch: 1, Offset: 650}})); err != nil {
		t.Fatal(err)
	}
	_, l := restarted(t, fsys)
	wantStarts(t, l, 650, 650, 650)
}

// A disk that has lost a log's first segments is no reason for other replicas to delete theirs.
func TestMissingFirstSegmentsDoNotVerifyTheStart(t *testing.T) {
	fsys := trimmedDir(t, true)
	for _, base := range []int64{100, 200} {
		if err := (segment.Files{FS: fsys, Dir: partition, Base: base}).Remove(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := writeSegmentList(fsys, partition, 0, nil); err != nil { // else the loss is known
		t.Fatal(err)
	}
	for range 2 {
		d := loaded(t, dirOptions(fsys))
		wantStarts(t, d.Log(trimmedPartition), 150, 300, 300)
		closeClean(t, d)
	}
}

func TestEveryFlipOfTheReplacedListIsNoticed(t *testing.T) {
	list := encodeReplaced([]*segment.Segment{{Files: segment.Files{Base: 0}}, {Files: segment.Files{Base: 100}}})
	earlier, _, _ := strings.Cut(string(list), "-")
	for _, b := range [][]byte{list, []byte(earlier)} {
		if bases, ok := decodeReplaced(b); !ok || !slices.Equal(bases, []int64{0, 100}) {
			t.Fatalf("%q: %v, %v", b, bases, ok)
		}
	}
	for bit := range 8 * len(list) {
		if bases, ok := decodeReplaced(flipBit(bit)(slices.Clone(list))); ok {
			t.Errorf("bit %d gives %v", bit, bases)
		}
	}
}

// An entry of a transaction index that is wrong but plausible, or lost, is found again in the log.
func TestTransactionIndexHasChecksums(t *testing.T) {
	disk, o := newMem(t), LogOptions{Config: patientConfig()}
	o.Config.SegmentBytes = 700
	l := open(t, disk, o)
	for i := range int32(12) {
		if _, err := send(t, l, 0, i, 1, record.FlagTransactional); err != nil {
			t.Fatal(err)
		}
		if err := endTxn(t, l, 0, 1, i%3 == 0); err != nil {
			t.Fatal(err)
		}
	}
	want := abortedIn(*l.segments.Load(), 0, 24)
	if err := l.Flush(24); err != nil {
		t.Fatal(err)
	}
	o.RecoveryPoint = 24
	killed := disk.Crash(0, nil)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func([]byte) []byte{
		"another producer": flipBit(9 * 8),
		"last entry lost":  func(b []byte) []byte { return b[:len(b)-34] },
		"file lost":        nil,
	} {
		for _, s := range l.Segments() {
			for clean, disk := range map[bool]*vfs.Mem{true: disk, false: killed} {
				fsys, path := disk.Crash(1, nil), l.segments.files(s.BaseOffset).Path(segment.TxnIndexSuffix)
				if change != nil {
					corruptInPlace(t, fsys, path, change)
				} else if err := fsys.Remove(path); err != nil {
					t.Fatal(err)
				}
				if !named(t, fsys, l.path, path) {
					t.Errorf("%s in segment %d: log verify does not name the index", name, s.BaseOffset)
				}
				if err := fsys.Remove(l.path + "/" + epochFile + guardSuffix); err != nil || named(t, fsys, l.path, path) {
					t.Errorf("%s in segment %d: log verify takes another broker's index for corrupt; %v", name, s.BaseOffset, err)
				}
				for _, o.Clean = range []bool{clean, true} {
					l := open(t, fsys, o)
					if got := abortedIn(*l.segments.Load(), 0, 24); !slices.Equal(got, want) {
						t.Fatalf("%s in segment %d, clean %v: aborted are %+v, want %+v", name, s.BaseOffset, clean, got, want)
					}
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
				}
				if _, err := VerifyPath(fsys, l.path, func(f Finding) { t.Errorf("%s, after the repair: %+v", name, f) }); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// Retention goes by the largest timestamp. No corruption of the time index lowers that.
func TestTimeIndexIsCheckedAgainstTheBatches(t *testing.T) {
	disk, o := newMem(t), LogOptions{Config: patientConfig(), Clean: true}
	o.Config.SegmentBytes, o.Config.IndexInterval = 2000, 100
	l := open(t, disk, o)
	for i := range int64(14) {
		mustAppend(t, l, 1, 200, 1<<20+1000*min(i%7, 6-i%7)) // the largest is in the middle of each segment
	}
	if err := l.Close(); err != nil || len(l.Segments()) != 2 {
		t.Fatalf("%d segments, %v", len(l.Segments()), err)
	}
	for name, change := range map[string]func([]byte) []byte{
		"last entry lost":    func(b []byte) []byte { return b[:len(b)-12] },
		"last entry lowered": func(b []byte) []byte { return flipBit(8*(len(b)-6) + 1)(b) },
	} {
		for i, s := range *l.segments.Load() {
			want, _ := s.LargestTimestamp()
			fsys := disk.Crash(1, nil)
			corruptInPlace(t, fsys, s.Path(segment.TimeIndexSuffix), change)
			if got, err := (*open(t, fsys, o).segments.Load())[i].LargestTimestamp(); err != nil || got != want {
				t.Errorf("%s in segment %d: the largest timestamp is %d, want %d; %v", name, i, got, want, err)
			}
		}
	}
}
