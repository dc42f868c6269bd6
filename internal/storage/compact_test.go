package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
	"ottla/test/testenv"
)

func compactConfig() LogConfig {
	c := patientConfig()
	c.SegmentBytes, c.IndexInterval = 2000, 300
	c.CleanupDelete, c.CleanupCompact, c.MinDirtyRatio = false, true, 0
	return c
}

// A keyed is a record of a test, and where it went.
type keyed struct {
	offset     int64
	key, value string // an empty value is a tombstone
}

// keyedBatch builds a batch of some records with random keys, of which there are few, for the
// offset at, and adds them to all.
func keyedBatch(rng *rand.Rand, o record.BatchOptions, at int64, all []keyed) ([]byte, []keyed) {
	b := record.NewBuilder(nil, o)
	for range 1 + rng.IntN(5) {
		k := keyed{offset: at, key: fmt.Sprint("key-", rng.IntN(30))}
		r := record.Record{Timestamp: 1000 + k.offset, Key: []byte(k.key)}
		if rng.IntN(6) > 0 {
			k.value = fmt.Sprintf("value-%d-%0*d", k.offset, rng.IntN(50), 0)
			r.Value = []byte(k.value)
		}
		b.Append(r)
		all = append(all, k)
		at++
	}
	return b.Bytes(), all
}

func appendKeyed(t testing.TB, l *Log, rng *rand.Rand, all []keyed) []keyed {
	t.Helper()
	codec := record.Codec(rng.IntN(5))
	raw, all := keyedBatch(rng, record.BatchOptions{Compression: record.Compression{Codec: codec}}, l.End().Offset, all)
	appendRaw(t, l, raw)
	return all
}

// A keyedLog is a log of records that are some 200 bytes long, each in a batch of its own.
type keyedLog struct {
	*Log
	batches [][]byte // as they were stored
	all     []keyed
}

func (l *keyedLog) put(t testing.TB, key string) {
	t.Helper()
	l.append(t, key, fmt.Appendf(nil, "%0200d", l.End().Offset))
}

// append appends a record; a value of nil makes it a tombstone.
func (l *keyedLog) append(t testing.TB, key string, value []byte) {
	t.Helper()
	k := keyed{l.End().Offset, key, string(value)}
	b := record.NewBuilder(nil, record.BatchOptions{})
	b.Append(record.Record{Timestamp: 1000, Key: []byte(key), Value: value})
	raw := b.Bytes()
	appendRaw(t, l.Log, raw)
	l.batches, l.all = append(l.batches, raw), append(l.all, k)
}

// compact compacts the log up to the active segment.
func (l *keyedLog) compact(t testing.TB) {
	t.Helper()
	if err := errors.Join(l.Flush(l.End().Offset), compactNow(l.Log, 1<<20)); err != nil {
		t.Fatal(err)
	}
}

// contents returns all records of a log, from its start offset on.
func contents(t testing.TB, l *Log) (all []keyed) {
	t.Helper()
	for at := l.StartOffset(); ; {
		b, err := l.Batch(at, nil)
		if err == io.EOF {
			return all
		}
		if err != nil {
			t.Fatalf("batch at %d: %v", at, err)
		}
		h, err := record.ParseHeader(b)
		if err == nil {
			err = record.Iterate(b, func(r record.Record) error {
				if r.Offset >= l.StartOffset() {
					all = append(all, keyed{r.Offset, string(r.Key), string(r.Value)})
				}
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		at = h.NextOffset()
	}
}

// table returns the last value of each key that has one.
func table(all []keyed) map[string]string {
	last := map[string]string{}
	for _, k := range all {
		if last[k.key] = k.value; k.value == "" {
			delete(last, k.key)
		}
	}
	return last
}

// compacted returns what is to be left of records, of which those below next are compacted.
func compacted(all []keyed, next int64) (left []keyed) {
	last := map[string]int64{}
	for _, k := range all {
		if k.offset < next {
			last[k.key] = k.offset
		}
	}
	for _, k := range all {
		if k.offset >= next || last[k.key] == k.offset {
			left = append(left, k)
		}
	}
	return left
}

func compactNow(l *Log, memory int64) error {
	d, err := l.dirt(time.Now(), l.End().Offset)
	if err != nil || !d.due {
		return err
	}
	return d.compact(context.Background(), CompactionConfig{Memory: memory})
}

// TestCompaction compacts a log again and again while it grows. Below where compaction has come
// only the last record of each key is left, the others are as they were.
func TestCompaction(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l := open(t, newMem(t), LogOptions{Config: compactConfig()})
		const ample = 1 << 20
		memory := int64(ample)
		if seed%2 == 1 {
			memory = 48 * 12 // so many keys at a time
		}
		var all []keyed
		for range 8 {
			for range 20 {
				all = appendKeyed(t, l, rng, all)
			}
			if err := l.Flush(l.End().Offset); err != nil {
				t.Fatal(err)
			}
			if err := compactNow(l, memory); err != nil {
				t.Fatal(err)
			}
			sameTable(t, l, all)
			// If memory ends within a batch, some of the keys in it count already.
			if got, want := contents(t, l), compacted(all, l.compaction.CompactedTo()); memory == ample && !slices.Equal(got, want) {
				t.Fatalf("seed %d, compacted up to %d of %d: %d records are left, want %d", seed, l.compaction.CompactedTo(), l.End().Offset, len(got), len(want))
			}
		}
		if up := l.compaction.CompactedTo(); memory == ample && up != l.segments.active().Base {
			t.Errorf("seed %d: compacted up to %d, want all but the active segment, up to %d", seed, up, l.segments.active().Base)
		}
		for _, k := range contents(t, l) { // timestamps rise with the offsets
			if at, ts, _, found, err := l.OffsetForTimestamp(1000 + k.offset); err != nil || !found || at != k.offset || ts != 1000+k.offset {
				t.Fatalf("seed %d: the record of time %d is found at %d with %d, %v, %v", seed, 1000+k.offset, at, ts, found, err)
			}
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCompactionAsApache compacts a log with tombstones and transactions, and compares what is left
// with what Apache Kafka 4.4 left of it. Both were written by
//
//	go -C test/e2e test -tags interop ./interop -run TestCompaction -keep-compacted
func TestCompactionAsApache(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/compaction/written")); err != nil {
		t.Fatal(err)
	}
	c := compactConfig()
	c.SegmentBytes, c.DeleteRetention = 1<<30, time.Hour
	l := open(t, vfs.OS, LogOptions{Path: dir, Config: c})
	defer l.Close()
	if err := errors.Join(l.Flush(l.End().Offset), compactNow(l, 1<<20)); err != nil {
		t.Fatal(err)
	}
	got, want := batchesIn(t, dir), batchesIn(t, "testdata/compaction/apache")
	if len(got) != len(want) {
		t.Errorf("%d batches are left, and %d by Apache Kafka", len(got), len(want))
	}
	for i := range min(len(got), len(want)) {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("batch %d is\n%+v\nand Apache Kafka's\n%+v", i, got[i], want[i])
		}
	}
}

// A compactedBatch is a batch without what depends on the hour and on the compressor.
type compactedBatch struct {
	header  record.Header
	records []keyed
}

func batchesIn(t *testing.T, dir string) (all []compactedBatch) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for len(file) > 0 {
			h, err := record.ParseHeader(file)
			if err != nil {
				t.Fatal(err)
			}
			b := compactedBatch{header: h}
			err = record.Iterate(file[:h.Size()], func(r record.Record) error {
				b.records = append(b.records, keyed{r.Offset, string(r.Key), string(r.Value)})
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			file = file[h.Size():]
			b.header.CRC, b.header.Length = 0, 0
			if h.Attributes.DeleteHorizon() {
				b.header.BaseTimestamp = 0
			}
			all = append(all, b)
		}
	}
	return all
}

// compactedOnce returns a disk with a log that was compacted once and has grown since. Its next
// compaction drops tombstones. all is what was written, and o opens it.
func compactedOnce(t *testing.T) (disk *vfs.Mem, o LogOptions, all []keyed) {
	t.Helper()
	disk, rng := newMem(t), rand.New(rand.NewPCG(1, 1))
	o.Config = compactConfig()
	o.Config.DeleteRetention = 0
	l := open(t, disk, o)
	for range 2 {
		if err := compactNow(l, 1<<20); err != nil {
			t.Fatal(err)
		}
		for range 50 {
			all = appendKeyed(t, l, rng, all)
		}
		if err := l.Flush(l.End().Offset); err != nil {
			t.Fatal(err)
		}
	}
	o.RecoveryPoint, o.CleanedTo = l.DurableOffset(), l.compaction.CompactedTo()
	return disk, o, all
}

// TestCompactionCrash stops the machine at every file operation of a compaction. The log comes back
// with the last value of each key, without those that were deleted, and with nothing else than it
// had.
func TestCompactionCrash(t *testing.T) {
	t.Parallel()
	prepared, o, all := compactedOnce(t)
	l := open(t, prepared, o)
	defer l.abandon()
	for _, c := range crashesDuring(t, prepared, []float64{1, 0.8, 0.6, 0.4, 0.2, 0}, func() error { return compactNow(l, 1<<20) }) {
		t.Run(c.when, func(t *testing.T) {
			after := c.disk
			if c.keep == 1 && !testenv.Sampled() {
				interruptStarts(t, after, o, all)
			}
			l := open(t, after, o)
			defer l.Close()
			sameTable(t, l, all)
			if l.End().Offset != o.RecoveryPoint || len(l.Integrity().Ranges) > 0 {
				t.Errorf("the log ends at %d, not at %d; damage %+v", l.End().Offset, o.RecoveryPoint, l.Integrity().Ranges)
			}
			entries, err := after.ReadDir(l.path)
			if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return filepath.Ext(e.Name()) == segment.QuarantineSuffix }) {
				t.Errorf("a segment was set aside: %v, %v", entries, err)
			}
			if err := compactNow(l, 1<<20); err != nil {
				t.Errorf("compact again: %v", err)
			}
			sameTable(t, l, all)
		})
	}
}

// interruptStarts stops the machine at every file operation of a start. The next one must find all.
func interruptStarts(t *testing.T, disk *vfs.Mem, o LogOptions, all []keyed) {
	t.Helper()
	d, first := disk.Crash(1, nil), o
	first.FS, first.Path, first.Topic, first.Logger = d, "/data/t-0", "t", slog.New(slog.DiscardHandler)
	start := func() error {
		l, err := OpenLog(first)
		if err == nil {
			l.abandon()
		}
		return err
	}
	for _, c := range crashesDuring(t, d, []float64{0.5}, start) {
		l := open(t, c.disk, o)
		sameTable(t, l, all)
		l.abandon()
	}
}

// TestCompactionFails has each file operation of a compaction fail once, for want of space or
// because of the disk, while the process goes on. If the log stays in service it is written to and
// compacted again. The next start finds the last values either way.
func TestCompactionFails(t *testing.T) {
	t.Parallel()
	prepared, o, all := compactedOnce(t)
	for _, failure := range []error{syscall.ENOSPC, syscall.EIO} {
		for at := 1; ; at += testenv.Stride(11) {
			disk := prepared.Crash(1, nil)
			l := open(t, disk, o)
			n := 0
			disk.Inject(func(vfs.Op) error {
				if n++; n == at {
					return failure
				}
				return nil
			})
			_ = compactNow(l, 1<<20)
			disk.Inject(nil)
			if n < at {
				break
			}
			t.Run(fmt.Sprintf("operation %d, %v", at, failure), func(t *testing.T) {
				all, o := slices.Clone(all), o
				if l.dir.usable() == nil {
					sameTable(t, l, all)
					rng := rand.New(rand.NewPCG(uint64(at), 5))
					for range 30 {
						all = appendKeyed(t, l, rng, all)
					}
					if err := l.Flush(l.End().Offset); err != nil {
						t.Fatal(err)
					}
					if err := compactNow(l, 1<<20); err != nil {
						t.Errorf("compact again: %v", err)
					}
					sameTable(t, l, all)
				}
				o.RecoveryPoint = l.DurableOffset()
				l.abandon()
				l := open(t, disk.Crash(0, nil), o)
				defer l.Close()
				sameTable(t, l, all)
			})
		}
	}
}

// sameTable checks that a log has the last value of each key, and no records but those that were
// written, in their order.
func sameTable(t *testing.T, l *Log, all []keyed) {
	t.Helper()
	if err := tableOf(contents(t, l), all); err != nil {
		t.Error(err)
	}
}

// tableOf says what is wrong if got is not all without some records that newer ones replace.
func tableOf(got, all []keyed) error {
	i := 0
	for _, k := range got {
		for i < len(all) && all[i] != k {
			i++
		}
	}
	if i == len(all) && len(got) > 0 {
		return fmt.Errorf("a record was never written, or is there twice or out of order: %+v", got)
	}
	if !maps.Equal(table(got), table(all)) {
		return fmt.Errorf("the last values are %v, want %v", table(got), table(all))
	}
	return nil
}

// TestCompactionUnderReaders: who reads while segments are replaced meets no error, and finds the
// last value of each key.
func TestCompactionUnderReaders(t *testing.T) {
	l := open(t, newMem(t), LogOptions{Config: compactConfig()})
	rng := rand.New(rand.NewPCG(2, 2))
	var all []keyed
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for round := range 20 {
		for range 30 {
			all = appendKeyed(t, l, rng, all)
		}
		if err := l.Flush(l.End().Offset); err != nil {
			t.Fatal(err)
		}
		want, end := table(all), l.End().Offset
		done := make(chan struct{})
		for range 3 {
			readers.Go(func() {
				for reading := true; reading && ctx.Err() == nil; {
					select {
					case <-done:
						reading = false // once more, behind it
					default:
					}
					if got := table(contents(t, l)); l.End().Offset == end && !maps.Equal(got, want) {
						t.Errorf("round %d: a reader finds %v, want %v", round, got, want)
					}
					if _, _, _, _, err := l.OffsetForTimestamp(1000 + end/2); err != nil {
						t.Errorf("round %d: %v", round, err)
					}
				}
			})
		}
		if err := compactNow(l, 1<<20); err != nil {
			t.Fatal(err)
		}
		close(done)
		readers.Wait()
	}
}

// TestCompactionKeepsDamage: a log with rot in it is left alone, as its records may be mended.
func TestCompactionKeepsDamage(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{Config: compactConfig()})
	rng := rand.New(rand.NewPCG(3, 3))
	var all []keyed
	for range 60 {
		all = appendKeyed(t, l, rng, all)
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	overwrite(t, fsys, l.Segments()[0].Path, 100, 0xff)
	before := l.Size()
	rotten := new(CorruptError)
	if err := compactNow(l, 1<<20); !errors.As(err, &rotten) || l.Size() != before {
		t.Errorf("%v; %d bytes became %d", err, before, l.Size())
	}
}

// Compaction touches nothing from the first open transaction on. Of a producer's last batch the
// header stays, with the sequence number, when its records go.
func TestCompactionAndProducers(t *testing.T) {
	l := open(t, newMem(t), LogOptions{Config: compactConfig()})
	write := func(o record.BatchOptions, key string) {
		t.Helper()
		b := record.NewBuilder(nil, o)
		b.Append(record.Record{Timestamp: 1000, Key: []byte(key), Value: make([]byte, 300)})
		appendRaw(t, l, b.Bytes())
	}
	round := func() {
		t.Helper()
		for range 30 {
			write(record.BatchOptions{}, "a")
		}
		if err := l.Flush(l.End().Offset); err != nil {
			t.Fatal(err)
		}
		if err := compactNow(l, 1<<20); err != nil {
			t.Fatal(err)
		}
	}
	write(record.BatchOptions{Producer: &record.ProducerState{ID: 7}}, "a")
	write(record.BatchOptions{Producer: &record.ProducerState{ID: 8}, Flags: record.FlagTransactional}, "b")
	round()
	if left := len(contents(t, l)); left != 32 {
		t.Errorf("beside an open transaction, %d of 32 records are left", left)
	}
	appendRaw(t, l, record.AppendEndTxnBatch(nil, 8, 0, record.EndTxnMarker{Commit: true}, 1000))
	round()
	b, err := l.Batch(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	if h, err := record.ParseHeader(b); err != nil || h.ProducerID != 7 || h.BaseOffset != 0 || h.Count != 0 {
		t.Errorf("the log begins with a batch of producer %d at offset %d with %d records (%v), want the empty one of 7 at 0", h.ProducerID, h.BaseOffset, h.Count, err)
	}
	if left := len(contents(t, l)); left > 20 {
		t.Errorf("once the transaction has ended, %d records are left", left)
	}
}
