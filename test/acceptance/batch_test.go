//go:build slow

package acceptance

import (
	"encoding/binary"
	"hash/crc32"
	"time"
)

// A rec is a record of a batch. A nil key or value is null.
type rec struct {
	offsetDelta    int64
	timestampDelta int64
	key, value     []byte
}

// append encodes the record with its length.
func (r rec) append(b []byte) []byte {
	body := []byte{0} // attributes
	body = binary.AppendVarint(body, r.timestampDelta)
	body = binary.AppendVarint(body, r.offsetDelta)
	body = appendNullable(body, r.key)
	body = appendNullable(body, r.value)
	body = binary.AppendVarint(body, 0) // headers
	b = binary.AppendVarint(b, int64(len(body)))
	return append(b, body...)
}

func appendNullable(b, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(b, -1)
	}
	b = binary.AppendVarint(b, int64(len(field)))
	return append(b, field...)
}

// A batch is a record batch of magic 2. Each field is something that a producer can get wrong.
// newBatch returns a valid one.
type batch struct {
	baseOffset    int64
	length        func(right int32) int32
	leaderEpoch   int32
	magic         int8
	crc           func(right uint32) uint32
	attributes    int16
	lastDelta     int32
	baseTimestamp int64
	maxTimestamp  int64
	producerID    int64
	producerEpoch int16
	baseSequence  int32
	count         int32
	records       []byte // after the header; compressed if attributes say so
	behind        []byte // after the batch
}

// batchTime is the timestamp of newBatch's records. It is too new for retention
// and not in the future.
var batchTime = time.Now().Add(-time.Minute).UnixMilli()

// newBatch returns a valid batch with one record for each value.
func newBatch(values ...string) *batch {
	var records []byte
	for i, v := range values {
		records = rec{offsetDelta: int64(i), value: []byte(v)}.append(records)
	}
	n := int32(len(values))
	return &batch{magic: 2, lastDelta: n - 1, count: n, baseTimestamp: batchTime, maxTimestamp: batchTime,
		producerID: -1, producerEpoch: -1, baseSequence: -1, records: records}
}

// with changes the batch and returns it.
func (b *batch) with(turn func(*batch)) *batch {
	turn(b)
	return b
}

const batchHeader = 61 // bytes before the records

// bytes returns the encoded batch.
func (b *batch) bytes() []byte {
	be := binary.BigEndian
	out := be.AppendUint64(nil, uint64(b.baseOffset))
	length := int32(batchHeader - 12 + len(b.records))
	if b.length != nil {
		length = b.length(length)
	}
	out = be.AppendUint32(out, uint32(length))
	out = be.AppendUint32(out, uint32(b.leaderEpoch))
	out = append(out, byte(b.magic), 0, 0, 0, 0)
	out = be.AppendUint16(out, uint16(b.attributes))
	out = be.AppendUint32(out, uint32(b.lastDelta))
	out = be.AppendUint64(out, uint64(b.baseTimestamp))
	out = be.AppendUint64(out, uint64(b.maxTimestamp))
	out = be.AppendUint64(out, uint64(b.producerID))
	out = be.AppendUint16(out, uint16(b.producerEpoch))
	out = be.AppendUint32(out, uint32(b.baseSequence))
	out = be.AppendUint32(out, uint32(b.count))
	out = append(out, b.records...)
	crc := crc32.Checksum(out[21:], crc32.MakeTable(crc32.Castagnoli))
	if b.crc != nil {
		crc = b.crc(crc)
	}
	be.PutUint32(out[17:], crc)
	return append(out, b.behind...)
}

// storedBatch returns a valid batch as a Fetch returns it from that offset.
func storedBatch(sent []byte, offset int64, leaderEpoch int32) []byte {
	b := append([]byte(nil), sent...)
	binary.BigEndian.PutUint64(b, uint64(offset))
	binary.BigEndian.PutUint32(b[12:], uint32(leaderEpoch))
	return b
}
