package storage

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
)

// A FileKind says what a file in a log directory holds.
type FileKind string

// The kinds of file that can be dumped.
const (
	KindBatches   FileKind = "batches"       // .log, .checkpoint of the metadata log, .quarantine, .torn
	KindIndex     FileKind = "offset index"  // .index
	KindTimeIndex FileKind = "time index"    // .timeindex
	KindTxnIndex  FileKind = "txn index"     // .txnindex
	KindProducers FileKind = "producers"     // .snapshot
	KindEpochs    FileKind = "leader epochs" // leader-epoch-checkpoint
	KindOffsets   FileKind = "offsets"       // the offset checkpoints of a log directory
)

// checkpointSuffix ends the name of a snapshot of the metadata log, which holds batches as a
// segment does.
const checkpointSuffix = ".checkpoint"

// KindOf goes by the file's name; ok is false for a file that holds none of these, or that is about
// to go (.deleted).
func KindOf(path string) (kind FileKind, ok bool) {
	name := filepath.Base(path)
	switch name {
	case epochFile:
		return KindEpochs, true
	case recoveryPointFile, highWatermarkFile, logStartFile, cleanerFile:
		return KindOffsets, true
	}
	_, suffix, ok := segment.ParseName(name)
	switch {
	case strings.HasSuffix(name, checkpointSuffix), strings.HasSuffix(name, segment.TornSuffix), IsQuarantined(name):
		return KindBatches, true
	case !ok:
		return "", false
	}
	kind, ok = map[string]FileKind{
		segment.LogSuffix: KindBatches, segment.IndexSuffix: KindIndex, segment.TimeIndexSuffix: KindTimeIndex, segment.TxnIndexSuffix: KindTxnIndex, snapshotSuffix: KindProducers,
	}[suffix]
	return kind, ok
}

// What [ReadIndexFile] and [DumpSegment] tell.
type (
	IndexEntry  = segment.IndexEntry
	DumpedBatch = segment.DumpedBatch
)

// DumpSegment calls f with each batch of the .log file at path, in order, and with each stretch of
// damage between them. It only reads, and goes on behind damage. It stops at f's first error, which
// it returns.
func DumpSegment(fsys vfs.FS, path string, f func(DumpedBatch) error) (err error) {
	file, err := fsys.Open(path)
	if err != nil {
		return fmt.Errorf("open segment: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return fmt.Errorf("size segment: %w", err)
	}
	of := segment.Files{Base: -1}
	if base, suffix, ok := segment.ParseName(filepath.Base(path)); suffix == segment.LogSuffix {
		of = segment.Files{FS: fsys, Dir: filepath.Dir(path), Base: base}
	} else if ok {
		of.Base = base
	}
	return segment.Dump(file, of, size, f)
}

// ReadIndexFile reads the entries of an .index or .timeindex file that are in order. rest is how
// many bytes follow them, without the zeros at the end that Apache Kafka preallocates: if it is not
// 0 the index is damaged.
func ReadIndexFile(fsys vfs.FS, path string) (entries []IndexEntry, rest int64, err error) {
	base, suffix, ok := segment.ParseName(filepath.Base(path))
	if !ok || suffix != segment.IndexSuffix && suffix != segment.TimeIndexSuffix {
		return nil, 0, fmt.Errorf("%s is not the name of an index file", path)
	}
	b, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return nil, 0, fmt.Errorf("read index: %w", err)
	}
	entries, rest = segment.DecodeIndex(b, suffix, base)
	return entries, rest, nil
}

// ReadTxnIndexFile reads the sound entries of a .txnindex file; rest is what follows them, in
// bytes.
func ReadTxnIndexFile(fsys vfs.FS, path string) (entries []AbortedTxn, rest int64, err error) {
	b, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return nil, 0, fmt.Errorf("read transaction index: %w", err)
	}
	base, _, _ := segment.ParseName(filepath.Base(path))
	entries, n := segment.DecodeAborted(b, base)
	return entries, int64(n), nil
}

// ReadProducerFile reads a .snapshot file, expired producers included. One that is damaged is a
// *CorruptError.
func ReadProducerFile(fsys vfs.FS, path string) ([]ProducerState, error) {
	b, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return nil, fmt.Errorf("read producer snapshot: %w", err)
	}
	s, err := producerstate.Decode(b, 0, math.MaxInt64)
	if err != nil {
		return nil, &CorruptError{Path: path, Reason: err.Error()}
	}
	return s.List(), nil
}

// ReadEpochFile reads a leader-epoch-checkpoint. One that is damaged is a *CorruptError.
func ReadEpochFile(fsys vfs.FS, path string) ([]EpochStart, error) {
	b, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return nil, fmt.Errorf("read leader epochs: %w", err)
	}
	starts, err := ReadEpochs(b)
	if err != nil {
		return nil, &CorruptError{Path: path, Reason: err.Error()}
	}
	return starts, nil
}
