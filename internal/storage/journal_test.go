package storage

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/segment"
	"ottla/test/testenv"
)

var journalDirs = []string{"/data/a", "/data/b"}

// A promise says what a log has to have after a power cut, and what it may have.
type promise struct{ must, may []keyed }

// A powerCut is a disk after a power cut, with the promises of that moment, by topic.
type powerCut struct {
	op       vfs.Op
	disk     *vfs.Mem
	promises map[string]promise
}

// A journalScript changes logs in two directories, and keeps the promises up to date.
type journalScript struct {
	t      *testing.T
	fsys   *vfs.Mem
	dirs   []*Dir
	logs   map[string]*Log
	values int

	mu       sync.Mutex
	promises map[string]promise
}

func journalConfig(topic string) LogConfig {
	c := testConfig()
	if topic == "compacted" {
		c = compactConfig()
	}
	c.SegmentBytes = 1 << 20
	return c
}

func loadJournalDirs(t *testing.T, fsys vfs.FS) []*Dir {
	t.Helper()
	return loadJournalDirsAs(t, DirOptions{FS: fsys, JournalBytes: journal.MinBytes})
}

func loadJournalDirsAs(t *testing.T, o DirOptions) (dirs []*Dir) {
	t.Helper()
	for _, o.Path = range journalDirs {
		o.LogConfig = journalConfig
		dirs = append(dirs, loaded(t, o))
	}
	return dirs
}

func kill(t *testing.T, dirs ...*Dir) {
	t.Helper()
	for _, d := range dirs {
		if err := d.Close(t.Context(), 1, false); err != nil {
			t.Fatal(err)
		}
	}
}

func newJournalScript(t *testing.T) *journalScript {
	return newJournalScriptAs(t, DirOptions{JournalBytes: journal.MinBytes})
}

func newJournalScriptAs(t *testing.T, o DirOptions) *journalScript {
	s := &journalScript{t: t, fsys: newMem(t), logs: map[string]*Log{}, promises: map[string]promise{}}
	o.FS = s.fsys
	s.dirs = loadJournalDirsAs(t, o)
	return s
}

func (s *journalScript) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *journalScript) promise(topic string, change func(*promise)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.promises[topic]
	p.must, p.may = slices.Clone(p.must), slices.Clone(p.may)
	change(&p)
	s.promises[topic] = p
}

func (s *journalScript) create(topic string, id uuid.UUID) {
	s.logs[topic] = created(s.t, s.dirs[0], topic, id, journalConfig(topic))
}

// append appends a record that nobody waits for. No two records have the same value.
func (s *journalScript) append(topic string, size int) {
	s.t.Helper()
	l := s.logs[topic]
	s.values++
	r := keyed{l.End().Offset, fmt.Sprint("key-", s.values%3), fmt.Sprintf("%0*d", size, s.values)}
	s.promise(topic, func(p *promise) { p.may = append(p.may, r) })
	b := record.NewBuilder(nil, record.BatchOptions{})
	b.Append(record.Record{Timestamp: 1, Key: []byte(r.key), Value: []byte(r.value)})
	appendRaw(s.t, l, b.Bytes())
}

// followGap appends a record behind a gap, as the follower of a compacted log does, and waits until
// it is durable.
func (s *journalScript) followGap(topic string) {
	s.t.Helper()
	l := s.logs[topic]
	r := keyed{l.End().Offset + 2, "behind-gap", "value"}
	s.promise(topic, func(p *promise) { p.may = append(p.may, r) })
	b := record.NewBuilder(nil, record.BatchOptions{BaseOffset: r.offset, LeaderEpoch: l.Epochs().Latest()})
	b.Append(record.Record{Timestamp: 1, Key: []byte(r.key), Value: []byte(r.value)})
	_, err := l.AppendAsFollower(b.Bytes())
	s.must(err)
	l.SyncTo(r.offset + 1)
	synctest.Wait()
}

// write appends to logs, and waits until they are durable.
func (s *journalScript) write(size int, topics ...string) {
	s.t.Helper()
	for _, topic := range topics {
		s.append(topic, size)
		s.logs[topic].OnDurable(func() { s.acknowledge(topic) })
	}
	for _, topic := range topics {
		s.logs[topic].SyncTo(s.logs[topic].End().Offset)
	}
	synctest.Wait()
	for _, topic := range topics {
		if l := s.logs[topic]; l.DurableOffset() != l.End().Offset {
			s.t.Fatalf("%s is durable up to %d of %d", topic, l.DurableOffset(), l.End().Offset)
		}
	}
}

func (s *journalScript) acknowledge(topic string) {
	s.promise(topic, func(p *promise) { p.must = below(p.may, s.logs[topic].DurableOffset()) })
}

func below(records []keyed, offset int64) []keyed {
	return slices.DeleteFunc(slices.Clone(records), func(r keyed) bool { return r.offset >= offset })
}

// remove runs an operation that leaves only the records that keep returns.
func (s *journalScript) remove(topic string, keep func([]keyed) []keyed, operation func(*Log) error) {
	s.t.Helper()
	s.promise(topic, func(p *promise) { p.must = keep(p.must) })
	s.must(operation(s.logs[topic]))
	s.promise(topic, func(p *promise) { p.may = keep(p.may) })
}

func (s *journalScript) truncate(topic string, by int64) {
	to := s.logs[topic].End().Offset - by
	s.remove(topic, func(r []keyed) []keyed { return below(r, to) }, func(l *Log) error { return l.TruncateTo(to) })
}

func (s *journalScript) roll(topic string) {
	l := s.logs[topic]
	s.must(l.lock())
	_, err := l.roll(l.End().Offset, 1)
	l.unlock()
	s.must(err)
}

func (s *journalScript) move(topic string, from, to int) {
	m := beginMove(s.t, s.dirs[from], s.logs[topic], s.dirs[to])
	_, err := m.Copy(s.t.Context(), 0)
	s.must(err)
	s.logs[topic], err = m.Finish(s.t.Context())
	s.must(err)
}

func none([]keyed) []keyed { return nil }

func (s *journalScript) run() {
	all := []string{"plain", "compacted", "moved", "recreated"}
	for _, topic := range all {
		s.create(topic, topicID)
	}
	s.write(20, all...)
	s.append("plain", 30) // of acks=1: the next commit has to have it too
	s.write(20, all...)
	s.write(20, all...)

	// Other records come to the places of journaled ones, by the journal and by its bypass.
	s.truncate("plain", 2)
	s.write(50, "plain")
	s.write(10, "plain")
	s.truncate("plain", 1)
	s.write(bypassBytes, "plain")
	s.write(10, "plain")
	s.roll("plain")
	s.write(10, "plain")
	s.write(10, "plain")
	s.truncate("plain", 3) // into the segment before
	s.write(40, "plain")
	s.write(40, "plain")
	s.remove("plain", none, func(l *Log) error { return l.TruncateFullyAndStartAt(0) })
	s.write(70, "plain")
	s.write(70, "plain")

	for range 3 {
		s.write(20, "compacted")
	}
	s.roll("compacted")
	next := s.logs["compacted"].End().Offset
	s.write(20, "compacted")
	left := compacted(s.promises["compacted"].may, next)
	s.remove("compacted", func([]keyed) []keyed { return left }, func(l *Log) error { return compactNow(l, 1<<20) })
	s.write(20, "compacted")

	s.write(20, "compacted")
	s.followGap("compacted")

	// The first directory's journal still has entries of the log when it comes back, changed.
	s.write(20, "moved")
	s.move("moved", 0, 1)
	s.write(20, "moved")
	s.truncate("moved", 3)
	s.write(35, "moved")
	s.move("moved", 1, 0)
	s.write(20, "moved")

	for _, id := range []uuid.UUID{topicID, {9}} { // a replica that comes back, and a topic of the same name
		s.write(20, "recreated")
		s.remove("recreated", none, s.dirs[0].Delete)
		s.create("recreated", id)
		s.write(5, "recreated")
	}

	for i := range 40 { // the journal is full, swept and reused
		if s.write(20, all[i%4], all[(i+1)%4]); i%10 == 9 {
			time.Sleep(2 * sweepStep)
		}
	}
	s.append("plain", 10)
	time.Sleep(2*sweepTime + time.Second)
	s.write(20, all...)
	closeClean(s.t, s.dirs[0])
	closeClean(s.t, s.dirs[1])
}

// check starts on the disk, and compares the logs with the promises.
func (c powerCut) check(t *testing.T, disk vfs.FS) {
	t.Helper()
	dirs := loadJournalDirs(t, disk)
	defer kill(t, dirs...)
	for topic, p := range c.promises {
		var got []keyed
		for _, d := range dirs {
			l := d.Log(topicpartition.ByName{Topic: topic, Partition: 0})
			if l == nil || got != nil && !l.MovedTo().IsZero() {
				continue
			}
			if _, lost := l.integrity.LostTo(); lost || len(l.Integrity().Ranges) > 0 || l.Integrity().Incomplete {
				t.Fatalf("%+v: %s counts as damaged: %v", c.op, topic, l.Integrity().Ranges)
			}
			got = contents(t, l)
		}
		for _, r := range p.must {
			if !slices.Contains(got, r) {
				t.Fatalf("%+v: %s has lost the record at offset %d", c.op, topic, r.offset)
			}
		}
		for _, r := range got {
			if !slices.Contains(p.may, r) {
				t.Fatalf("%+v: %s has a record at offset %d that was removed", c.op, topic, r.offset)
			}
		}
	}
	if names := quarantinedJournals(t, disk); len(names) > 0 {
		t.Fatalf("%+v: quarantined %v", c.op, names)
	}
}

func quarantinedJournals(t *testing.T, fsys vfs.FS) (names []string) {
	entries, err := fsys.ReadDir(journalDirs[0])
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), segment.QuarantineSuffix) {
			names = append(names, e.Name())
		}
	}
	return names
}

// cutBeforeChanges calls cut before each operation that changes the disk, until the hook is
// removed. It passes the disk as a power cut would leave it then.
func cutBeforeChanges(fsys *vfs.Mem, seed uint64, mu *sync.Mutex, cut func(vfs.Op, *vfs.Mem)) {
	rng := rand.New(rand.NewPCG(seed, 0))
	fsys.Inject(func(op vfs.Op) error {
		if slices.Contains([]vfs.OpKind{vfs.OpWrite, vfs.OpSync, vfs.OpSyncDir, vfs.OpRename, vfs.OpRemove, vfs.OpTruncate, vfs.OpMkdir}, op.Kind) {
			mu.Lock()
			defer mu.Unlock()
			cut(op, fsys.Crash([]float64{0, 0, 0.5, 1}[rng.IntN(4)], rng))
		}
		return nil
	})
}

var replayCuts = flag.Int("replay-cuts", 20, "TestJournalPowerCuts interrupts the start after every `n`th power cut")

// TestJournalPowerCuts cuts the power at every change to the disk that a script makes. After some
// of these it cuts again at every change that the start makes; `make hunt` does after all.
func TestJournalPowerCuts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		var cuts []powerCut
		cutBeforeChanges(s.fsys, 1, &s.mu, func(op vfs.Op, disk *vfs.Mem) { cuts = append(cuts, powerCut{op, disk, maps.Clone(s.promises)}) })
		s.run()
		again := 0
		for i, c := range cuts {
			if testenv.Sampled() && i%5 != 0 {
				continue
			}
			var interrupted []*vfs.Mem
			if i%*replayCuts == 0 {
				cutBeforeChanges(c.disk, uint64(i), new(sync.Mutex), func(_ vfs.Op, disk *vfs.Mem) { interrupted = append(interrupted, disk) })
			}
			c.check(t, c.disk)
			for _, disk := range interrupted {
				c.check(t, disk)
			}
			again += len(interrupted)
		}
		t.Logf("%d power cuts in the script, %d in starts", len(cuts), again)
	})
}

// journaledDisk returns a disk after a power cut, whose logs have their last records only in the
// journal, in three commits.
func journaledDisk(t *testing.T) (*vfs.Mem, powerCut) {
	s := newJournalScript(t)
	s.create("t", topicID)
	for range 3 {
		s.write(20, "t")
	}
	if l := s.logs["t"]; l.RecoveryPoint() != 0 {
		t.Fatalf("the segment was synced up to %d", l.RecoveryPoint())
	}
	disk := s.fsys.Crash(0, nil)
	kill(t, s.dirs...)
	return disk, powerCut{promises: s.promises}
}

var journalPath = filepath.Join(journalDirs[0], journalFile)

// TestLostJournal: the logs that a corrupt or missing journal may have covered are incomplete.
func TestLostJournal(t *testing.T) {
	flip := func(positions ...int) func(*vfs.Mem) error {
		return func(disk *vfs.Mem) error {
			b, err := vfs.ReadFile(disk, journalPath)
			for _, pos := range positions {
				b[pos] ^= 1
			}
			return errors.Join(err, vfs.WriteFileAtomic(disk, journalPath, b))
		}
	}
	for name, c := range map[string]struct {
		damage      func(*vfs.Mem) error
		end         int64
		quarantined int
	}{
		"missing":            {func(disk *vfs.Mem) error { return disk.Remove(journalPath) }, 0, 0},
		"corrupt headers":    {flip(20, 4096+20), 0, 1},
		"corrupt in between": {flip(3*4096 + 100), 3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, _ := journaledDisk(t)
				if err := c.damage(disk); err != nil {
					t.Fatal(err)
				}
				var disks []*vfs.Mem
				disk = disk.Crash(1, nil)
				cutBeforeChanges(disk, 1, new(sync.Mutex), func(_ vfs.Op, cut *vfs.Mem) { disks = append(disks, cut) })
				kill(t, loadJournalDirs(t, disk)...)
				disk.Inject(nil)
				for _, disk := range append(disks, disk) {
					dirs := loadJournalDirs(t, disk)
					l := dirs[0].Log(topicpartition.ByName{Topic: "t", Partition: 0})
					if !l.Integrity().Incomplete || l.End().Offset != c.end || len(quarantinedJournals(t, disk)) != c.quarantined {
						t.Errorf("incomplete %v, end %d, quarantined %v", l.Integrity().Incomplete, l.End().Offset, quarantinedJournals(t, disk))
					}
					kill(t, dirs...)
				}
				d := loaded(t, DirOptions{FS: disk, Path: journalDirs[0], Quarantine: func() QuarantineConfig { return QuarantineConfig{Retention: time.Minute} }})
				time.Sleep(2 * time.Minute)
				if names := quarantinedJournals(t, disk); len(names) > 0 {
					t.Errorf("%v outlast the retention", names)
				}
				kill(t, d)
			})
		})
	}
}

// TestJournalAfterAnotherBroker: Apache Kafka and earlier releases remove the files that end in
// .deleted, and may then write other records to the same places.
func TestJournalAfterAnotherBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _ := journaledDisk(t)
		dir := filepath.Join(journalDirs[0], "t-0")
		entries, err := disk.ReadDir(dir)
		if err = errors.Join(err, disk.Remove(filepath.Join(dir, bindingName(findBinding(entries))))); err != nil {
			t.Fatal(err)
		}
		other, err := OpenLog(LogOptions{FS: disk, Path: dir, Topic: "t", Config: testConfig()})
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, other, 7, 50, 1)
		if err := other.Close(); err != nil {
			t.Fatal(err)
		}
		dirs := loadJournalDirs(t, disk)
		defer kill(t, dirs...)
		l := dirs[0].Log(topicpartition.ByName{Topic: "t", Partition: 0})
		if got := offsets(t, l); len(got) != 1 || l.End().Offset != 7 || len(l.Integrity().Ranges) > 0 || len(quarantinedJournals(t, disk)) != 1 {
			t.Errorf("offsets %v, damage %v, quarantined %v", got, l.Integrity().Ranges, quarantinedJournals(t, disk))
		}
	})
}

// TestToolsKnowTheJournal: verify says that the journal has to be replayed, repair replays it, and
// free leaves it usable.
func TestToolsKnowTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, cut := journaledDisk(t)
		verify := func() (found []Finding) {
			if _, err := VerifyPath(disk, journalDirs[0], func(f Finding) { found = append(found, f) }); err != nil {
				t.Fatal(err)
			}
			return found
		}
		if found := verify(); len(found) != 1 || !strings.Contains(found[0].Reason, "start ottla") {
			t.Errorf("verify finds %+v", found)
		}
		f, err := OpenFreer(disk, journalDirs[0])
		if err != nil {
			t.Fatal(err)
		}
		if leftovers, err := f.Leftovers(); len(leftovers) > 0 || errors.Join(err, f.Close()) != nil {
			t.Errorf("free would remove %v, error %v", leftovers, err)
		}
		if err := Repair(t.Context(), disk, journalDirs[0], nil); err != nil {
			t.Fatal(err)
		}
		if found := verify(); len(found) > 0 {
			t.Errorf("after a repair verify finds %+v", found)
		}
		cut.check(t, disk)

		s := newJournalScript(t)
		s.create("t", topicID)
		s.write(20, "t")
		if disk = s.fsys; len(verify()) > 0 {
			t.Errorf("while the broker runs, verify finds %+v", verify())
		}
		if kill(t, s.dirs...); len(verify()) > 0 {
			t.Errorf("after a kill, verify finds %+v", verify())
		}
	})
}

// TestOneSyncForManyLogs: the appends that come during one commit share the next, and no segment is
// synced until the sweep comes to it. A clean stop leaves a journal without commits.
func TestOneSyncForManyLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys, Path: journalDirs[0]})
		if _, err := fsys.Stat(journalPath); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a directory without logs has a journal: %v", err)
		}
		var logs []*Log
		for i := range 300 {
			logs = append(logs, created(t, d, fmt.Sprint("t", i), topicID, testConfig()))
			mustAppend(t, logs[i], 1, 10, 1)
		}
		var segments atomic.Int64
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && op.Path == journalPath {
				time.Sleep(time.Millisecond)
			} else if op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, segment.LogSuffix) {
				segments.Add(1)
			}
			return nil
		})
		for _, l := range logs {
			l.SyncTo(1)
			synctest.Wait()
		}
		time.Sleep(10 * time.Millisecond) // the journal grows in between
		commits := d.Disk().Stats().Classes[iosched.Commit].Operations
		if commits != 2 || segments.Load() != 0 || slices.ContainsFunc(logs, func(l *Log) bool { return l.DurableOffset() != 1 }) {
			t.Errorf("%d commits and %d syncs of segments", commits, segments.Load())
		}
		for range 2*sweepTime/time.Second + 1 {
			before := segments.Load()
			if time.Sleep(time.Second); segments.Load()-before > 12 {
				t.Errorf("%d segments are synced in one second", segments.Load()-before)
			}
		}
		if synced := segments.Load(); synced != 300 {
			t.Errorf("after two sweeps %d segments are synced", synced)
		}
		closeClean(t, d)
		if info, err := fsys.Stat(journalPath); err != nil || info.Size() != 8192 {
			t.Errorf("after a clean stop: %v, error %v", info, err)
		}
	})
}

// TestFailedCommit: nothing is acknowledged after a failed fsync of the journal.
func TestFailedCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.write(20, "t")
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && op.Path == journalPath {
				return errDead
			}
			return nil
		})
		s.append("t", 20)
		s.logs["t"].SyncTo(2)
		time.Sleep(time.Minute)
		if durable := s.logs["t"].DurableOffset(); durable != 1 || s.dirs[0].Err() == nil {
			t.Errorf("durable up to %d; the directory says %v", durable, s.dirs[0].Err())
		}
		kill(t, s.dirs...)
	})
}
