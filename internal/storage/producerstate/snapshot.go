package producerstate

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A producer snapshot, big endian (Kafka's ProducerSnapshot, version 1): int16 version, uint32
// CRC-32C of what follows it, int32 count, then per entry int64 id, int16 epoch, int32 last
// sequence, int64 last offset, int32 offset delta, int64 timestamp, int32 coordinator epoch, int64
// first offset of the open transaction.
//
// Apache Kafka writes one entry for each producer, with its last batch. ottla writes one for each
// batch that the producer may retry, the oldest first. Apache Kafka loads the entries into a map by
// producer id (ProducerStateManager.loadProducerEntry). It keeps the last one, which is the one
// that it would have written.
//
// Each range of tracked ids has an entry too. Its producer id is firstRangeID less the range's
// first id, and its last offset is the range's end. Its timestamp is 0, so Apache Kafka drops it
// as expired. A snapshot without such an entry tracks no ids.
const (
	snapshotVersion    = 1
	snapshotHeaderSize = 10
	snapshotEntrySize  = 46
	firstRangeID       = record.NoProducerID - 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode returns the state as a producer snapshot.
func (s *State) Encode() []byte {
	entries := len(s.tracked)
	for id, p := range s.byID {
		entries += len(s.overtakenOf(id, p)) + max(1, int(p.count))
	}
	b := make([]byte, 0, snapshotHeaderSize+entries*snapshotEntrySize)
	b = binary.BigEndian.AppendUint16(b, snapshotVersion)
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint32(b, uint32(entries))
	for _, r := range s.tracked {
		expired := producer{epoch: record.NoProducerEpoch, coordinatorEpoch: -1}
		b = expired.appendEntry(b, firstRangeID-r.from, sentBatch{lastOffset: r.to, lastSequence: record.NoSequence}, -1)
	}
	for id, p := range s.byID {
		last := sentBatch{lastOffset: -1, lastSequence: record.NoSequence}
		for _, overtaken := range s.overtakenOf(id, p) {
			b = p.appendEntry(b, id, overtaken, -1)
		}
		if p.count > 0 {
			for _, earlier := range p.batches[:p.count-1] {
				b = p.appendEntry(b, id, earlier, -1) // a reader must meet the open transaction only once
			}
			last = p.batches[p.count-1]
		}
		b = p.appendEntry(b, id, last, p.txnFirst)
	}
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], castagnoli))
	return b
}

// appendEntry appends the snapshot entry of one of the producer's batches to b.
func (p *producer) appendEntry(b []byte, id int64, batch sentBatch, txnFirst int64) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(id))
	b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(batch.lastSequence))
	b = binary.BigEndian.AppendUint64(b, uint64(batch.lastOffset))
	b = binary.BigEndian.AppendUint32(b, uint32(batch.offsetDelta))
	b = binary.BigEndian.AppendUint64(b, uint64(p.savedTime()))
	b = binary.BigEndian.AppendUint32(b, uint32(p.coordinatorEpoch))
	return binary.BigEndian.AppendUint64(b, uint64(txnFirst))
}

// Decode reads a snapshot. Entries that expired at now (ms) are left out; an open
// transaction keeps its producer.
func Decode(b []byte, now, expiration int64) (*State, error) {
	if len(b) < snapshotHeaderSize {
		return nil, fmt.Errorf("producer snapshot of %d bytes is truncated", len(b))
	}
	if v := binary.BigEndian.Uint16(b); v != snapshotVersion {
		return nil, fmt.Errorf("producer snapshot has version %d, not %d", v, snapshotVersion)
	}
	if want, got := binary.BigEndian.Uint32(b[2:]), crc32.Checksum(b[6:], castagnoli); want != got {
		return nil, fmt.Errorf("producer snapshot CRC mismatch: stored %08x, computed %08x", want, got)
	}
	n := int(int32(binary.BigEndian.Uint32(b[6:])))
	if b = b[snapshotHeaderSize:]; n < 0 || len(b) != n*snapshotEntrySize {
		return nil, fmt.Errorf("producer snapshot says %d entries in %d bytes", n, len(b))
	}
	s := New()
	for ; len(b) > 0; b = b[snapshotEntrySize:] {
		id, p := decodeProducer(b)
		if id <= firstRangeID {
			s.tracked = append(s.tracked, idRange{firstRangeID - id, p.batches[0].lastOffset})
			continue
		}
		batches := p.batches[:p.count]
		if earlier := s.byID[id]; earlier != nil && earlier.epoch == p.epoch && p.count > 0 {
			batches = append(s.retriable(id, earlier), batches...)
		}
		s.setRetriable(id, p, batches)
		s.byID[id] = p
	}
	slices.SortFunc(s.tracked, func(a, b idRange) int { return cmp.Compare(a.from, b.from) })
	s.Expire(now, expiration)
	for id, p := range s.byID {
		if p.txnFirst >= 0 {
			s.txns = append(s.txns, txn{producerID: id, first: segment.Position{Offset: p.txnFirst, Pos: -1}, last: -1})
		}
	}
	slices.SortFunc(s.txns, func(a, b txn) int { return cmp.Compare(a.first.Offset, b.first.Offset) })
	return s, nil
}

// OldestOpenTxn returns the first offset of the oldest transaction that is open in a producer
// snapshot, math.MaxInt64 if none is.
func OldestOpenTxn(snapshot []byte) (offset int64, err error) {
	s, err := Decode(snapshot, 0, math.MaxInt64)
	if err != nil || len(s.txns) == 0 {
		return math.MaxInt64, err
	}
	return s.txns[0].first.Offset, nil
}

// OpenTxns returns the producers that have an open transaction in a producer snapshot.
func OpenTxns(snapshot []byte) ([]Producer, error) {
	s, err := Decode(snapshot, 0, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(s.List(), func(p Producer) bool { return p.CurrentTxnStartOffset < 0 }), nil
}

// Import returns what this cluster may know of another one's producer snapshot. It gives
// out the same producer ids, so their epochs and sequences must not count. Only the open
// transactions stay, to be aborted. The error says that the snapshot is corrupt.
func Import(snapshot []byte) ([]byte, error) {
	open, err := OpenTxns(snapshot)
	if err != nil {
		return nil, err
	}
	imported := New()
	for _, s := range open {
		p := imported.entry(s.ProducerID)
		p.epoch, p.txnFirst, p.lastTimestamp, p.lastWritten = 0, s.CurrentTxnStartOffset, s.LastTimestamp, s.LastTimestamp
	}
	return imported.Encode(), nil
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
	}
	if last.lastOffset >= 0 {
		p.add(last)
	}
	return int64(binary.BigEndian.Uint64(b)), p
}
