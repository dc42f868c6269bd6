package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"slices"
	"sort"
	"time"

	"ottla/internal/record"
	"ottla/internal/segment"
	"ottla/internal/vfs"
)

// A producer snapshot, big endian (Kafka's ProducerSnapshot, version 1): int16 version, uint32
// CRC-32C of what follows it, int32 count, then per producer int64 id, int16 epoch, int32 last
// sequence, int64 last offset, int32 offset delta, int64 timestamp, int32 coordinator epoch, int64
// first offset of the open transaction.
const (
	snapshotVersion    = 1
	snapshotHeaderSize = 10
	snapshotEntrySize  = 46
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encode returns the state as a producer snapshot.
func (s *producers) encode() []byte {
	b := make([]byte, 0, snapshotHeaderSize+len(s.byID)*snapshotEntrySize)
	b = binary.BigEndian.AppendUint16(b, snapshotVersion)
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint32(b, uint32(len(s.byID)))
	for id, p := range s.byID {
		last := sentBatch{lastOffset: -1, lastSequence: record.NoSequence}
		if p.count > 0 {
			last = p.batches[p.count-1]
		}
		b = binary.BigEndian.AppendUint64(b, uint64(id))
		b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
		b = binary.BigEndian.AppendUint32(b, uint32(last.lastSequence))
		b = binary.BigEndian.AppendUint64(b, uint64(last.lastOffset))
		b = binary.BigEndian.AppendUint32(b, uint32(last.offsetDelta))
		b = binary.BigEndian.AppendUint64(b, uint64(p.savedTime()))
		b = binary.BigEndian.AppendUint32(b, uint32(p.coordinatorEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(p.txnFirst))
	}
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], castagnoli))
	return b
}

// decodeProducers reads a snapshot. Entries that expired at now (ms) are left out; an open
// transaction keeps its producer.
func decodeProducers(b []byte, now, expiration int64) (*producers, error) {
	if len(b) < snapshotHeaderSize {
		return nil, fmt.Errorf("producer snapshot of %d bytes is cut off", len(b))
	}
	if v := binary.BigEndian.Uint16(b); v != snapshotVersion {
		return nil, fmt.Errorf("producer snapshot has version %d, not %d", v, snapshotVersion)
	}
	if want, got := binary.BigEndian.Uint32(b[2:]), crc32.Checksum(b[6:], castagnoli); want != got {
		return nil, fmt.Errorf("producer snapshot CRC is %08x but its bytes give %08x", want, got)
	}
	n := int(int32(binary.BigEndian.Uint32(b[6:])))
	if b = b[snapshotHeaderSize:]; n < 0 || len(b) != n*snapshotEntrySize {
		return nil, fmt.Errorf("producer snapshot says %d producers in %d bytes", n, len(b))
	}
	s := newProducers()
	for ; len(b) > 0; b = b[snapshotEntrySize:] {
		id, p := decodeProducer(b)
		if p.txnFirst < 0 && now-p.lastWritten >= expiration {
			continue
		}
		s.byID[id] = p
		if p.txnFirst >= 0 {
			s.txns = append(s.txns, txn{producerID: id, first: Position{Offset: p.txnFirst, Pos: -1}, last: -1})
		}
	}
	slices.SortFunc(s.txns, func(a, b txn) int { return cmp.Compare(a.first.Offset, b.first.Offset) })
	return s, nil
}

// OldestOpenTxn returns the first offset of the oldest transaction that is open in a producer
// snapshot, math.MaxInt64 if none is.
func OldestOpenTxn(snapshot []byte) (offset int64, err error) {
	s, err := decodeProducers(snapshot, 0, math.MaxInt64)
	if err != nil || len(s.txns) == 0 {
		return math.MaxInt64, err
	}
	return s.txns[0].first.Offset, nil
}

// OpenTxns returns the producers that have an open transaction in a producer snapshot.
func OpenTxns(snapshot []byte) ([]ProducerState, error) {
	s, err := decodeProducers(snapshot, 0, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(s.list(), func(p ProducerState) bool { return p.CurrentTxnStartOffset < 0 }), nil
}

func decodeProducer(b []byte) (id int64, p *producer) {
	p = newProducer()
	p.epoch = int16(binary.BigEndian.Uint16(b[8:]))
	p.lastWritten = int64(binary.BigEndian.Uint64(b[26:]))
	p.lastTimestamp = p.lastWritten
	p.coordinatorEpoch = int32(binary.BigEndian.Uint32(b[34:]))
	p.txnFirst = int64(binary.BigEndian.Uint64(b[38:]))
	last := sentBatch{
		lastSequence: int32(binary.BigEndian.Uint32(b[10:])),
		lastOffset:   int64(binary.BigEndian.Uint64(b[14:])),
		offsetDelta:  int32(binary.BigEndian.Uint32(b[22:])),
		written:      p.lastWritten,
	}
	if last.lastOffset >= 0 {
		p.add(last)
	}
	return int64(binary.BigEndian.Uint64(b)), p
}

// setProducers replaces the producer state.
func (l *Log) setProducers(s *producers) {
	l.mu.Lock()
	s.adopt(&l.budget)
	l.mu.producers.release()
	l.mu.producers, l.mu.snapshots = s, nil
	l.mu.Unlock()
}

// loadProducers builds the producer state as of offset end.
func (l *Log) loadProducers(end int64) (*producers, error) {
	entries, err := l.fs.ReadDir(l.path)
	if err != nil {
		return nil, fmt.Errorf("list log directory: %w", err)
	}
	var snapshots []int64
	for _, e := range entries {
		if base, suffix, ok := segment.ParseName(e.Name()); ok && suffix == snapshotSuffix {
			snapshots = append(snapshots, base)
		}
	}
	state, err := l.loadProducersFrom(snapshots, end)
	if err != nil {
		return nil, err
	}
	return state, l.recall(state)
}

// loadProducersFrom builds the producer state as of offset end from the newest sound snapshot, of
// those at the given offsets, and the batches behind it. Snapshots that are unsound or of another
// time are removed.
func (l *Log) loadProducersFrom(snapshots []int64, end int64) (*producers, error) {
	now, expiration := time.Now().UnixMilli(), l.Config().ProducerIDExpiration.Milliseconds()
	segments := *l.segments.Load()
	first := segments[0].Base
	state, from, found := newProducers(), l.StartOffset(), false
	l.snapshotAt = -1
	for _, offset := range slices.Backward(snapshots) {
		if found && offset >= first {
			continue
		}
		if offset <= end && offset >= first {
			b, err := vfs.ReadFile(l.fs, l.snapshotPath(offset))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, fmt.Errorf("read producer snapshot: %w", err)
			}
			s, err := decodeProducers(b, now, expiration)
			if err == nil {
				state, from, found, l.snapshotAt = s, offset, true, offset
				continue
			}
			l.logger.Warn("producer snapshot is damaged, building the state from the log", "offset", offset, "reason", err.Error())
		}
		l.unsynced.Or(unsyncedNames) // a snapshot that came back after a crash would be believed
		if err := l.fs.Remove(l.snapshotPath(offset)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("remove producer snapshot: %w", err)
		}
	}
	for _, s := range segments[max(0, segmentAt(segments, from)):] {
		if from >= end || s.Base >= end {
			break
		}
		if err := state.replay(s, from, end); err != nil {
			return nil, err
		}
	}
	state.expire(now, expiration)
	return state, nil
}

// replay takes in a segment's batches of offsets [from, end), also those behind damage, which is
// for readers to meet. Aborted transactions that a crash took from an active segment's index go
// back into it.
func (s *producers) replay(in *segment.Segment, from, end int64) error {
	p, err := in.Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	_, pos, err := p.Find(from, in.Size())
	if ignoreDamage(err) != nil {
		return err
	}
	w := p.Walk(pos, in.Size())
	defer w.Close()
	for {
		h, pos, err := w.Next()
		switch {
		case err == io.EOF || err == nil && h.NextOffset() > end:
			return nil
		case err != nil:
			if err = ignoreDamage(err); err == nil {
				err = w.PassOver(in.Base, from)
			}
			if err != nil {
				return err
			}
			continue
		case h.LastOffset() < from:
			continue
		}
		from = h.NextOffset()
		if !h.HasProducer() {
			continue
		}
		var marker *record.EndTxnMarker
		if h.Attributes.Control() {
			b := make([]byte, h.Size())
			if _, err := p.File().ReadAt(b, pos); err != nil {
				return fmt.Errorf("read %s at %d: %w", p.File().Name(), pos, err)
			}
			if marker, err = readMarker(b, &h); err != nil {
				if ignoreDamage(err) != nil {
					return err
				}
				continue
			}
		}
		aborted, ok := s.note(&h, marker, Position{Offset: h.BaseOffset, SegmentBase: in.Base, Pos: int32(pos)})
		if a := in.Active(); ok && a != nil {
			a.AddAborted(aborted)
		}
	}
}

const (
	// recallBytes is how much of the log recall reads: room for the last batches of a few
	// producers.
	recallBytes = 5 << 20
	// recallAge is for how long a producer is expected to repeat a batch, ms. Java's try for two
	// minutes by default (delivery.timeout.ms), by the clock that stamps their records.
	recallAge = 10 * 60 * 1000
)

// recall adds the batches that state lacks because a snapshot names only the last one of each
// producer. A producer repeats up to five if their answers were lost, as with a broker that was
// killed. Apache's broker knows only the last one then, and takes the others for out of order.
func (l *Log) recall(state *producers) error {
	segments := *l.segments.Load()
	last := segmentAt(segments, l.snapshotAt-1)
	if last < 0 || !state.mayLack(l.snapshotAt, time.Now().UnixMilli()-recallAge) {
		return nil
	}
	first, room := last, int64(recallBytes)
	for first > 0 && segments[first].Size() < room {
		room -= segments[first].Size()
		first--
	}
	older := newProducers()
	for _, s := range segments[first : last+1] {
		if err := older.glance(s, room, l.snapshotAt); err != nil {
			return err
		}
		room = recallBytes
	}
	for id, p := range state.byID {
		o := older.byID[id]
		if o == nil || o.epoch != p.epoch || p.count == 0 || o.batches[o.count-1].lastOffset != p.batches[0].lastOffset {
			continue
		}
		for _, b := range p.batches[1:p.count] {
			o.add(b)
		}
		p.batches, p.count = o.batches, o.count
	}
	return nil
}

// mayLack reports whether the first batch known of some producer is from before the snapshot, and
// from after since, ms, so that it may have sent others shortly before.
func (s *producers) mayLack(snapshot, since int64) bool {
	for _, p := range s.byID {
		if p.count > 0 && p.count < keptBatches && p.batches[0].lastOffset < snapshot && p.batches[0].written > since {
			return true
		}
	}
	return false
}

// glance takes in the data batches below offset end within the last bytes of a segment.
func (s *producers) glance(in *segment.Segment, bytes, end int64) error {
	p, err := in.Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	pos, size := int64(0), in.Size()
	if bytes < size {
		sort.Search(int(end-in.Base), func(i int) bool { // the last call that is not true leaves a batch's position
			_, at, err := p.Find(in.Base+int64(i), size)
			if err == nil && at < size-bytes {
				pos = at
				return false
			}
			return true
		})
	}
	w := p.Walk(pos, size)
	defer w.Close()
	for {
		h, _, err := w.Next()
		if err != nil || h.BaseOffset >= end {
			return ignoreDamage(err)
		}
		if h.HasProducer() && !h.Attributes.Control() {
			s.data(&h, Position{})
		}
	}
}

// ignoreDamage drops io.EOF and what says that bytes in an old segment are rotten: that is for
// readers to meet.
func ignoreDamage(err error) error {
	var ours *CorruptError
	var records *record.CorruptError
	if err == io.EOF || errors.As(err, &ours) || errors.As(err, &records) {
		return nil
	}
	return err
}
