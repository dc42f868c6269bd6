package storage

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// A listedLog is a log in a Dir, with segments of three offsets each. Segment i begins with the
// marker of the transaction before, and ends with the record of the next one. The transactions are
// aborted and committed in turn.
type listedLog struct {
	*Log
	t       *testing.T
	mem     *vfs.Mem
	d       *Dir
	config  LogConfig
	batches [][]byte // by offset
}

const listedEnd = 15

func newListedLog(t *testing.T, fsys *vfs.Mem, c LogConfig) *listedLog {
	l := &listedLog{t: t, mem: fsys, config: c, d: loaded(t, dirOptions(fsys))}
	l.Log = created(t, l.d, "t", topicID, c)
	for i := range int32(listedEnd / 3) {
		l.ok(endTxn(t, l.Log, int16(i), 0, i%2 == 0))
		mustAppend(t, l.Log, 1, 10, 1)
		_, err := send(t, l.Log, int16(i), 0, 1, record.FlagTransactional)
		l.ok(err)
		if l.End().Offset < listedEnd {
			l.ok(l.sealIf(func(*segment.Active) bool { return true }))
		}
	}
	l.ok(l.Flush(listedEnd))
	for offset := range int64(listedEnd) {
		b, err := l.Batch(offset, nil)
		l.ok(err)
		l.batches = append(l.batches, b)
	}
	t.Cleanup(func() { _ = l.d.Close(t.Context(), 1, false) })
	return l
}

func (l *listedLog) ok(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// restart stops or kills the broker, and removes all files of the segments at bases.
func (l *listedLog) restart(clean bool, bases ...int64) {
	l.t.Helper()
	l.ok(l.d.Close(l.t.Context(), 1, clean))
	for _, base := range bases {
		l.ok(l.segments.files(base).Remove())
		l.ok(l.dir.remove(l.producers.snapshotPath(base)))
	}
	o := dirOptions(l.mem)
	o.LogConfig = func(string) LogConfig { return l.config }
	l.d = loaded(l.t, o)
	l.Log = l.d.Logs()[0]
}

func (l *listedLog) wantMissing(when string, want ...int64) {
	l.t.Helper()
	var missing []int64
	for _, d := range l.Integrity().Ranges {
		missing = append(missing, offsetRange(d.From, d.To)...)
	}
	if slices.Sort(missing); !slices.Equal(missing, want) {
		l.t.Fatalf("%s: the damage is %+v, want the offsets %v", when, l.Integrity().Ranges, want)
	}
}

// repair repairs the damage at an offset from an intact replica, which sends one batch at a time.
func (l *listedLog) repair(from int64) error {
	i := slices.IndexFunc(l.Integrity().Ranges, func(d integrity.Range) bool { return d.From == from })
	return l.RepairSegment(l.Integrity().Ranges[i], listedEnd, func(from, _ int64) ([]byte, error) { return l.batches[from], nil })
}

func TestLostSegmentsAreFoundAndRepaired(t *testing.T) {
	for _, bases := range [][]int64{{0}, {0, 3}, {3}, {6}, {3, 6}, {0, 9}} {
		for _, compacted := range []bool{false, true} {
			for _, clean := range []bool{false, true} {
				t.Run(fmt.Sprintf("%v,compacted=%t,clean=%t", bases, compacted, clean), func(t *testing.T) {
					c := patientConfig()
					c.CleanupCompact = compacted
					l := newListedLog(t, newMem(t), c)
					aborted, _ := l.Aborted(0, listedEnd)
					var missing []int64
					for _, base := range bases {
						missing = append(missing, offsetRange(base, base+3)...)
					}
					l.restart(clean, bases...)
					l.wantMissing("at the first start", missing...)
					if l.StartOffset() != 0 || l.End().Offset != listedEnd || l.d.CleanShutdownEpoch() != -1 {
						t.Errorf("the log has offsets %d to %d, and the clean shutdown epoch is %d", l.StartOffset(), l.End().Offset, l.d.CleanShutdownEpoch())
					}
					l.restart(clean)
					l.wantMissing("at the second start", missing...)
					if clean && l.d.CleanShutdownEpoch() != 1 {
						t.Error("a loss that is known makes every shutdown unclean")
					}
					for _, base := range bases {
						// The marker of the record before the gap is lost.
						if u, ok := l.integrity.Unresolved(); base > 0 && (!ok || u != integrity.UnresolvedTxns{First: base - 1, Span: integrity.Span{From: base, To: base + 3}}) {
							t.Errorf("before the repair at %d, unresolved is %+v, %t", base, u, ok)
						}
						l.ok(l.repair(base))
					}
					for _, when := range []string{"after the repair", "after the next start"} {
						l.wantMissing(when)
						got, _ := l.Aborted(0, listedEnd)
						if u, ok := l.integrity.Unresolved(); ok || !slices.Equal(got, aborted) || !slices.Equal(offsets(t, l.Log), offsetRange(0, listedEnd)) {
							t.Errorf("%s: offsets %v, unresolved %+v, aborted %+v, want %+v", when, offsets(t, l.Log), u, got, aborted)
						}
						l.restart(clean)
					}
				})
			}
		}
	}
}

// A crash finds a lost segment above the recovery point. The batches around it show their own
// leader epochs, whatever the checkpoint lacks, and the checkpoint shows those of the lost ones.
// If it lacks those too, the repair supplies them.
func TestLeaderEpochsAroundLostSegment(t *testing.T) {
	const lostTo = 9 // the end of the third segment
	for _, c := range []struct {
		name    string
		epochs  []int32 // of the batches, three in each segment
		savedTo int64   // the disk has no space for the epochs that begin from this offset on
		lost    int64   // the segments from this offset up to lostTo are lost
		unsaved bool    // an epoch that begins in them is not in the checkpoint
	}{
		{"one batch of an unsaved epoch is before it", []int32{1, 1, 1, 1, 1, 2, 2, 2, 2, 2}, 5, 6, false},
		{"an unsaved epoch ends in an earlier segment", []int32{1, 2, 2, 3, 3, 3, 3, 3, 3, 3}, 1, 6, false},
		{"an epoch begins in it", []int32{1, 1, 1, 1, 1, 1, 1, 2, 2, 2}, 10, 6, false},
		{"the last epochs begin in it, and no batch follows", []int32{1, 1, 1, 1, 1, 1, 1, 2, 3}, 9, 6, false},
		{"an epoch begins in each of two", []int32{1, 1, 1, 1, 2, 2, 2, 3, 3, 3}, 10, 3, false},
		{"an unsaved epoch begins in each of two", []int32{1, 1, 1, 1, 2, 2, 2, 3, 3, 3}, 4, 3, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := newMem(t)
			o := dirOptions(fsys)
			o.LogConfig = func(string) LogConfig { return patientConfig() }
			d := loaded(t, o)
			defer func() { _ = d.Close(t.Context(), 1, false) }()
			l := &listedLog{t: t, Log: created(t, d, "t", topicID, patientConfig())}
			full := refuseFiles(fsys, epochFile)
			for i, epoch := range c.epochs {
				end := int64(i) + 1
				full.Store(end > c.savedTo)
				appendInEpoch(t, l.Log, epoch, end)
				if err := l.sealIf(func(*segment.Active) bool { return end%3 == 0 }); errors.As(err, new(*ExhaustedError)) != full.Load() {
					t.Fatalf("the flush up to offset %d returns %v", end, err)
				}
			}
			_, err := l.maintain(time.Now()) // lists the sealed segments
			l.ok(err)
			want := l.epochs.get()
			l.batches = batchesOf(t, l.Log)

			crashed := fsys.Crash(1, nil)
			o.FS = crashed
			for base := c.lost; base < lostTo; base += 3 {
				files := l.segments.files(base)
				files.FS = crashed
				l.ok(files.Remove())
			}
			for _, when := range []string{"at the first start", "at the second start"} {
				refuseFiles(crashed, epochFile)
				restarted := loaded(t, o)
				l.Log = restarted.Logs()[0]
				l.wantMissing(when, offsetRange(c.lost, lostTo)...)
				if got := l.epochs.get(); !slices.Equal(got, want) && !c.unsaved {
					t.Errorf("%s the leader epochs are %v, want %v", when, got, want)
				}
				for offset := range c.lost {
					b, err := l.Batch(offset, nil)
					l.ok(err)
					if h, err := record.ParseHeader(b); err != nil || h.LeaderEpoch != c.epochs[offset] {
						t.Errorf("%s the batch at offset %d has leader epoch %d (%v), want %d", when, offset, h.LeaderEpoch, err, c.epochs[offset])
					}
				}
				l.ok(restarted.Close(t.Context(), 1, false))
			}

			crashed.Inject(nil)
			restarted := loaded(t, o)
			defer closeClean(t, restarted)
			l.Log = restarted.Logs()[0]
			l.ok(l.Flush(l.End().Offset))
			for base := c.lost; base < lostTo; base += 3 {
				l.ok(l.repair(base))
			}
			if got := l.epochs.get(); !slices.Equal(got, want) || !slices.EqualFunc(batchesOf(t, l.Log), l.batches, bytes.Equal) {
				t.Errorf("after the repair the batches differ, or the leader epochs are %v, want %v", got, want)
			}
		})
	}
}

// The aborted transactions of a repaired segment can be found only if the records before it are
// there.
func TestLostSegmentsAreRepairedInOrder(t *testing.T) {
	l := newListedLog(t, newMem(t), patientConfig())
	l.restart(true, 0, 3)
	if err := l.repair(3); !errors.Is(err, errEarlierGap) {
		t.Errorf("the repair of the second segment ends with %v", err)
	}
}

func TestLostSegmentWithTheLogStart(t *testing.T) {
	l := newListedLog(t, newMem(t), patientConfig())
	_, err := l.DeleteRecordsBefore(4)
	l.ok(err)
	l.restart(true, 3)
	l.wantMissing("at the start", 4, 5)
	l.ok(l.repair(4))
	if got := offsets(t, l.Log); !slices.Equal(got, offsetRange(4, listedEnd)) {
		t.Errorf("the log has the offsets %v", got)
	}
}

// Readers of a log with remote storage look there for its lost first segments.
func TestLostFirstSegmentDoesNotHideItsCopy(t *testing.T) {
	c := patientConfig()
	c.Remote = true
	l := newListedLog(t, newMem(t), c)
	l.restart(true, 0)
	l.wantMissing("at the start", 0, 1, 2)
	if _, err := l.Read(0, 1000, l.End(), true); !errors.Is(err, ErrRemote) {
		t.Errorf("a read ends with %v", err)
	}
}

func TestLostSegmentIsNotExportedWhileItIsRepaired(t *testing.T) {
	l := newListedLog(t, newMem(t), patientConfig())
	l.restart(true, 6)
	if e, err := l.Export(6, listedEnd); e != nil || err != nil {
		t.Errorf("exported %+v, %v", e, err)
	}
}

func TestLostSegmentDoesNotHoldUpRetention(t *testing.T) {
	l := newListedLog(t, newMem(t), patientConfig())
	l.config.Retention = time.Hour // the records are of 1970
	l.restart(true, 0)
	if e, err := l.chooseExpired(time.Now(), 12); err != nil || e.start != 12 {
		t.Errorf("retention chooses %+v, %v", e, err)
	}
}

// Wherever the power fails while segments are removed on purpose, the next start misses none.
func TestRemovedSegmentsAreNotTakenForLost(t *testing.T) {
	for name, remove := range map[string]func(*Log) error{
		"DeleteRecords": func(l *Log) error { _, err := l.DeleteRecordsBefore(7); return err },
		"truncation":    func(l *Log) error { return l.TruncateTo(3) },
		"emptying":      func(l *Log) error { return l.TruncateFullyAndStartAt(100) },
		"compaction":    func(l *Log) error { return compactNow(l, 1<<20) },
	} {
		t.Run(name, func(t *testing.T) {
			for stop := 1; ; stop++ {
				c := patientConfig()
				c.CleanupCompact = name == "compaction"
				l := newListedLog(t, newMem(t), c)
				l.ok(l.d.checkpoint())
				crashed := crashBefore(l.mem, stop, float64(stop%3)/2)
				err := remove(l.Log)
				if l.mem = crashed(); l.mem == nil {
					l.ok(err)
					break
				}
				_ = l.d.Close(t.Context(), 1, false) // its disk is gone
				o := dirOptions(l.mem)
				o.LogConfig = func(string) LogConfig { return c }
				l.d = loaded(t, o)
				l.Log = l.d.Logs()[0]
				l.wantMissing(fmt.Sprint("after a crash before operation ", stop))
			}
		})
	}
}

// Apache Kafka and earlier releases delete the list when they open the log, as a log without a Dir
// does. So the segments that they remove are not missed.
func TestSegmentListDoesNotOutliveAnotherBroker(t *testing.T) {
	l := newListedLog(t, newMem(t), patientConfig())
	closeClean(t, l.d)
	other := open(t, l.mem, LogOptions{Path: l.path, Clean: true})
	_, err := other.DeleteRecordsBefore(6)
	l.ok(errors.Join(err, other.Close()))
	l.d = loaded(t, dirOptions(l.mem))
	l.Log = l.d.Logs()[0]
	l.wantMissing("after the other broker")
	_, err = l.maintain(time.Now())
	l.ok(err)
	l.restart(false, 6)
	l.wantMissing("once the list is written again", 6, 7, 8)
}

func TestFreedSegmentsAreNotTakenForLost(t *testing.T) {
	l := newListedLog(t, newMem(t), patientConfig())
	closeClean(t, l.d)
	f, err := OpenFreer(l.mem, l.path)
	l.ok(err)
	if leftovers, err := f.Leftovers(); err != nil || len(leftovers) > 0 {
		t.Errorf("the leftovers are %+v, %v", leftovers, err)
	}
	l.ok(errors.Join(f.Remove(Freeable{Path: l.segments.files(0).Path(segment.LogSuffix), To: 3}), f.Close()))
	l.d = loaded(t, dirOptions(l.mem))
	l.Log = l.d.Logs()[0]
	l.wantMissing("after ottla log free")
}

func TestVerifyNamesLostSegmentsAndACorruptList(t *testing.T) {
	l := newListedLog(t, newMem(t), patientConfig())
	closeClean(t, l.d)
	findings := func() (found string) {
		_, err := VerifyPath(l.mem, l.path, func(f Finding) { found += fmt.Sprintf("%s loss=%t\n", f.Path, f.Loss) })
		l.ok(err)
		return found
	}
	l.ok(l.segments.files(0).Remove())
	if got := findings(); !strings.Contains(got, "00000000000000000000.log loss=true") {
		t.Errorf("without the first segment: %q", got)
	}
	for i, name := range segmentListFiles {
		corruptInPlace(t, l.mem, l.path+"/"+name, flipBit(100))
		if got := findings(); !strings.Contains(got, name+" loss=false") || strings.Count(got, ".log loss=true") != 1-i {
			t.Errorf("with %d corrupt copies of the list: %q", i+1, got)
		}
	}
	l.d = loaded(t, dirOptions(l.mem))
	l.Log = l.d.Logs()[0]
	l.wantMissing("with a corrupt list")
}

func TestOneCopyOfTheListShowsALostFirstSegment(t *testing.T) {
	for _, name := range segmentListFiles {
		for harm, do := range map[string]func(l *listedLog, path string){
			"corrupt": func(l *listedLog, path string) { corruptInPlace(t, l.mem, path, flipBit(100)) },
			"missing": func(l *listedLog, path string) { l.ok(l.mem.Remove(path)) },
		} {
			l := newListedLog(t, newMem(t), patientConfig())
			closeClean(t, l.d)
			l.ok(l.segments.files(0).Remove())
			do(l, l.path+"/"+name)
			l.d = loaded(t, dirOptions(l.mem))
			l.Log = l.d.Logs()[0]
			l.wantMissing(name+" is "+harm, 0, 1, 2)
			if list, err := readSegmentLists(l.mem, l.path); err != nil || list.uneven || len(list.bases) == 0 {
				t.Errorf("%s was %s, and after a start the list is %+v, %v", name, harm, list, err)
			}
		}
	}
}

// Segments are deleted, remote storage is switched on, and the broker is killed before its next
// checkpoint. The deleted records must not count as being in remote storage.
func TestStartOfDeletedSegmentsSurvivesAKill(t *testing.T) {
	for name, remove := range map[string]func(l *listedLog) error{
		"first segments": func(l *listedLog) error { _, err := l.DeleteRecordsBefore(6); return err },
		"sealed ones":    func(l *listedLog) error { _, err := l.DeleteRecordsBefore(12); return err },
		"whole log":      func(l *listedLog) error { return l.TruncateFullyAndStartAt(40) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newListedLog(t, newMem(t), testConfig())
			l.ok(remove(l))
			start := l.StartOffset()
			l.mem, l.config.Remote = l.mem.Crash(1, nil), true
			l.restart(false)
			wantStarts(t, l.Log, start, start, start)
			l.wantMissing("after the restart")
		})
	}
}
