package history

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

var begin = time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)

func sample(name string, values ...float32) Sample {
	s := Sample{Subject: Subject{Name: name}}
	copy(s.Values[:], values)
	return s
}

func newFiles(t *testing.T, disk vfs.FS) *Files {
	t.Helper()
	if err := disk.MkdirAll("/data", 0o700); err != nil {
		t.Fatal(err)
	}
	return &Files{FS: disk, Dir: "/data", Store: new(Store), Uses: new(TopicUses)}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// play writes 1 byte to topic t in each step of a period, and saves as a broker does.
func play(t *testing.T, f *Files, from time.Time, period time.Duration) (end time.Time) {
	for end = from; end.Before(from.Add(period)); end = end.Add(Hour.Step()) {
		f.Store.Add(end, Topic, sample("t", 1))
		if f.FS != nil {
			check(t, f.Save(end, false))
		}
	}
	return end.Add(-Hour.Step())
}

// curve returns the first metric of a subject.
func curve(s *Store, k Kind, span Span, end time.Time, name string) []float32 {
	found, _ := s.Read(Query{Kind: k, Span: span, End: end}, []Subject{{Name: name}})
	if len(found) == 0 {
		return nil
	}
	return found[0].Values[:span.Points()]
}

func total(s *Store, span Span, end time.Time, name string) (sum float32) {
	for _, v := range curve(s, Topic, span, end, name) {
		sum += max(v, 0)
	}
	return sum
}

// A week has all its amounts, and the peak of a short incident. What is older is gone.
func TestWeek(t *testing.T) {
	var s Store
	incident, end := begin.Add(3*24*time.Hour), begin.Add(8*24*time.Hour-Hour.Step())
	s.Add(begin, Group, sample("gone", 1))
	for at := begin; !at.After(end); at = at.Add(Hour.Step()) {
		lag := float32(1)
		if at.Equal(incident) {
			lag = 500
		}
		s.Add(at, Topic, sample("t", 1))
		s.Add(at, Group, sample("g", lag))
	}
	for span, want := range map[Span]float32{Hour: 120, Day: 24 * 120, Week: 7 * 24 * 120} {
		if got := total(&s, span, end, "t"); got != want {
			t.Errorf("the %s has %v bytes, want %v", span, got, want)
		}
	}
	if week := curve(&s, Group, Week, end, "g"); slices.Index(week, 500) != 2*48 || slices.Max(curve(&s, Group, Day, end, "g")) != 1 {
		t.Errorf("the incident is at step %d of the week", slices.Index(week, 500))
	}
	if got := s.Subjects(Group); len(got) != 1 {
		t.Errorf("the store has the groups %v", got)
	}
}

// A quiet topic has 0, a time without the broker is unknown, and so is a level without a sample.
func TestUnknownIsNotZero(t *testing.T) {
	var s Store
	at := func(step int) time.Time { return begin.Add(time.Duration(step) * Hour.Step()) }
	s.Add(at(0), Topic, sample("t", 5))
	s.Add(at(0), Group, sample("g", 7))
	s.Add(at(1), Topic)
	s.Add(at(3), Topic, sample("t", 2), sample("t", 1))
	if got := curve(&s, Topic, Hour, at(3), "t")[115:]; !slices.Equal(got, []float32{Unknown, 5, 0, Unknown, 3}) {
		t.Errorf("the topic has %v", got)
	}
	if got := curve(&s, Group, Hour, at(3), "g")[116:]; !slices.Equal(got, []float32{7, Unknown, Unknown, Unknown}) {
		t.Errorf("the group has %v", got)
	}
}

func TestLargestAreKept(t *testing.T) {
	var s Store
	limit := kinds[Topic].limit
	for i := range 3 * limit {
		s.Add(begin, Topic, sample(fmt.Sprint(i), float32(i)), sample(fmt.Sprint("small", i), 0.5))
	}
	found, _ := s.Read(Query{Kind: Topic, Span: Hour, End: begin, Totals: true}, s.Subjects(Topic))
	if len(found) != limit || found[0].Values[Written] != float32(3*limit-1) || found[limit-1].Values[Written] != float32(2*limit) {
		t.Fatalf("%d series are kept, from %v to %v", len(found), found[0], found[len(found)-1])
	}
	// Those have been quiet since, and yield to a smaller one that is busy now.
	at := begin
	for ; at.Before(begin.Add(4 * 24 * time.Hour)); at = at.Add(Day.Step()) {
		s.Add(at, Topic, sample("busy", float32(limit)))
	}
	if total(&s, Hour, at, "busy") == 0 {
		t.Error("a busy topic is not recorded")
	}
}

// A clock that is wrong for ten minutes costs no more than the steps that it has overwritten.
func TestClockJumps(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, jump := range []time.Duration{-56 * year, -year, -3 * 24 * time.Hour, -2 * time.Hour, -40 * time.Second, 2 * time.Hour, 3 * 24 * time.Hour, year} {
		f := &Files{Store: new(Store)}
		end := play(t, f, begin, 7*24*time.Hour-time.Hour)
		play(t, f, end.Add(jump), 10*time.Minute)
		end = play(t, f, end.Add(10*time.Minute), 50*time.Minute)
		const perStep, all = 60, 7 * 24 * 120
		if got := total(f.Store, Week, end, "t"); got < all-3*perStep || got > all+1 {
			t.Errorf("after a jump by %v the week has %v bytes of %v", jump, got, all)
		}
		if got := curve(f.Store, Topic, Hour, end, "t"); slices.Min(got[30:]) != 1 || slices.Max(got[30:]) != 1 {
			t.Errorf("after a jump by %v the hour has %v", jump, got)
		}
	}
}

// A power failure costs at most the last step of the hour, also in the day and the week, whose
// files are older. A stop costs nothing.
func TestRestart(t *testing.T) {
	disk := vfs.NewMem()
	f := newFiles(t, disk)
	check(t, disk.SyncDir("/"))
	end := play(t, f, begin, 89*time.Minute)
	f.Store.Add(end, Topic, sample("t", 1000))
	for stopping, want := range []float32{178, 1178} {
		check(t, f.Save(end, stopping == 1))
		again := newFiles(t, disk.Crash(0, nil))
		check(t, again.Load())
		next := play(t, again, end.Add(Hour.Step()), time.Minute)
		for _, span := range []Span{Day, Week} {
			if got := total(again.Store, span, next, "t"); got != want+2 {
				t.Errorf("the %s has %v bytes, want %v", span, got, want+2)
			}
		}
	}
}

func TestDamagedFileLosesOnlyItsPart(t *testing.T) {
	for _, x := range []struct {
		name, file string
		damage     func([]byte) []byte
		says       string
		weeks      []float32 // of the topics t and u, sorted
	}{
		{"a flipped bit", "week", func(b []byte) []byte { b[len(b)-20] ^= 1; return b }, "lost 1 of 2 records", []float32{1, 1001}},
		{"torn", "week", func(b []byte) []byte { return b[:len(b)-20] }, "lost 1 of 2 records", []float32{1, 1001}},
		{"torn between lines", "week", func(b []byte) []byte { return b[:bytes.LastIndexByte(b[:len(b)-1], '\n')+1] }, "lost 1 of 2 records", []float32{1, 1001}},
		{"empty", "week", func([]byte) []byte { return nil }, "header is corrupt", []float32{1, 1}},
		{"another version", "week", func([]byte) []byte { return appendLine(nil, header{Version: 0}) }, "format version 0", []float32{1, 1}},
		{"a corrupt header", "day", func(b []byte) []byte { b[20] ^= 1; return b }, "header is corrupt", []float32{1001, 1001}},
		{"of the topics", "topics", func([]byte) []byte { return []byte("x") }, "header is corrupt", []float32{1001, 1001}},
	} {
		t.Run(x.name, func(t *testing.T) {
			f, end := newFiles(t, vfs.NewMem()), begin.Add(48*time.Hour)
			f.Store.Add(begin, Topic, sample("t", 1000), sample("u", 1000))
			f.Store.Add(end, Topic, sample("t", 1), sample("u", 1))
			check(t, f.Save(end, true))
			b, err := vfs.ReadFile(f.FS, f.path(x.file))
			check(t, err)
			check(t, vfs.WriteFileAtomic(f.FS, f.path(x.file), x.damage(b)))

			again := newFiles(t, f.FS)
			if err := again.Load(); err == nil || !strings.Contains(err.Error(), x.says) || !strings.Contains(err.Error(), f.path(x.file)) {
				t.Errorf("the error is %v", err)
			}
			weeks := slices.Sorted(slices.Values([]float32{total(again.Store, Week, end, "t"), total(again.Store, Week, end, "u")}))
			if !slices.Equal(weeks, x.weeks) || total(again.Store, Day, end, "t") != 1 || total(again.Store, Hour, end, "u") != 1 {
				t.Errorf("the weeks have %v, want %v; or the day or the hour is lost", weeks, x.weeks)
			}
			check(t, again.Save(end, false))
			check(t, newFiles(t, f.FS).Load())
		})
	}
}

// The figures of a file from weeks ago do not pass for recent ones.
func TestOldFile(t *testing.T) {
	f := newFiles(t, vfs.NewMem())
	play(t, f, begin, 5*time.Minute)
	again := newFiles(t, f.FS)
	check(t, again.Load())
	end := play(t, again, begin.Add(14*24*time.Hour+time.Hour), time.Minute)
	for span := range spanCount {
		if got := total(again.Store, span, end, "t"); got != 2 {
			t.Errorf("the %s has %v bytes, want 2", span, got)
		}
	}
}

// A failed save leaves the old files and no temporary one, and is made up for.
func TestFullDisk(t *testing.T) {
	disk := vfs.NewMem()
	f := newFiles(t, disk)
	end := play(t, f, begin, time.Minute).Add(time.Hour)
	f.Store.Add(end, Topic, sample("t", 5))
	disk.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := f.Save(end, false); !vfs.Full(err) {
		t.Errorf("the error is %v", err)
	}
	for _, want := range []float32{2, 7} {
		again := newFiles(t, disk)
		check(t, again.Load())
		if files, _ := disk.ReadDir("/data"); len(files) != 4 || total(again.Store, Week, end, "t") != want {
			t.Errorf("%d files have %v bytes, want %v", len(files), total(again.Store, Week, end, "t"), want)
		}
		disk.Inject(nil)
		check(t, f.Save(end, false))
	}
}

// TestBounds offers twice as many subjects as a store takes, with the longest names and those that
// need the most escapes.
func TestBounds(t *testing.T) {
	testenv.Slow(t)
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	f, before := newFiles(t, vfs.NewMem()), heap()
	for k := range kindCount {
		var samples []Sample
		for i := range 2 * kinds[k].limit {
			s := sample(fmt.Sprintf("%s%05d", strings.Repeat("\x01", maxNameBytes-5), i), 1)
			s.Topic = strings.Repeat("t", 249)
			samples = append(samples, s, sample(strings.Repeat("x", maxNameBytes+1), 2))
		}
		f.Store.Add(begin, k, samples...)
	}
	for range 2 * maxTopics {
		f.Uses.Merge(begin, uuid.Random(), Use{begin.UnixMilli(), begin.UnixMilli(), begin.UnixMilli()})
	}
	memory := heap() - before
	check(t, f.Save(begin, true))
	files, err := f.FS.ReadDir(f.Dir)
	check(t, err)
	var sum, largest int64
	for _, file := range files {
		info, err := file.Info()
		check(t, err)
		sum, largest = sum+info.Size(), max(largest, info.Size())
	}
	t.Logf("%d bytes of memory; %d on disk, and a temporary file of %d", memory, sum, largest)
	if len(files) != 4 || sum+largest > 64e6 || memory > 32<<20 {
		t.Errorf("%d files take up to %d bytes, and the memory %d", len(files), sum+largest, memory)
	}
}

func TestTopicUses(t *testing.T) {
	id, at := uuid.Random(), func(d time.Duration) int64 { return begin.Add(d).UnixMilli() }
	watch := func(u *TopicUses, d time.Duration, complete bool) {
		u.Watch(begin.Add(d), slices.Values([]uuid.UUID{id}), func(other uuid.UUID) bool { return other == id }, complete)
	}
	for _, x := range []struct {
		name      string
		restart   bool
		then      []time.Duration
		complete  bool
		wantBlind int64
		wantRead  int64
	}{
		{"time passes", false, []time.Duration{time.Minute, 30 * time.Minute}, true, 0, at(time.Second)},
		{"a restart", true, []time.Duration{5 * time.Hour}, true, 0, at(time.Second)},
		{"a restart after days", true, []time.Duration{72 * time.Hour}, true, at(72 * time.Hour), at(time.Second)},
		{"Apache Kafka takes part", false, []time.Duration{time.Minute}, false, at(time.Minute), at(time.Second)},
		{"the clock jumps ahead", false, []time.Duration{5 * time.Hour}, true, at(5 * time.Hour), at(time.Second)},
		{"and back again", false, []time.Duration{5 * time.Hour, time.Minute}, true, at(time.Minute), at(time.Second)},
		{"the clock jumps back and ahead again", false, []time.Duration{-900 * time.Hour, time.Minute}, true, at(time.Minute), at(-900 * time.Hour)},
	} {
		f, deleted := newFiles(t, vfs.NewMem()), uuid.Random()
		watch(f.Uses, 0, true)
		check(t, f.Save(begin, false))
		f.Uses.Merge(begin.Add(time.Second), id, Use{Read: at(time.Second)})
		f.Uses.Merge(begin, deleted, Use{Since: at(0)})
		if x.restart {
			check(t, f.Save(begin.Add(time.Second), false)) // not due, but the first read is urgent
			f = newFiles(t, f.FS)
			check(t, f.Load())
		}
		for _, d := range x.then {
			watch(f.Uses, d, x.complete)
		}
		if got := f.Uses.Of(id); f.Uses.Blind() != x.wantBlind || got.Read != x.wantRead || got.Written != 0 || got.Since == 0 || f.Uses.Of(deleted) != (Use{}) {
			t.Errorf("%s: %+v, blind until %d", x.name, got, f.Uses.Blind())
		}
	}
}

// An idle broker writes the hour once in a step of the day, and at once when traffic begins.
func TestIdleBrokerRarelyWrites(t *testing.T) {
	disk, writes := vfs.NewMem(), 0
	f := newFiles(t, disk)
	disk.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && strings.HasPrefix(op.Path, f.path(Hour.String())) {
			writes++
		}
		return nil
	})
	now := Day.Start(begin)
	pass := func(period time.Duration, written float32, want int) {
		t.Helper()
		writes = 0
		for range period / Hour.Step() {
			f.Store.Add(now, Broker, sample("", written))
			f.Store.Add(now, Disk, sample("/data", 1, 2))
			check(t, f.Save(now, false))
			now = now.Add(Hour.Step())
		}
		if writes != want {
			t.Errorf("%d writes in %v with %v bytes a step, want %d", writes, period, written, want)
		}
	}
	pass(11*time.Minute, 0, 3)
	pass(time.Minute, 1, 2)
	pass(2*time.Minute, 0, 0)
}
