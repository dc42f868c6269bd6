package record

import (
	"io"
	"math"
)

// A Summary says what a record is, without its contents.
type Summary struct {
	Offset    int64
	Timestamp int64 // ms since 1970
	HasKey    bool
	Tombstone bool // it has no value
}

// Scan calls f with a summary of each record of the batch at the start of b, which must be there as
// a whole. Before each call it writes the record's key to key, unless that is nil. It stops at the
// first error of f and returns it.
//
// Scan fails as [Iterate] does, but it reads the records as a stream: a record that a few bytes
// decompress to takes no memory, however large it is.
func Scan(b []byte, key io.Writer, f func(Summary) error) error { return scan(b, key, nil, f) }

// scan is Scan that also shows the headers of each record to search, unless that is nil.
func scan(b []byte, key io.Writer, search *headerSearch, f func(Summary) error) error {
	h, r, err := openBatch(b)
	if err != nil {
		return err
	}
	defer r.close()
	for i := range h.Count {
		size, ok, err := r.varint()
		if err != nil {
			return err
		}
		if !ok || size < 0 || size > math.MaxInt32 {
			return corrupt("record %d has no valid length", i)
		}
		end := r.at() + size
		fields, ok, err := readFields(r, end, key, search)
		if err != nil {
			return err
		}
		if !ok || r.at() != end {
			return corrupt("record %d does not fit its length of %d bytes", i, size)
		}
		s := Summary{
			Offset: h.BaseOffset + fields.offsetDelta, Timestamp: h.timestamp(fields.timestampDelta),
			HasKey: fields.hasKey, Tombstone: !fields.hasValue,
		}
		if err := f(s); err != nil {
			return err
		}
	}
	return r.finish(&h)
}

// openBatch returns the header of the batch at the start of b, which must be there as a whole, and
// a reader of its records. The caller ends that with close.
func openBatch(b []byte) (Header, *reader, error) {
	h, err := ParseHeader(b)
	if err != nil {
		return h, nil, err
	}
	if len(b) < h.Size() {
		return h, nil, corrupt("batch of %d bytes is truncated after %d", h.Size(), len(b))
	}
	if !h.Attributes.Codec().known() {
		return h, nil, &UnsupportedCodecError{Codec: h.Attributes.Codec()}
	}
	r, err := openReader(b[HeaderSize:h.Size()], h.Attributes.Codec(), math.MaxInt64)
	return h, r, err
}

// finish returns an error if anything is left behind the batch's records.
func (r *reader) finish(h *Header) error {
	end, err := r.end()
	if err == nil && !end {
		err = corrupt("bytes are left after the batch's %d records", h.Count)
	}
	return err
}

// timestamp returns that of a record with this delta.
func (h *Header) timestamp(delta int64) int64 {
	if h.Attributes.LogAppendTime() {
		return h.MaxTimestamp
	}
	return h.BaseTimestamp + delta
}
