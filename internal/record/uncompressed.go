package record

import (
	"bytes"
	"encoding/binary"
)

// Uncompressed returns a part of the batch at the start of b as an uncompressed batch, in the
// memory of buf. The part has the records from offset from on, as far as they fit into limit bytes.
// next is the offset of the first record that did not fit, or else the one after the batch.
//
// [Iterate] holds a decompressor while it calls its function, and Produce requests wait for those.
// A reader that does I/O for its records therefore iterates over the result of Uncompressed. That
// has no valid CRC. The errors are those of Iterate.
func Uncompressed(buf, b []byte, from int64, limit int) (part []byte, next int64, err error) {
	h, r, err := openBatch(b)
	if err != nil {
		return nil, 0, err
	}
	defer r.close()
	out, count := bytes.NewBuffer(append(buf[:0], b[:HeaderSize]...)), uint32(0)
	for i := range h.Count {
		size, _, delta, ok, err := r.recordStart()
		switch offset := h.BaseOffset + delta; {
		case err != nil || !ok:
		case offset < from:
			ok, err = r.skip(size)
		case int64(out.Len())+size > int64(limit):
			return sealUncompressed(out.Bytes(), &h, count), offset, nil
		default:
			out.Write(binary.AppendVarint(out.AvailableBuffer(), size))
			ok, err = r.copyN(out, size)
			count++
		}
		if err != nil {
			return nil, 0, err
		}
		if !ok {
			return nil, 0, corrupt("record %d does not fit its length of %d bytes", i, size)
		}
	}
	return sealUncompressed(out.Bytes(), &h, count), h.NextOffset(), r.finish(&h)
}

// recordStart reads a record's length, and peeks at its deltas.
func (r *reader) recordStart() (size, timestampDelta, offsetDelta int64, ok bool, err error) {
	if size, ok, err = r.varint(); err != nil || !ok || size < 0 {
		return size, 0, 0, false, err
	}
	err = r.fill(1 + 2*binary.MaxVarintLen64)
	p := parser{b: r.buf[r.pos:], ok: true}
	p.take(1) // attributes
	timestampDelta = p.varint()
	offsetDelta = p.varint()
	return size, timestampDelta, offsetDelta, p.ok, err
}

func sealUncompressed(batch []byte, h *Header, count uint32) []byte {
	binary.BigEndian.PutUint32(batch[posLength:], uint32(len(batch)-Overhead))
	binary.BigEndian.PutUint16(batch[posAttributes:], uint16(h.Attributes)&^uint16(h.Attributes.Codec()))
	binary.BigEndian.PutUint32(batch[posCount:], count)
	return batch
}
