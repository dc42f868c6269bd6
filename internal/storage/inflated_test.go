package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/zstd"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// inflatedBatch returns a valid batch of so many records. Their bytes, which write writes, are
// compressed as they come, so that they may be far more than there is memory for.
func inflatedBatch(t *testing.T, count int, write func(w io.Writer) error) []byte {
	t.Helper()
	b := record.NewBuilder(nil, record.BatchOptions{Compression: record.Compression{Codec: record.Zstd}})
	for range count {
		b.Append(record.Record{Timestamp: 1000})
	}
	out := bytes.NewBuffer(b.Bytes()[:record.HeaderSize])
	z, err := zstd.NewWriter(out, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(write(z), z.Close()); err != nil {
		t.Fatal(err)
	}
	batch := out.Bytes()
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-record.Overhead))
	binary.BigEndian.PutUint32(batch[17:], record.Checksum(batch))
	return batch
}

// writeZeros ends a record, whose fields so far are given, with n zeros.
func writeZeros(w io.Writer, fields []byte, n int) error {
	_, err := w.Write(append(binary.AppendVarint(nil, int64(len(fields)+n)), fields...))
	for block := make([]byte, 64<<10); n > 0 && err == nil; n -= len(block) {
		_, err = w.Write(block[:min(n, len(block))])
	}
	return err
}

// allocated returns how many bytes f allocates.
func allocated(f func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// TestManyHeaders: a record of 8 million empty headers takes a client some hundred bytes. To find a
// timestamp behind it, or to compact its log, must take no memory for them.
func TestManyHeaders(t *testing.T) {
	const headers = 8 << 20
	l := &keyedLog{Log: open(t, newMem(t), LogOptions{Config: compactConfig()})}
	defer l.Close()
	batch := inflatedBatch(t, 1, func(w io.Writer) error {
		return writeZeros(w, binary.AppendVarint([]byte{0, 0, 0, 2, 'k', 0}, headers), 2*headers)
	})
	appendRaw(t, l.Log, batch)
	for range 20 {
		l.put(t, "other")
	}
	const most = 20 << 20
	if n := allocated(func() {
		if at, _, _, found, err := l.OffsetForTimestamp(1000); at != 0 || !found || err != nil {
			t.Errorf("the timestamp is found at %d (%v, %v), want 0", at, found, err)
		}
	}); n > most {
		t.Errorf("finding a timestamp in a batch of %d bytes allocated %d MiB", len(batch), n>>20)
	}
	if n := allocated(func() { l.compact(t) }); n > most {
		t.Errorf("compacting a log with a batch of %d bytes allocated %d MiB", len(batch), n>>20)
	}
	if l.compaction.CompactedTo() == 0 {
		t.Error("nothing was compacted")
	}
}

// TestHugeRecordsAreCompacted: a batch is compacted whatever its records decompress to.
func TestHugeRecordsAreCompacted(t *testing.T) {
	const size = 260 << 20 // Iterate refuses such a record
	l := &keyedLog{Log: open(t, newMem(t), LogOptions{Config: compactConfig()})}
	defer l.Close()
	value := binary.AppendVarint([]byte{0, 0, 0, 2, 'a'}, size)
	batch := inflatedBatch(t, 2, func(w io.Writer) error {
		if err := writeZeros(w, value, size+1); err != nil { // with the number of headers
			return err
		}
		return writeZeros(w, []byte{0, 0, 2, 2, 'k', 0}, 1)
	})
	appendRaw(t, l.Log, batch)
	for range 20 {
		l.put(t, "a")
	}
	if n := allocated(func() { l.compact(t) }); n > 20<<20 {
		t.Errorf("compacting a log with a batch of %d bytes allocated %d MiB", len(batch), n>>20)
	}
	left, err := l.Batch(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	var records []record.Summary
	err = record.Scan(left, nil, func(r record.Summary) error { records = append(records, r); return nil })
	if want := (record.Summary{Offset: 1, Timestamp: 1000, HasKey: true}); err != nil || len(records) != 1 || records[0] != want {
		t.Errorf("%+v are left of the batch (%v), want only %+v", records, err, want)
	}
}

// TestSearchesTakeTurns: many clients look for a timestamp at the same time. Each search reads a
// whole batch, and may take many times its size. So only a few are under way.
func TestSearchesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		l := open(t, fsys, LogOptions{})
		defer l.abandon()
		mustAppend(t, l, 10, 10_000, 1000)
		var reading atomic.Int32
		thaw := make(chan struct{})
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && op.Bytes > 100_000 {
				reading.Add(1)
				<-thaw
			}
			return nil
		})
		var searches sync.WaitGroup
		for range 1000 {
			searches.Go(func() {
				if at, _, _, found, err := l.OffsetForTimestamp(1000); at != 0 || !found || err != nil {
					t.Errorf("the timestamp is found at %d (%v, %v), want 0", at, found, err)
				}
			})
		}
		synctest.Wait()
		if n := int(reading.Load()); n > 4+runtime.GOMAXPROCS(0) {
			t.Errorf("%d searches are under way", n)
		}
		close(thaw)
		searches.Wait()
	})
}

// TestFirstReadersTakeTurns: after a start many consumers read from a log, whose records are
// checked first. That is done once, and not for all at the same time.
func TestFirstReadersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		l := open(t, fsys, LogOptions{})
		for range 20 {
			mustAppend(t, l, 10, 10_000, 1000)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = open(t, fsys, LogOptions{Clean: true})
		defer l.abandon()
		var reading, read atomic.Int32
		thaw := make(chan struct{})
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && op.Bytes > 1_000_000 {
				reading.Add(1)
				<-thaw
				read.Add(1)
			}
			return nil
		})
		var readers sync.WaitGroup
		for range 1000 {
			readers.Go(func() {
				s, err := l.Read(0, 1000, l.End(), true)
				if s.Release(); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		few := int32(4 + runtime.GOMAXPROCS(0))
		if n := reading.Load(); n > few {
			t.Errorf("%d readers check the log at the same time", n)
		}
		close(thaw)
		readers.Wait()
		if n := read.Load(); n > 2*few {
			t.Errorf("the log was read %d times to check it", n)
		}
	})
}
