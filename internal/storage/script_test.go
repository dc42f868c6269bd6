package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/test/testenv"
)

// A model is what the log of a partition should hold.
type model struct {
	batches [][]byte // as they were stored
	records []keyed  // record i has offset i
	start   int64    // the log start offset
	durable int64    // what is below is on the disk
	settled int64    // what is below may be compacted, and is not truncated
}

// matches says what is wrong if the log is not the model's up to some offset that is durable.
func (m *model) matches(t *testing.T, l *Log) error {
	t.Helper()
	start, end := l.StartOffset(), l.End().Offset
	if start > m.start || end < m.durable || end > int64(len(m.records)) {
		return fmt.Errorf("the log has offsets %d to %d; it began at %d, and durable were %d of %d", start, end, m.start, m.durable, len(m.records))
	}
	if len(l.Integrity().Ranges) > 0 {
		return fmt.Errorf("damage %+v", l.Integrity().Ranges)
	}
	if err := tableOf(contents(t, l), m.records[start:end]); err != nil {
		return err
	}
	for _, want := range m.batches {
		h, _ := record.ParseHeader(want)
		if h.BaseOffset < max(start, m.settled) || h.BaseOffset >= end {
			continue
		}
		if got, err := l.Batch(h.BaseOffset, nil); err != nil || !bytes.Equal(got, want) {
			return fmt.Errorf("the batch at %d is not what was appended, %v", h.BaseOffset, err)
		}
		// Below a start offset that the crash took, epochs are gone as they were meant to.
		if epoch := l.Epochs().At(h.BaseOffset); epoch != h.LeaderEpoch && h.BaseOffset >= m.start {
			return fmt.Errorf("the batch at %d is of leader epoch %d, and the log says %d", h.BaseOffset, h.LeaderEpoch, epoch)
		}
	}
	return nil
}

// A scripted log is in one of two log directories, and goes through a script of operations.
type scripted struct {
	t      *testing.T
	disk   *vfs.Mem
	config LogConfig
	memory int64 // for compaction, bytes
	dirs   [2]*Dir
	home   int // which of dirs has the log
	m      model
	epoch  int32 // of the leader
}

var scriptedPartition = topicpartition.ByName{Topic: "t", Partition: 0}

func (s *scripted) log() *Log { return s.dirs[s.home].Log(scriptedPartition) }

func (s *scripted) ok(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// open opens the directories. If a move was interrupted, the newer place counts, as in replica.Set.
func (s *scripted) open() {
	s.t.Helper()
	for i, path := range []string{"/data/a", "/data/b"} {
		s.dirs[i] = loaded(s.t, DirOptions{FS: s.disk, Path: path, NodeID: 1, FlushInterval: -1, LogConfig: func(string) LogConfig { return s.config }})
	}
	for i, d := range s.dirs {
		l, other := d.Log(scriptedPartition), s.dirs[1-i]
		if l == nil {
			continue
		}
		if other.Log(scriptedPartition) != nil && l.MovedTo() == other.ID() {
			s.ok(d.Delete(l))
			continue
		}
		s.home = i
		s.ok(l.Stays())
	}
}

func (s *scripted) close(clean bool) {
	s.t.Helper()
	for _, d := range s.dirs {
		s.ok(d.Close(s.t.Context(), 1, clean))
	}
}

// run does the operations that the seed decides, whatever the settings. After each it calls done
// with what the log should have held before, and with what it should hold.
func (s *scripted) run(seed uint64, operations int, done func(what string, was, will model)) {
	s.t.Helper()
	s.open()
	defer func() { s.close(true) }()
	_, err := s.dirs[0].Create("t", 0, topicID, s.config)
	s.ok(err)
	s.epoch = 1
	rng := rand.New(rand.NewPCG(seed, 1))
	for i := range operations {
		was := s.m
		what := s.operation(rng, i)
		s.ok(s.log().dir.usable())
		done(fmt.Sprintf("operation %d (%s)", i, what), was, s.m)
		if s.t.Failed() {
			return
		}
	}
}

func (s *scripted) operation(rng *rand.Rand, i int) string {
	l, m := s.log(), &s.m
	end := int64(len(m.records))
	draw := rng.IntN(24)
	switch {
	case i == 0 || draw < 12:
		o := record.BatchOptions{Producer: &record.ProducerState{ID: int64(rng.IntN(3)), Epoch: int16(i)}}
		o.Compression.Codec = record.Codec(rng.IntN(4)) // without zstd, whose decoders are pooled: they cannot change bubbles
		raw, records := keyedBatch(rng, o, end, m.records[:end:end])
		h, err := record.ParseHeader(raw)
		s.ok(err)
		stored := bytes.Clone(raw)
		record.SetBaseOffset(stored, end)
		record.SetLeaderEpoch(stored, s.epoch)
		m.batches, m.records = append(m.batches[:len(m.batches):len(m.batches)], stored), records
		_, err = l.AppendAsLeader(raw, h, LeaderAppend{LeaderEpoch: s.epoch})
		s.ok(err)
		return "append"
	case i == 1 || draw < 15:
		s.ok(l.Flush(end))
		m.durable = end
		return "flush"
	case draw < 17 && len(m.batches) > 0:
		cut := rng.IntN(len(m.batches))
		h, err := record.ParseHeader(m.batches[cut])
		s.ok(err)
		if h.BaseOffset < max(m.settled, m.start) {
			return "nothing"
		}
		m.batches, m.records, m.durable = m.batches[:cut], m.records[:h.BaseOffset], min(m.durable, h.BaseOffset)
		s.ok(l.TruncateTo(h.BaseOffset))
		return "truncate"
	case draw < 18:
		m.start += rng.Int64N(end - m.start + 1)
		m.settled = max(m.settled, m.start)
		_, err := l.DeleteRecordsBefore(m.start)
		s.ok(err)
		s.epoch++
		return "delete records"
	case draw < 20:
		m.settled = end
		if s.config.CleanupCompact {
			s.ok(compactNow(l, s.memory))
		}
		return "compact"
	case draw < 21:
		s.move()
		return "move"
	case draw < 22:
		time.Sleep(time.Duration(rng.IntN(100)) * time.Second) // checkpoints are written, and old files deleted
		return "wait"
	}
	clean := draw == 22
	s.close(clean)
	s.open()
	start := s.log().StartOffset()
	if clean && start != m.start {
		s.t.Errorf("the log start offset was %d, and is %d after a clean stop", m.start, start)
	}
	m.start = min(m.start, start)
	return "restart"
}

// move moves the log to the other directory.
func (s *scripted) move() {
	s.t.Helper()
	m := beginMove(s.t, s.dirs[s.home], s.log(), s.dirs[1-s.home])
	for copied := int64(1); copied > 0; {
		n, err := m.Copy(s.t.Context(), 0)
		s.ok(err)
		copied = n
	}
	_, err := m.Finish(s.t.Context())
	s.ok(err)
	s.home = 1 - s.home
}

// TestCrash lets the machine end at every file operation of a script, with none, half and all of
// what was not synced. The next start must find what was appended up to some offset, with all that
// was durable, and without records that compaction may not remove.
func TestCrash(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &scripted{t: t, disk: newMem(t), config: compactConfig(), memory: 1 << 20}
		s.config.DeleteRetention = 0
		recorder, total := recordCrashes(s.disk, 0, 0.5, 1), 0
		s.run(1, 200, func(what string, was, will model) {
			was.durable, was.settled = min(was.durable, will.durable), will.settled
			for _, c := range recorder.take(t) {
				if was.durable == 0 {
					continue // not even the log's name was durable
				}
				total++
				c.check(t, s, &was, &will)
				if t.Failed() {
					t.Fatalf("%s: stopped at %s", what, c.when)
				}
			}
		})
		t.Logf("%d crashes", total)
	})
}

// check starts on what the crash left. The log is as it was, or as it was to be.
func (c *crash) check(t *testing.T, s *scripted, was, will *model) {
	t.Helper()
	next := scripted{t: t, disk: c.disk, config: s.config}
	next.open()
	defer next.close(false)
	l := next.log()
	if l == nil {
		t.Error("the partition is gone")
		return
	}
	errWas, errWill := was.matches(t, l), will.matches(t, l)
	if errWas != nil && errWill != nil {
		t.Error(errors.Join(errWas, errWill))
	}
	end := l.End().Offset
	b, h := build(t, record.BatchOptions{}, 2, 10, 1)
	if a, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 99}); err != nil || a.FirstOffset != end {
		t.Errorf("append after recovery: %+v, %v", a, err)
	}
}

// TestSettings: the same operations leave the same records under any settings.
func TestSettings(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for seed := uint64(0); seed < 60; seed += uint64(testenv.Stride(11)) {
		rng := rand.New(rand.NewPCG(seed, 3))
		c := compactConfig()
		c.SegmentBytes = 300 + rng.Int64N(20_000)
		c.SegmentIndexBytes = 24 + rng.Int64N(500)
		c.IndexInterval = rng.Int64N(5000)
		c.SegmentAge = []time.Duration{20 * time.Millisecond, math.MaxInt64}[rng.IntN(2)]
		c.FlushMessages = []int64{1, 5, math.MaxInt64}[rng.IntN(3)]
		c.CleanupCompact = rng.IntN(4) > 0
		c.DeleteRetention = []time.Duration{0, time.Minute, 24 * time.Hour}[rng.IntN(3)]
		c.MinDirtyRatio = rng.Float64() / 2
		synctest.Test(t, func(t *testing.T) {
			s := &scripted{t: t, disk: newMem(t), config: c, memory: 48 * (10 + rng.Int64N(1000))}
			s.run(seed/20, 200, func(what string, _, will model) {
				if err := will.matches(t, s.log()); err != nil {
					t.Fatalf("seed %d, after %s under %+v: %v", seed, what, c, err)
				}
				if end := s.log().End().Offset; end != int64(len(will.records)) {
					t.Fatalf("seed %d, after %s: the log ends at %d, want %d", seed, what, end, len(will.records))
				}
			})
		})
	}
}
