package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// newestEpoch is the newest leader epoch of a log of headerLog.
const newestEpoch = 6

// headerLog writes a flushed log of several segments and leader epochs. kind is "plain",
// "compacted", or "copied" for a follower's copy of the compacted log, which has gaps up to its
// end.
func headerLog(t *testing.T, kind string) (*vfs.Mem, *Log) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{Config: compactConfig()})
	for i := range 36 {
		key := fmt.Sprint("key-", i)
		if i%7 > 2 || i > 26 {
			key = "replaced"
		}
		b := record.NewBuilder(nil, record.BatchOptions{})
		b.Append(record.Record{Timestamp: int64(1000 + i), Key: []byte(key), Value: make([]byte, 200)})
		raw := b.Bytes()
		h, err := record.ParseHeader(raw)
		if err == nil {
			_, err = l.AppendAsLeader(raw, h, LeaderAppend{LeaderEpoch: []int32{2, 2, 3, newestEpoch}[i/9]})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if kind != "plain" {
		(&keyedLog{Log: l}).compact(t)
	}
	if kind == "copied" {
		batches := batchesOf(t, l)
		l.abandon()
		fsys = newMem(t)
		l = open(t, fsys, LogOptions{Config: compactConfig()})
		if _, err := l.AppendAsFollower(slices.Concat(batches[:len(batches)-1]...)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	return fsys, l
}

// batchesOf returns the batches that a reader of a log gets.
func batchesOf(t *testing.T, l *Log) (all [][]byte) {
	t.Helper()
	for at := l.StartOffset(); ; {
		b, err := l.Batch(at, nil)
		if err == io.EOF {
			return all
		}
		h, invalid := record.ParseHeader(b)
		if err := errors.Join(err, invalid); err != nil {
			t.Fatalf("batch at %d: %v", at, err)
		}
		all, at = append(all, b), h.NextOffset()
	}
}

// A storedBatch says where a batch is.
type storedBatch struct {
	path string
	DumpedBatch
}

func storedBatches(t *testing.T, fsys vfs.FS, l *Log) (all []storedBatch) {
	for _, s := range l.Segments() {
		if err := DumpSegment(fsys, s.Path, func(b DumpedBatch) error { all = append(all, storedBatch{s.Path, b}); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// No CRC covers a batch's base offset or leader epoch. Whichever bit of them flips in whichever
// batch, no reader gets a wrong one, and the log is as it was. Only a last batch above the recovery
// point has nothing to verify it, and may be quarantined: for its offset like a torn one, and for
// an epoch that falls as a lost tail.
func TestCorruptHeaderIsRestored(t *testing.T) {
	const base, epoch = 8 * 7, 8 * 15 // the lowest bit of each
	bits := []int{base, base + 1, base + 2, base - 8, base - 24, 7, epoch, epoch + 2, epoch - 24, epoch - 24 + 7}
	for _, kind := range []string{"plain", "compacted", "copied"} {
		for _, stop := range []string{"closed", "killed", "killed before a checkpoint"} {
			intact, l := headerLog(t, kind)
			want, stored, end, epochs := batchesOf(t, l), storedBatches(t, intact, l), l.End().Offset, l.epochs.get()
			o := LogOptions{Config: compactConfig(), Clean: stop == "closed", CleanedTo: l.Compaction().CompactedTo()}
			if stop != "killed before a checkpoint" {
				o.RecoveryPoint = end
			}
			if err := l.close(o.Clean); err != nil {
				t.Fatal(err)
			}
			for i, b := range stored {
				for _, bit := range bits {
					name := fmt.Sprintf("%s, %s, bit %d of the batch at %d", kind, stop, bit, b.Header.BaseOffset)
					fsys := intact.Crash(1, nil)
					corruptInPlace(t, fsys, b.path, flipBit(8*int(b.Pos)+bit))
					l := open(t, fsys, o)
					if err := l.LimitEpoch(newestEpoch); err != nil {
						t.Fatal(err)
					}
					want, end := want, end
					_, lost := l.IntegrityKeeper().LostTo()
					if i == len(stored)-1 && (bit < 64 || lost) && o.RecoveryPoint == 0 && l.End().Offset != end {
						want, end = want[:i], stored[i-1].Header.NextOffset()
					} else if at, _, e, _, err := l.OffsetForTimestamp(b.Header.MaxTimestamp); bit%2 == 0 && b.Header.Count > 0 && (at != b.Header.BaseOffset || e != b.Header.LeaderEpoch) {
						t.Errorf("%s: its timestamp is found at offset %d in epoch %d, error %v", name, at, e, err)
					}
					if got := batchesOf(t, l); !slices.EqualFunc(got, want, bytes.Equal) || l.End().Offset != end {
						t.Fatalf("%s: the log has %d batches up to %d, want the same %d up to %d as before", name, len(got), l.End().Offset, len(want), end)
					}
					if got := l.epochs.get(); !slices.Equal(got, epochs) || len(l.Integrity().Ranges) > 0 {
						t.Fatalf("%s: the leader epochs are %v, want %v; corrupt is %v", name, got, epochs, l.Integrity().Ranges)
					}
					l.abandon()
				}
			}
		}
	}
}

// A power failure may tear what follows a durable batch, and so take the neighbour that would
// restore its corrupt base offset. The batch is then truncated. It never stays at a wrong offset.
func TestCorruptOffsetBeforeTornWrite(t *testing.T) {
	const flushed, batches, offsetByte = 3, 7, 7
	for _, perSegment := range []int{flushed + 1, flushed + 2, batches} {
		intact := newMem(t)
		b, _ := batch(t, 1, 400, 1)
		o := LogOptions{Config: patientConfig()}
		o.Config.SegmentBytes, o.Config.IndexInterval = int64(perSegment*len(b)), 4096
		l := open(t, intact, o)
		for i := range batches {
			if mustAppend(t, l, 1, 400, int64(i)); i+1 == flushed {
				noError(t, l.Flush(flushed))
			}
		}
		victim, want := storedBatches(t, intact, l)[flushed-1], batchesOf(t, l)
		l.abandon()
		for seed := range uint64(200) {
			rng := rand.New(rand.NewPCG(seed, 0))
			fsys := intact.Crash(0.6, rng)
			corruptInPlace(t, fsys, victim.path, flipBit(8*int(victim.Pos+offsetByte)+rng.IntN(4)))
			o.RecoveryPoint = flushed * rng.Int64N(2) // its checkpoint may lag
			l := open(t, fsys, o)
			for _, got := range batchesOf(t, l) {
				if !slices.ContainsFunc(want, func(b []byte) bool { return bytes.Equal(b, got) }) {
					t.Errorf("%d to a segment, seed %d: a batch is served at a wrong offset", perSegment, seed)
				}
			}
			l.abandon()
		}
	}
}

// Compaction and truncation go by the offset that a batch was written with, although no reader has
// checked it since the start.
func TestCorruptOffsetBeforeRewrite(t *testing.T) {
	for _, rewrite := range []string{"compaction", "truncation"} {
		var results [2][][]byte
		for corrupt := range results {
			fsys, l := headerLog(t, "compacted")
			b := storedBatches(t, fsys, l)[2] // the last before a gap
			o := LogOptions{Config: compactConfig(), Clean: true, RecoveryPoint: l.End().Offset}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if corrupt == 1 {
				corruptInPlace(t, fsys, b.path, flipBit(8*int(b.Pos+7)+2)) // offset 2 becomes 6
			}
			l = open(t, fsys, o)
			if rewrite == "compaction" {
				(&keyedLog{Log: l}).compact(t)
			} else if err := l.TruncateTo(5); err != nil {
				t.Fatal(err)
			}
			results[corrupt] = batchesOf(t, l)
			l.abandon()
		}
		if !slices.EqualFunc(results[0], results[1], bytes.Equal) {
			t.Errorf("%s leaves other batches if an offset is corrupt", rewrite)
		}
	}
}

// Verification reports a corrupt base offset beside a gap, and changes nothing.
func TestVerifyFindsCorruptOffset(t *testing.T) {
	fsys, l := headerLog(t, "compacted")
	b := storedBatches(t, fsys, l)[2]
	l.abandon()
	corruptInPlace(t, fsys, b.path, flipBit(8*int(b.Pos+7)+2))
	for range 2 {
		var found []Finding
		if _, err := VerifyPath(fsys, b.path, func(f Finding) { found = append(found, f) }); err != nil || len(found) == 0 || found[0].Pos != b.Pos {
			t.Errorf("found %+v, error %v, want the batch at byte %d", found, err, b.Pos)
		}
	}
}

// Anchors that are corrupt, or are those of a segment that another broker has replaced, change no
// offset.
func TestWrongAnchorsChangeNothing(t *testing.T) {
	fsys, l := headerLog(t, "compacted")
	path := l.segments.files(0).Path(segment.AnchorSuffix)
	old, err := vfs.ReadFile(fsys, path)
	if err != nil {
		t.Fatal(err)
	}
	k := keyedLog{Log: l}
	for range 10 {
		k.put(t, "key-1")
	}
	k.compact(t)
	want, o := batchesOf(t, l), LogOptions{Config: compactConfig(), Clean: true, RecoveryPoint: l.End().Offset}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	changes := []func([]byte) []byte{func([]byte) []byte { return old }, func(b []byte) []byte { return b[:len(b)-3] }}
	for at := range 40 {
		changes = append(changes, flipBit(8*at))
	}
	for i, change := range changes {
		fsys := fsys.Crash(1, nil)
		corruptInPlace(t, fsys, path, change)
		l := open(t, fsys, o)
		if !slices.EqualFunc(batchesOf(t, l), want, bytes.Equal) {
			t.Errorf("change %d of the anchors changes the log", i)
		}
		l.abandon()
	}
}

// A leader epoch that began with the last batch before a kill is kept. It does not count in a
// leader recovery: it cannot be told from a corrupt one, and nothing of it was flushed.
func TestUnflushedEpochIsKept(t *testing.T) {
	fsys, l := headerLog(t, "plain")
	appendInEpoch(t, l, newestEpoch+1, l.End().Offset+1)
	want := batchesOf(t, l)
	l.abandon()
	l = open(t, fsys, LogOptions{Config: compactConfig()})
	defer l.abandon()
	if err := l.LimitEpoch(math.MaxInt32); err != nil {
		t.Fatal(err)
	}
	reported := l.BatchEpochs()
	if !slices.EqualFunc(batchesOf(t, l), want, bytes.Equal) || l.Epochs().Latest() != newestEpoch+1 || reported[len(reported)-1].Epoch != newestEpoch {
		t.Errorf("the log has changed, or its latest epoch is %d and it reports %v", l.Epochs().Latest(), reported)
	}
}

// Before the first flush no checkpoint has the leader epochs, and the first batch has only one
// neighbour. Epochs that fall would have followers truncate and fetch without end.
func TestFallingEpochWithoutCheckpoint(t *testing.T) {
	const epochByte = 15 // the lowest of a batch's leader epoch
	for _, test := range []struct {
		name             string
		batches, corrupt int
		to               byte
		reported         int
	}{
		{"the first of three is raised", 3, 0, 6, 1},
		{"the first of two is raised", 2, 0, 6, 2},
		{"the second of three is lowered", 3, 1, 0, 0},
		{"the last of three is lowered", 3, 2, 0, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			fsys := newMem(t)
			l := open(t, fsys, LogOptions{})
			appendInEpoch(t, l, 2, int64(test.batches))
			want, path := batchesOf(t, l), l.Segments()[0].Path
			l.abandon()
			overwrite(t, fsys, path, int64(len(slices.Concat(want[:test.corrupt]...))+epochByte), test.to)
			l = open(t, fsys, LogOptions{})
			defer l.abandon()
			if n := checkNoGuess(t, l, want); len(want) != test.batches || n != test.reported || l.Epochs().Latest() > 2 {
				t.Errorf("%d of %d batches are reported, want %d; the latest epoch is %d, want at most 2", n, len(want), test.reported, l.Epochs().Latest())
			}
		})
	}
}

// Wherever the segments end, and however much of the log the checkpoint covers, one corrupt epoch
// leaves no epochs that fall. It is restored, or at most two batches are reported. The last batch
// is a case of its own: see integrity.LastEpoch.
func TestOneCorruptEpochNeverLeavesFallingEpochs(t *testing.T) {
	const epochByte = 15
	for _, epochs := range [][]int32{{2, 2, 2, 2, 2}, {2, 3, 3, 3, 3}, {2, 2, 3, 3, 4}, {2, 3, 4, 5, 6}} {
		for perSegment := 1; perSegment <= len(epochs); perSegment++ {
			for flushed := range 3 {
				intact := newMem(t)
				b, _ := batch(t, 1, 1000, 1)
				o := LogOptions{Config: patientConfig()}
				o.Config.SegmentBytes = int64(perSegment * len(b))
				l := open(t, intact, o)
				for i, epoch := range epochs {
					if appendInEpoch(t, l, epoch, int64(i+1)); i+1 == flushed {
						if err := l.Flush(l.End().Offset); err != nil {
							t.Fatal(err)
						}
					}
				}
				stored, want := storedBatches(t, intact, l), batchesOf(t, l)
				l.abandon()
				for i, b := range stored[:len(stored)-1] {
					for _, to := range []byte{0, 66} {
						fsys := intact.Crash(1, nil)
						overwrite(t, fsys, b.path, b.Pos+epochByte, to)
						l := open(t, fsys, o)
						var got []int32
						for _, b := range storedBatches(t, fsys, l) {
							got = append(got, b.Header.LeaderEpoch)
						}
						// A log's first batch needs the third to confirm it, and recovery looks one
						// segment ahead.
						confirmed := i > 0 && epochs[i-1] == epochs[i+1] && (i > 1 || perSegment > 1)
						lacking := 0
						if i > 0 || to > 0 { // else the epochs do not fall, and only a checkpoint would tell
							lacking = checkNoGuess(t, l, want)
						}
						if !slices.IsSorted(got) || lacking > 2 || lacking == 0 && l.Epochs().Latest() != epochs[len(epochs)-1] || confirmed && !slices.Equal(got, epochs) {
							t.Errorf("%v, %d to a segment, %d flushed, batch %d set to %d: the epochs are %v, the latest %d",
								epochs, perSegment, flushed, i, to, got, l.Epochs().Latest())
						}
						l.abandon()
					}
				}
			}
		}
	}
}

// Two adjacent corrupt epochs must not count as a range of which the checkpoint is wrong: a leader
// with epochs derived from them would have its followers truncate and fetch without end.
func TestAdjacentCorruptEpochsAreReported(t *testing.T) {
	const epochByte, batches = 15, 5
	for _, test := range []struct {
		name  string
		first int
		to    [2]byte
	}{
		{"falling", 1, [2]byte{66, 18}},
		{"rising", 1, [2]byte{18, 66}},
		{"equal", 1, [2]byte{18, 18}},
		{"lowered", 1, [2]byte{0, 0}},
		{"at the start", 0, [2]byte{18, 66}},
		{"at the end", batches - 2, [2]byte{18, 66}},
	} {
		t.Run(test.name, func(t *testing.T) {
			fsys := newMem(t)
			l := open(t, fsys, LogOptions{})
			appendInEpoch(t, l, 2, batches)
			want, path := batchesOf(t, l), l.Segments()[0].Path
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			for i, to := range test.to {
				overwrite(t, fsys, path, int64(len(slices.Concat(want[:test.first+i]...))+epochByte), to)
			}
			l = open(t, fsys, LogOptions{RecoveryPoint: l.End().Offset})
			defer l.abandon()
			if n := checkNoGuess(t, l, want); n != 2 || l.Epochs().Latest() != 2 {
				t.Errorf("%d batches are reported and the latest epoch is %d, want 2 and 2", n, l.Epochs().Latest())
			}
		})
	}
}

// checkNoGuess checks a log that was written as the batches want, before some of their epochs
// became corrupt. It serves no batch that differs, and reports each that it lacks. It returns how
// many those are.
func checkNoGuess(t *testing.T, l *Log, want [][]byte) (lacking int) {
	t.Helper()
	lostTo, _ := l.IntegrityKeeper().LostTo()
	for i, written := range want {
		at := int64(i)
		got, err := l.Batch(at, nil)
		switch {
		case l.Integrity().Lacks(at, at+1), at >= l.End().Offset && at < lostTo:
			lacking++
		case !bytes.Equal(got, written):
			t.Errorf("the batch at offset %d is neither as written nor reported (%v)", at, err)
		}
	}
	return lacking
}
