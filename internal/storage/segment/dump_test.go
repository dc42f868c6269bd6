package segment

import (
	"bytes"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
)

// A flakyFile returns a wrong byte at bad when it is read a second time.
type flakyFile struct {
	vfs.File
	bad, bytesRead int64
	wasRead        bool
}

func (f *flakyFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	if f.bytesRead += int64(n); off <= f.bad && f.bad < off+int64(n) {
		if f.wasRead {
			b[f.bad-off]++
		}
		f.wasRead = true
	}
	return n, err
}

func dumpOf(t *testing.T, batches, valueBytes int, bad int64) (read float64, err error) {
	a := create(t, newMem(t), newCache(10), 0)
	value := bytes.Repeat([]byte("v"), valueBytes)
	for i := range int64(batches) {
		if _, err := a.Append(batchAt(t, i, value)); err != nil {
			t.Fatal(err)
		}
	}
	p, err := a.Pin()
	if err != nil {
		t.Fatal(err)
	}
	defer p.Release()
	file := &flakyFile{File: p.File(), bad: bad}
	err = a.Dump(file, func(b DumpedBatch) error {
		if b.Err != nil || !bytes.Contains(b.Bytes, value) {
			t.Errorf("the batch at byte %d is not as it was written: %v", b.Pos, b.Err)
		}
		return nil
	})
	return float64(file.bytesRead) / float64(a.Size()), err
}

func TestDumpReadsBatchesOnce(t *testing.T) {
	if read, err := dumpOf(t, 200, 10_000, -1); err != nil || read > 1.1 {
		t.Errorf("each byte was read %.2f times: %v", read, err)
	}
}

func TestDumpChecksWhatItReadsAgain(t *testing.T) {
	if _, err := dumpOf(t, 1, 1<<20, 900_000); err == nil || !strings.Contains(err.Error(), "changed while it was read") {
		t.Errorf("got %v", err)
	}
}
