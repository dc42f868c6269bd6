package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// noCopy is the RepairSource of a lone replica.
func noCopy(_, to int64) ([]byte, error) { return nil, &NoCopyError{Next: to} }

var errReplicaAway = errors.New("the other replica is down")

// replicaAway is the RepairSource of a replica whose peer does not respond.
func replicaAway(int64, int64) ([]byte, error) { return nil, errReplicaAway }

// findCorruption verifies all segments of a log.
func findCorruption(t *testing.T, l *Log) {
	t.Helper()
	segments := *l.segments.Load()
	for i := range segments {
		if err := l.verifySegment(segments, i, integrity.Scrub, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// acceptLosses does what `ottla log accept-loss` does, and has the log take it in.
func acceptLosses(t *testing.T, l *Log) {
	t.Helper()
	err := l.integrity.Save()
	found, listErr := ListLosses(l.fs, l.path)
	if err != nil || listErr != nil || len(found) != 1 {
		t.Fatalf("the losses are %+v: %v", found, errors.Join(err, listErr))
	}
	if err := found[0].Accept(l.fs); err != nil {
		t.Fatal(err)
	}
	l.maintainIntegrity()
}

// removeCorrupt does what package repair does with corrupt batches whose loss is accepted.
func removeCorrupt(l *Log, source RepairSource) error {
	l.integrity.BeginRole(0, false)
	for _, r := range l.Integrity().Ranges {
		l.integrity.SetRangeStatus(r.Span, integrity.Lost, 0)
	}
	for _, listed := range l.Integrity().Ranges {
		if r, ok := l.Integrity().Find(listed.Span); ok && r.Kind == integrity.Corrupt {
			if err := l.RepairSegment(r, l.End().Offset, source); err != nil {
				return err
			}
		}
	}
	return nil
}

// wantAcceptedGaps checks that a log has no corrupt batch, no loss to report, and these gaps.
func wantAcceptedGaps(t *testing.T, l *Log, when string, want ...integrity.Span) {
	t.Helper()
	findCorruption(t, l)
	l.maintainIntegrity()
	wantRanges(t, l, when, want...)
	known := l.Integrity()
	if len(known.Unaccepted()) > 0 || slices.ContainsFunc(known.Ranges, func(r integrity.Range) bool { return r.Kind != integrity.Missing }) {
		t.Fatalf("%s the ranges are %+v, and %v are not accepted", when, known.Ranges, known.Unaccepted())
	}
}

// corruptPatient returns a patient's open log, which has found some of its batches corrupt.
func corruptPatient(t *testing.T, batches ...int) (*patient, *Dir, *Log) {
	t.Helper()
	p := admit(t, true, 0)
	d := loaded(t, dirOptions(p.fs))
	l := d.Logs()[0]
	for _, i := range batches {
		p.flipLive(l, i)
	}
	findCorruption(t, l)
	return p, d, l
}

// flipLive is flip under an open log.
func (p *patient) flipLive(l *Log, batch int) {
	segments := *l.segments.Load()
	path := segments[segmentAt(segments, int64(batch*perBatch))].Path(segment.LogSuffix)
	b, err := vfs.ReadFile(p.fs, path)
	if err == nil {
		err = p.fs.Flip(path, int64(bytes.Index(b, p.batches[batch])+len(p.batches[batch])/2), 0xff)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// exportAll returns the records of all sealed segments, as an upload reads them.
func exportAll(t *testing.T, l *Log) (all []byte) {
	t.Helper()
	if err := l.Flush(l.End().Offset); err != nil { // after a crash the last segments are sealed by that
		t.Fatal(err)
	}
	for from := int64(0); ; {
		e, err := l.Export(from, l.End().Offset)
		if err != nil {
			t.Fatal(err)
		}
		if e == nil {
			return all
		}
		b := make([]byte, e.Size())
		if _, err := e.ReadAt(b, 0); err != nil && len(b) > 0 {
			t.Fatal(err)
		}
		all, from = append(all, b...), e.Next
		e.Release()
	}
}

// Corrupt batches whose loss is accepted leave their segment, wherever they are in it. Their bytes
// are kept, and all other batches are read and exported unchanged.
func TestAcceptedLossLeavesSegment(t *testing.T) {
	bases := admit(t, true, 0).bases
	second, third := int(bases[1]/perBatch), int(bases[2]/perBatch)
	for name, c := range map[string]struct{ from, to int }{ // numbers of batches
		"first of the log": {0, 1}, "within a segment": {10, 12}, "last of a segment": {second - 1, second}, "a whole segment": {second, third},
		"in the active segment": {third + 1, third + 2}, "last of the log": {allBatch - 1, allBatch},
	} {
		for peer, source := range map[string]RepairSource{"alone": noCopy, "a replica is away": replicaAway} {
			t.Run(name+","+peer, func(t *testing.T) {
				var lost []int
				for i := c.from; i < c.to; i++ {
					lost = append(lost, i)
				}
				p, d, l := corruptPatient(t, lost...)
				gap := integrity.Span{From: int64(c.from * perBatch), To: int64(c.to * perBatch)}
				acceptLosses(t, l)
				if err := errors.Join(removeCorrupt(l, source), l.sealIf(func(*segment.Active) bool { return true })); err != nil {
					t.Fatal(err)
				}
				for _, when := range []string{"at once", "after a power failure", "after a stop"} {
					wantAcceptedGaps(t, l, when, gap)
					p.batchesAre(l, prognosis{end: p.end, missing: lost})
					want := slices.Concat(slices.Concat(p.batches[:c.from], p.batches[c.to:])...)
					if got := exportAll(t, l); !bytes.Equal(got, want) || l.End().Offset != p.end {
						t.Fatalf("%s %d bytes are exported, want %d; the log ends at %d", when, len(got), len(want), l.End().Offset)
					}
					kept := p.read(filepath.Join("t-0", l.Integrity().Ranges[0].File))
					if len(kept) != len(slices.Concat(p.batches[c.from:c.to]...)) {
						t.Errorf("%s %d corrupt bytes are kept", when, len(kept))
					}
					disk := p.fs
					if when == "at once" {
						disk = disk.Crash(0, nil)
					}
					closeClean(t, d)
					p.fs, d = disk, loaded(t, dirOptions(disk))
					l = d.Logs()[0]
				}
				closeClean(t, d)
			})
		}
	}
}

// The power fails at any file operation of the removal. The loss stays accepted, no other batch is
// lost, and the next start completes the work.
func TestAcceptedLossCrash(t *testing.T) {
	t.Parallel()
	lost := []int{10, allBatch - 2}
	sick, first, l := corruptPatient(t, lost...)
	acceptLosses(t, l)
	crashes := crashesDuring(t, sick.fs, []float64{0, 0.5, 1}, func() error { return removeCorrupt(l, noCopy) })
	closeClean(t, first)
	for _, c := range crashes {
		t.Run(c.when, func(t *testing.T) {
			p := *sick
			p.t, p.fs = t, c.disk
			d := loaded(t, dirOptions(p.fs))
			defer closeClean(t, d)
			l := d.Logs()[0]
			if err := removeCorrupt(l, noCopy); err != nil {
				t.Fatal(err)
			}
			wantAcceptedGaps(t, l, "after the start", integrity.Span{From: 100, To: 110}, integrity.Span{From: p.end - 20, To: p.end - 10})
			p.batchesAre(l, prognosis{end: p.end, missing: lost})
		})
	}
}

// A removal that fails changes nothing, so it is tried again. Above all, a sector that the disk
// fails to read for a moment costs no record.
func TestAcceptedLossRemovalFails(t *testing.T) {
	isSector := func(op vfs.Op) bool {
		return op.Kind == vfs.OpRead && strings.HasSuffix(op.Path, "00.log") && op.Off <= 40_000 && 40_000 < op.Off+int64(op.Bytes)
	}
	for name, fault := range map[string]func(vfs.Op) error{
		"an unreadable sector": func(op vfs.Op) error {
			if isSector(op) {
				return syscall.EIO
			}
			return nil
		},
		"a full disk": func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && strings.Contains(op.Path, replacedSuffix) {
				return syscall.ENOSPC
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			p, d, l := corruptPatient(t, 10)
			defer closeClean(t, d)
			acceptLosses(t, l)
			p.fs.Inject(fault)
			err := removeCorrupt(l, noCopy)
			if p.fs.Inject(nil); err == nil {
				t.Fatal("the segment was replaced")
			}
			if err := removeCorrupt(l, noCopy); err != nil {
				t.Fatal(err)
			}
			wantAcceptedGaps(t, l, "after the second try", integrity.Span{From: 100, To: 110})
			p.batchesAre(l, prognosis{end: p.end, missing: []int{10}})
		})
	}
}

// An acceptance covers only its own offsets. Other corruption in the segment waits for a replica
// that is away, is repaired if that has it, and is reported if nothing has.
func TestAcceptedLossBesideOtherCorruption(t *testing.T) {
	accepted, other := integrity.Span{From: 100, To: 110}, integrity.Span{From: 200, To: 210}
	for _, hasCopy := range []bool{false, true} {
		p, d, l := corruptPatient(t, 10)
		acceptLosses(t, l)
		p.flipLive(l, 20)
		if err := removeCorrupt(l, replicaAway); !errors.Is(err, errReplicaAway) {
			t.Fatalf("while the replica is away: %v", err)
		}
		err := removeCorrupt(l, func(from, to int64) ([]byte, error) {
			if hasCopy && from == other.From {
				return p.batches[20], nil
			}
			return noCopy(from, to)
		})
		if err != nil {
			t.Fatal(err)
		}
		if hasCopy {
			wantAcceptedGaps(t, l, "after the repair", accepted)
			p.batchesAre(l, prognosis{end: p.end, missing: []int{10}})
		} else if got := l.Integrity().Unaccepted(); !slices.Equal(got, []integrity.Span{other}) {
			t.Errorf("the losses to report are %v", got)
		}
		closeClean(t, d)
	}
}

// Adjacent batches that were found corrupt one after the other become one gap, which is accepted.
func TestAdjacentAcceptedLosses(t *testing.T) {
	p, d, l := corruptPatient(t, 10)
	defer closeClean(t, d)
	p.flipLive(l, 11)
	findCorruption(t, l)
	wantRanges(t, l, "at first", integrity.Span{From: 100, To: 110}, integrity.Span{From: 110, To: 120})
	acceptLosses(t, l)
	if err := removeCorrupt(l, noCopy); err != nil {
		t.Fatal(err)
	}
	wantAcceptedGaps(t, l, "in the end", integrity.Span{From: 100, To: 120})
}

// The operator accepts a loss just before the log moves to another disk.
func TestAcceptedLossMoves(t *testing.T) {
	p, d, l := corruptPatient(t, 10)
	defer closeClean(t, d)
	to := loaded(t, DirOptions{FS: p.fs, Path: "/other"})
	defer closeClean(t, to)
	if err := (Losses{Path: l.path, Spans: l.Integrity().Unaccepted()}).Accept(p.fs); err != nil {
		t.Fatal(err)
	}
	moved, err := beginMove(t, d, l, to).Finish(t.Context())
	if err == nil {
		err = removeCorrupt(moved, noCopy)
	}
	if err != nil {
		t.Fatal(err)
	}
	wantAcceptedGaps(t, moved, "after the move", integrity.Span{From: 100, To: 110})
	p.batchesAre(moved, prognosis{end: p.end, missing: []int{10}})
}

// Retention by time and by size passes a gap, also one that has emptied its segment.
func TestRetentionAfterAcceptedLoss(t *testing.T) {
	for _, bySize := range []bool{false, true} {
		p, d, l := corruptPatient(t, 10)
		for i := p.bases[1] / perBatch; i < p.bases[2]/perBatch; i++ {
			p.flipLive(l, int(i))
		}
		findCorruption(t, l)
		acceptLosses(t, l)
		c := patientConfig()
		if c.Retention = time.Hour; bySize {
			c.Retention, c.RetentionBytes = -1, 1
		}
		l.SetConfig(c)
		err := removeCorrupt(l, noCopy)
		chosen, chooseErr := l.chooseExpired(time.Now(), p.end)
		_, deleteErr := l.deleteExpired(chosen)
		if err := errors.Join(err, chooseErr, deleteErr); err != nil || l.StartOffset() < p.bases[2] {
			t.Errorf("by size: %t; the log starts at %d, %v", bySize, l.StartOffset(), err)
		}
		wantAcceptedGaps(t, l, "after retention")
		closeClean(t, d)
	}
}

// Compaction has failed for a day when the operator accepts the loss. It continues at once. A later
// loss in the same segment does not bring back the report of the first, whose gap has grown.
func TestCompactionAfterAcceptedLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := compactedDir(t, fsys)
		defer closeClean(t, d)
		l := keyedLog{Log: created(t, d, "t", topicID, compactConfig())}
		write := func(keys ...string) {
			for i := range 30 {
				keys = append(keys, fmt.Sprint(i%2))
			}
			for _, key := range keys {
				l.put(t, key)
			}
			if err := l.Flush(l.End().Offset); err != nil {
				t.Fatal(err)
			}
		}
		write("0", "lost", "1", "kept", "lost later")
		overwrite(t, fsys, l.Segments()[0].Path, int64(len(l.batches[0])+100), 0xff)
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{l.tp: math.MaxInt64} })
		time.Sleep(24*time.Hour + time.Second)
		acceptLosses(t, l.Log)
		if err := removeCorrupt(l.Log, noCopy); err != nil {
			t.Fatal(err)
		}
		time.Sleep(40 * time.Second) // two passes
		intact := slices.Delete(slices.Clone(l.all), 1, 2)
		if got, upTo := contents(t, l.Log), l.compaction.CompactedTo(); upTo < 25 || !slices.Equal(got, compacted(intact, upTo)) {
			t.Fatalf("the log is compacted up to %d, and has %d records", upTo, len(got))
		}

		overwrite(t, fsys, l.Segments()[0].Path, int64(len(l.batches[3])+100), 0xff)
		findCorruption(t, l.Log)
		acceptLosses(t, l.Log)
		ranges := l.Integrity().Ranges
		if err := removeCorrupt(l.Log, noCopy); err != nil || len(ranges) != 2 {
			t.Fatalf("the ranges are %+v: %v", ranges, err)
		}
		wantAcceptedGaps(t, l.Log, "after the second loss", integrity.Span{From: 1, To: 2}, ranges[1].Span)
	})
}
