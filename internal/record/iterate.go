package record

import (
	"encoding/binary"
	"sync"
)

// headerScratch keeps the memory of Record.Headers between calls of Iterate.
var headerScratch = sync.Pool{New: func() any { return new([]RecordHeader) }}

// Iterate calls f with each record of the batch at the start of b, which must be there as a whole.
// It stops at the first error of f and returns it. The record is valid until f returns.
//
// Iterate does not check the CRC. Call [CheckCRC] first, unless the bytes were checked since they
// were read. Malformed records give a *CorruptError or an *UnsupportedCodecError. Iterate needs as
// much memory as the largest record takes, more for its headers, and at least a window of 64 KiB.
// In a node, use [Scan] or [IterateWithin] for what clients have written.
func Iterate(b []byte, f func(Record) error) error {
	h, r, err := openBatch(b)
	if err != nil {
		return err
	}
	defer r.close()
	scratch := headerScratch.Get().(*[]RecordHeader)
	defer func() {
		clear(*scratch)
		headerScratch.Put(scratch)
	}()
	for i := range h.Count {
		n, ok, err := r.varint()
		if err != nil {
			return err
		}
		if !ok || n < 0 {
			return corrupt("record %d has no valid length", i)
		}
		body, ok, err := r.bytes(n)
		if err != nil {
			return err
		}
		if !ok {
			return corrupt("record %d of %d bytes is truncated", i, n)
		}
		rec, ok := parseRecord(&h, body, scratch)
		if !ok {
			return corrupt("record %d does not fit its length of %d bytes", i, n)
		}
		if err := f(rec); err != nil {
			return err
		}
	}
	return r.finish(&h)
}

// HeaderMemory is about the bytes that a decoded record header takes beside its key and value. An
// encoded one may take two.
const HeaderMemory = 64

// IterateWithin is [Iterate] in bounded memory, for the records from offset from on. A record is
// too large if its encoded size and [HeaderMemory] for each header exceed limit bytes. f then gets
// only its offset and timestamp. It is for batches from a log, and does not validate them.
func IterateWithin(b []byte, from int64, limit int, f func(r Record, tooLarge bool) error) error {
	h, r, err := openBatch(b)
	if err != nil {
		return err
	}
	defer r.close()
	if s, ok := r.src.(*snappyReader); ok {
		s.lenient = true
	}
	var scratch []RecordHeader
	small := limit / (HeaderMemory + 1) // such a record fits, however many headers it has
	for i := range h.Count {
		if size, start := varintAt(r.buf, r.pos); 0 <= size && size <= int64(min(small, len(r.buf)-start)) && start-r.pos <= maxVarint { // as most do
			r.pos = start + int(size)
			rec, ok := parseRecord(&h, r.buf[start:r.pos], &scratch)
			if !ok {
				return corrupt("record %d does not fit its length of %d bytes", i, size)
			}
			if rec.Offset >= from {
				if err := f(rec, false); err != nil {
					return err
				}
			}
			continue
		}
		size, timestampDelta, offsetDelta, ok, err := r.recordStart()
		rec := Record{Offset: h.BaseOffset + offsetDelta, Timestamp: h.timestamp(timestampDelta)}
		tooLarge := size > int64(limit)
		switch {
		case err != nil || !ok:
		case rec.Offset < from || tooLarge:
			ok, err = r.skip(size)
		default:
			var body []byte
			body, ok, err = r.bytes(size)
			if tooLarge = headerCount(body) > (int64(limit)-size)/HeaderMemory; ok && !tooLarge {
				rec, ok = parseRecord(&h, body, &scratch)
			}
		}
		if err == nil && !ok {
			err = corrupt("record %d does not fit its length of %d bytes", i, size)
		}
		if err == nil && rec.Offset >= from {
			err = f(rec, tooLarge)
		}
		if err != nil {
			return err
		}
	}
	return r.finish(&h)
}

// headerCount returns how many headers a record without its length declares, or 0 if it ends early.
func headerCount(b []byte) int64 {
	p := parser{b: b, ok: true}
	p.take(1)    // attributes
	p.varint()   // timestamp delta
	p.varint()   // offset delta
	p.nullable() // key
	p.nullable() // value
	return p.varint()
}

// parseRecord reads a record without its length. ok is false unless b is exactly one record.
func parseRecord(h *Header, b []byte, scratch *[]RecordHeader) (rec Record, ok bool) {
	timestampDelta, i := varintAt(b, 1) // a record's attributes have no meaning yet
	offsetDelta, i := varintAt(b, i)
	rec.Timestamp, rec.Offset = h.timestamp(timestampDelta), h.BaseOffset+offsetDelta
	rec.Key, i = nullableAt(b, i)
	rec.Value, i = nullableAt(b, i)
	count, i := varintAt(b, i)
	if count == 0 || i > len(b) {
		return rec, i == len(b)
	}
	p := parser{b: b[i:], ok: true}
	if count < 0 || count > int64(len(p.b)) { // a header takes at least two bytes
		return rec, false
	}
	headers := (*scratch)[:0]
	for range count {
		key, value := p.nullable(), p.nullable()
		if !p.ok || key == nil {
			return rec, false
		}
		headers = append(headers, RecordHeader{Key: key, Value: value})
	}
	*scratch, rec.Headers = headers, headers
	return rec, p.ok && len(p.b) == 0
}

// varintAt reads the varint at b[i:], and returns the index after it. That is beyond len(b) if
// there is none, also for such an i.
func varintAt(b []byte, i int) (v int64, next int) {
	var u uint64
	switch {
	case i >= len(b):
		return 0, len(b) + 1
	case b[i] < 0x80:
		u, next = uint64(b[i]), i+1
	case i+1 < len(b) && b[i+1] < 0x80:
		u, next = uint64(b[i]&0x7f)|uint64(b[i+1])<<7, i+2
	default:
		if u, next = binary.Uvarint(b[i:]); next <= 0 {
			return 0, len(b) + 1
		}
		next += i
	}
	return int64(u>>1) ^ -int64(u&1), next
}

// nullableAt is varintAt for a length and as many bytes, which are nil if the length is -1.
func nullableAt(b []byte, i int) (v []byte, next int) {
	n, i := varintAt(b, i)
	if n == -1 {
		return nil, i
	}
	if n < 0 || n > int64(len(b)-i) {
		return nil, len(b) + 1
	}
	next = i + int(n)
	return b[i:next:next], next
}

// A parser reads fields from the start of b. Once a field does not fit, ok stays false.
type parser struct {
	b  []byte
	ok bool
}

func (p *parser) varint() int64 {
	v, n := binary.Varint(p.b)
	if n <= 0 {
		p.ok, p.b = false, nil
		return 0
	}
	p.b = p.b[n:]
	return v
}

// nullable reads a length and as many bytes; nil if the length is -1.
func (p *parser) nullable() []byte { return p.take(p.varint()) }

// take reads n bytes; nil if n is -1.
func (p *parser) take(n int64) []byte {
	if n == -1 {
		return nil
	}
	if n < 0 || n > int64(len(p.b)) {
		p.ok, p.b = false, nil
		return nil
	}
	v := p.b[:n:n]
	p.b = p.b[n:]
	return v
}
