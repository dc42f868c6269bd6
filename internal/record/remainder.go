package record

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// AppendRemainder appends to dst what compaction leaves of a batch, which must be whole and sound:
// the i-th record if kept[i] is set. Their offsets and timestamps stay, and so do the batch's first
// and last offset, its producer's sequence and its leader epoch. Without any record it is a header
// that keeps these. The records pass through as a stream, so their decompressed size does not
// matter.
//
// A horizon, in ms since 1970, is the time from which the batch's tombstones may go. NoTimestamp
// leaves the one that the batch has, if any. Source: Kafka's MemoryRecords.filterTo.
func AppendRemainder(dst, batch []byte, kept []bool, horizon int64) ([]byte, error) {
	h, r, err := openBatch(batch)
	if err != nil {
		return dst, err
	}
	defer r.close()
	if horizon == NoTimestamp && h.Attributes.DeleteHorizon() {
		horizon = h.BaseTimestamp
	}
	start, rest := len(dst), remainder{batch: h, r: r, kept: kept, base: horizon}
	out := append(dst, make([]byte, HeaderSize)...)
	switch {
	case !slices.Contains(kept, true):
		h.Attributes &^= codecMask
	case h.Attributes.Codec() == None:
		b := bytes.NewBuffer(out)
		err = rest.writeTo(b)
		out = b.Bytes()
	default:
		out, err = compress(out, Compression{Codec: h.Attributes.Codec()}, rest.writeTo)
	}
	if err != nil {
		return dst, err
	}
	h.Count, h.BaseTimestamp = rest.count, rest.base
	h.Attributes &^= FlagDeleteHorizon
	switch {
	case rest.count == 0:
		h.BaseTimestamp = NoTimestamp
	case !h.Attributes.LogAppendTime():
		h.MaxTimestamp = rest.max
	}
	if rest.count > 0 && horizon != NoTimestamp {
		h.Attributes |= FlagDeleteHorizon
	}
	h.finish(out[start:])
	return out, nil
}

// A remainder is the records of a batch that are kept.
type remainder struct {
	batch Header // as it was
	r     *reader
	kept  []bool

	count int32
	base  int64 // the new BaseTimestamp; NoTimestamp until the first record gives it
	max   int64 // the largest timestamp
}

// writeTo writes the records that are kept to w.
func (m *remainder) writeTo(w io.Writer) error {
	var head []byte
	for i, kept := range m.kept {
		size, ok, err := m.r.varint()
		if err != nil {
			return err
		}
		ok = ok && size >= 0
		end := m.r.at() + size
		if ok && kept {
			head, ok, err = m.begin(head[:0], end)
			if err == nil && ok {
				_, err = w.Write(head)
			}
			if err == nil && ok {
				ok, err = m.r.copyN(w, end-m.r.at())
			}
		} else if ok {
			ok, err = m.r.skip(size)
		}
		if err != nil {
			return err
		}
		if !ok {
			return corrupt("record %d does not fit its length of %d bytes", i, size)
		}
	}
	return nil
}

// begin reads the fields of a record that depend on its batch, and appends to dst how the record
// begins in the new one. The rest of it, up to end, stays as it is.
func (m *remainder) begin(dst []byte, end int64) (head []byte, ok bool, err error) {
	if ok, err = m.r.skip(1); !ok || err != nil { // attributes
		return dst, false, err
	}
	delta, ok, err := m.r.varlong()
	if !ok || err != nil {
		return dst, false, err
	}
	offset, ok, err := m.r.varint()
	if !ok || err != nil || m.r.at() > end {
		return dst, false, err
	}
	timestamp := m.batch.timestamp(delta)
	if m.count == 0 {
		m.max = timestamp
		if m.base == NoTimestamp {
			m.base = timestamp
		}
	}
	m.count++
	m.max = max(m.max, timestamp)
	delta = timestamp - m.base
	dst = binary.AppendVarint(dst, 1+int64(kbin.VarlongLen(delta)+kbin.VarlongLen(offset))+end-m.r.at())
	dst = append(dst, 0)
	dst = binary.AppendVarint(dst, delta)
	return binary.AppendVarint(dst, offset), true, nil
}
