//go:build linux

package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	floorJournalBytes = 128 << 20
	// writeBackBytes is how much of a segment is written back at a time. Without write-back, a
	// short run would leave its segments in the page cache.
	writeBackBytes = 256 << 10
	// directSyncBytes is from how many bytes of a partition in one commit a second write, to the
	// journal, costs more than a sync of the segment.
	directSyncBytes = 48 << 10
	blockBytes      = 4096
	partitionBytes  = 4 // with which an entry begins
)

// A floorLog is the storage of a node of the floor: a segment for each partition, and one journal
// that makes the batches of all partitions durable with one write. Its files stay open until the
// process ends.
//
// With syncSegments, no acknowledged batch is ever only in the page cache. The journal's space is
// then reused only after the file system was synced. To keep that cheap, a partition with much to
// commit syncs its segment instead of being written twice.
type floorLog struct {
	syncSegments bool
	segments     []floorSegment // by partition; mu guards their positions
	journal      *floorJournal
	commitDue    chan struct{}
	writeBacks   chan fileRange
	committed    atomic.Uint64 // the sequence number of the last durable append

	mu struct {
		sync.Mutex
		sequence uint64 // of the last append
		entries  []byte // for the journal's next commit
	}
}

type floorSegment struct {
	fd          int
	size        int64
	writtenBack int64 // the position up to which write-back was requested
}

type fileRange struct {
	fd         int
	pos, bytes int64
}

func newFloorLog(dir string, partitions int, syncSegments bool) (*floorLog, error) {
	journal, err := newFloorJournal(filepath.Join(dir, "journal"), floorJournalBytes)
	if err != nil {
		return nil, err
	}
	if syncSegments {
		journal.checkpoint = func() error { return unix.Syncfs(journal.fd) }
	}
	l := &floorLog{syncSegments: syncSegments, segments: make([]floorSegment, partitions), journal: journal,
		commitDue: make(chan struct{}, 1), writeBacks: make(chan fileRange, 1<<16)}
	for p := range l.segments {
		path := filepath.Join(dir, fmt.Sprint(p, ".log"))
		if l.segments[p].fd, err = unix.Open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL, 0o644); err != nil {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
	}
	return l, nil
}

func appendEntry(entries []byte, partition int32, batch []byte) []byte {
	return append(binary.BigEndian.AppendUint32(entries, uint32(partition)), batch...)
}

// cutEntry returns the parts of the first entry, and the entries after it.
func cutEntry(entries []byte) (partition int32, batch, rest []byte) {
	end := partitionBytes + posLength + 4 + binary.BigEndian.Uint32(entries[partitionBytes+posLength:])
	return int32(binary.BigEndian.Uint32(entries)), entries[partitionBytes:end], entries[end:]
}

// append checks entries, each a partition's number and a record batch, and writes them to their
// segments. They are durable once l.committed has reached the returned sequence number.
func (l *floorLog) append(entries []byte) (sequence uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.entries = append(l.mu.entries, entries...)
	for len(entries) > 0 {
		partition, batch, rest := cutEntry(entries)
		s := &l.segments[partition]
		if !valid(batch) {
			return 0, errors.New("a batch is corrupt")
		}
		if n, err := unix.Pwrite(s.fd, batch, s.size); n != len(batch) {
			return 0, errors.Join(errors.New("a batch was not written to its segment"), err)
		}
		s.size += int64(len(batch))
		if dirty := s.size&^(blockBytes-1) - s.writtenBack; dirty >= writeBackBytes {
			l.writeBacks <- fileRange{s.fd, s.writtenBack, dirty}
			s.writtenBack += dirty
		}
		entries = rest
	}
	select {
	case l.commitDue <- struct{}{}:
	default:
	}
	l.mu.sequence++
	return l.mu.sequence, nil
}

// writeBack writes one range of a segment after the other to the disk, without syncing it.
func (l *floorLog) writeBack() error {
	for r := range l.writeBacks {
		if err := unix.SyncFileRange(r.fd, r.pos, r.bytes, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT); err != nil {
			return fmt.Errorf("write back a segment: %w", err)
		}
	}
	return nil
}

// commitLoop makes all appends so far durable, calls done, and repeats that.
func (l *floorLog) commitLoop(done func()) error {
	var entries []byte
	for range l.commitDue {
		l.mu.Lock()
		sequence := l.mu.sequence
		entries, l.mu.entries = l.mu.entries, entries[:0]
		l.mu.Unlock()
		if err := l.commit(entries); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
		l.committed.Store(sequence)
		done()
	}
	return nil
}

// commit makes entries durable. It may overwrite them.
func (l *floorLog) commit(entries []byte) error {
	if !l.syncSegments {
		return l.journal.write(entries)
	}
	small, large := splitEntries(entries, len(l.segments))
	synced := make(chan error, len(large))
	for _, partition := range large {
		go func() { synced <- unix.Fdatasync(l.segments[partition].fd) }()
	}
	err := l.journal.write(small)
	for range large {
		err = errors.Join(err, <-synced)
	}
	return err
}

// splitEntries returns the partitions that have directSyncBytes or more in entries, and the entries
// of all others. It overwrites entries.
func splitEntries(entries []byte, partitions int) (small []byte, large []int32) {
	if len(entries) < directSyncBytes {
		return entries, nil
	}
	sizes := make([]int, partitions)
	for rest := entries; len(rest) > 0; {
		partition, batch, next := cutEntry(rest)
		if size := sizes[partition]; size < directSyncBytes && size+len(batch) >= directSyncBytes {
			large = append(large, partition)
		}
		sizes[partition], rest = sizes[partition]+len(batch), next
	}
	small = entries[:0]
	for rest := entries; len(rest) > 0; {
		partition, batch, next := cutEntry(rest)
		if sizes[partition] < directSyncBytes {
			small = appendEntry(small, partition, batch)
		}
		rest = next
	}
	return small, large
}

// A floorJournal is a file of two halves that are filled in turn. Its blocks are allocated
// beforehand and written directly, so that a commit is one write without a change of metadata.
type floorJournal struct {
	fd  int
	buf []byte // as large as a half, and aligned for direct I/O
	pos int64  // of the next commit
	end int64  // of the half that has pos

	// checkpoint, unless it is nil, makes everything in the journal durable elsewhere. It runs
	// after a half is full, and must have returned before that half is overwritten.
	checkpoint   func() error
	checkpointed chan error // receives the result of the last one; nil before the first
}

func newFloorJournal(path string, size int) (*floorJournal, error) {
	j := &floorJournal{end: int64(size / 2)}
	var err error
	if j.fd, err = unix.Open(path, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_DIRECT|unix.O_DSYNC, 0o644); err != nil {
		return nil, fmt.Errorf("create %s for direct I/O: %w", path, err)
	}
	if j.buf, err = unix.Mmap(-1, 0, size/2, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS); err != nil {
		return nil, err
	}
	return j, errors.Join(j.writeAt(j.buf, 0), j.writeAt(j.buf, j.end))
}

// write makes entries durable, after their CRC and padded to whole blocks.
func (j *floorJournal) write(entries []byte) error {
	size := (crc32.Size + len(entries) + blockBytes - 1) &^ (blockBytes - 1)
	switch {
	case len(entries) == 0:
		return nil
	case size > len(j.buf):
		return fmt.Errorf("%d bytes do not fit into half of the journal", size)
	case j.pos+int64(size) > j.end:
		if err := j.switchHalves(); err != nil {
			return err
		}
	}
	binary.BigEndian.PutUint32(j.buf, crc32.Checksum(entries, castagnoli))
	copy(j.buf[crc32.Size:], entries)
	j.pos += int64(size)
	return j.writeAt(j.buf[:size], j.pos-int64(size))
}

func (j *floorJournal) switchHalves() error {
	half := int64(len(j.buf))
	j.pos = j.end % (2 * half)
	j.end = j.pos + half
	if j.checkpoint == nil {
		return nil
	}
	if j.checkpointed == nil {
		j.checkpointed = make(chan error, 1)
	} else if err := <-j.checkpointed; err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	go func() { j.checkpointed <- j.checkpoint() }()
	return nil
}

func (j *floorJournal) writeAt(b []byte, pos int64) error {
	if n, err := unix.Pwrite(j.fd, b, pos); n != len(b) {
		return errors.Join(fmt.Errorf("%d bytes were not written to the journal", len(b)), err)
	}
	return nil
}
