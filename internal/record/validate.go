package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// maxRecordErrors is how many bad records an error lists.
const maxRecordErrors = 1000

// Produce holds what a partition requires of the batches it accepts. It is read-only, so many
// goroutines may use it.
type Produce struct {
	MaxMessageBytes int32         // max.message.bytes: size of a batch, header included
	TimestampType   TimestampType // message.timestamp.type
	Now             int64         // ms since 1970
	BeforeMaxMs     int64         // message.timestamp.before.max.ms, 0 to MaxInt64
	AfterMaxMs      int64         // message.timestamp.after.max.ms, 0 to MaxInt64
	Compression     Compression   // compression.type; the codec Producer keeps the batch's own
	// MaxDecompressedBytes is how many bytes a compressed batch may decompress to
	// (ottla.produce.max.decompressed.bytes).
	MaxDecompressedBytes int64
	Compacted            bool // cleanup.policy includes compact: every record needs a key
	NoZstd               bool // the request's version is below 7, whose clients do not know zstd
	// Done is closed when nobody waits for the answer any more. Validate then returns
	// context.Canceled, as a small batch may decompress to much. It may be nil.
	Done <-chan struct{}
	// Inspector is shown each record, unless it is nil. Validate then holds one record at a time in
	// memory, and refuses one above both MaxMessageBytes and 8 MiB.
	Inspector Inspector
}

// Validated is a batch that the partition accepts.
type Validated struct {
	Header Header // of Batch
	// Batch is the sender's bytes, with the timestamp stamped in place if the topic demands it. If
	// the topic demands another codec it is a new batch.
	Batch []byte
}

// Validate checks what a producer sent to one partition, which must be exactly one valid batch. It
// cuts off trailing bytes that cannot be a second batch. It reads compressed batches as a stream,
// so its memory does not depend on their decompressed size.
//
// The checks are Apache Kafka's (ProduceRequest.validateRecords,
// UnifiedLog.analyzeAndValidateRecords, LogValidator). Validate is stricter where Apache accepts
// offset deltas that are out of order, or answers UNKNOWN_SERVER_ERROR.
//
// Errors are of type *CorruptError, *InvalidRecordError, *InvalidTimestampError, *TooLargeError or
// *UnsupportedCodecError, or are the inspector's. After an error the records are unchanged.
func (p *Produce) Validate(records []byte) (Validated, error) {
	batch, err := oneBatch(records)
	if err != nil {
		return Validated{}, err
	}
	h, err := ParseHeader(batch)
	if err != nil {
		return Validated{}, err
	}
	if err := p.checkBatch(batch, &h); err != nil {
		return Validated{}, err
	}
	w := walk{p: p, h: &h}
	var held permit
	if h.Attributes.Codec() != None {
		held.acquire()
		defer held.release()
	}
	if err = w.run(batch, &held); errors.Is(err, errLargeBatch) {
		held.awaitLarge()
		w = walk{p: p, h: &h}
		err = w.run(batch, &held)
	}
	if err != nil {
		return Validated{}, err
	}
	v := Validated{Batch: batch}
	if p.Compression.Codec != Producer && p.Compression.Codec != h.Attributes.Codec() {
		if v.Batch, err = p.recompress(batch, h); err != nil {
			return Validated{}, err
		}
	}
	timestamp := w.maxTimestamp
	if p.TimestampType == LogAppendTime {
		timestamp = p.Now
	}
	SetMaxTimestamp(v.Batch, p.TimestampType, timestamp)
	v.Header, err = ParseHeader(v.Batch)
	return v, err
}

// oneBatch returns the only batch in records.
func oneBatch(records []byte) ([]byte, error) {
	if len(records) == 0 {
		return nil, invalid("there is no record batch in the request")
	}
	size, err := batchSize(records)
	if err != nil {
		return nil, err
	}
	if size > int64(len(records)) {
		return nil, corrupt("batch of %d bytes is truncated after %d", size, len(records))
	}
	rest := records[size:]
	if len(rest) <= posMagic {
		return records[:size], nil
	}
	next, err := batchSize(rest)
	if err != nil {
		return nil, err
	}
	if next <= int64(len(rest)) {
		return nil, invalid("a request carries exactly one record batch per partition, and this one has more")
	}
	return records[:size], nil
}

// batchSize returns the size of the batch at the start of b as its header has it. The
// batch must be of magic 2.
func batchSize(b []byte) (int64, error) {
	if len(b) <= posMagic {
		return 0, corrupt("%d bytes are less than a record batch", len(b))
	}
	length := int32(binary.BigEndian.Uint32(b[posLength:]))
	if length < minMessageLength {
		return 0, corrupt("batch length %d is less than %d", length, minMessageLength)
	}
	magic := int8(b[posMagic])
	if magic == 0 || magic == 1 {
		return 0, invalid("magic %d is the format of Produce versions 0 to 2; later ones need a batch of magic 2", magic)
	}
	if magic != Magic {
		return 0, corrupt("batch magic is %d, not %d", magic, Magic)
	}
	return Overhead + int64(length), nil
}

// checkBatch checks the header and the CRC, in Apache Kafka's order.
func (p *Produce) checkBatch(batch []byte, h *Header) error {
	codec := h.Attributes.Codec()
	if codec == Zstd && p.NoZstd {
		return &UnsupportedCodecError{Codec: codec}
	}
	if h.BaseOffset != 0 {
		return invalid("base offset is %d; producers send 0", h.BaseOffset)
	}
	if err := p.checkSize(len(batch)); err != nil {
		return err
	}
	if err := checkCRC(batch, h.CRC); err != nil {
		return err
	}
	if !codec.known() {
		return &UnsupportedCodecError{Codec: codec}
	}
	if h.Count <= 0 {
		return invalid("record count is %d", h.Count)
	}
	if int64(h.LastOffsetDelta) != int64(h.Count)-1 {
		return invalid("last offset delta %d does not fit %d records", h.LastOffsetDelta, h.Count)
	}
	if h.Attributes.Control() {
		return invalid("clients must not write control records")
	}
	if h.HasProducer() && h.BaseSequence < 0 {
		return invalid("producer %d sent base sequence %d", h.ProducerID, h.BaseSequence)
	}
	return nil
}

// checkSize returns a *TooLargeError if a batch of that many bytes is too large.
func (p *Produce) checkSize(size int) error {
	if size > int(p.MaxMessageBytes) {
		return &TooLargeError{Size: int64(size), Max: int64(p.MaxMessageBytes)}
	}
	return nil
}

// open returns a reader of what a producer has sent. large says that the caller has a token of
// decompressingLarge.
func (p *Produce) open(records []byte, codec Codec, large bool) (*reader, error) {
	r, err := openReader(records, codec, p.MaxDecompressedBytes)
	if err == nil {
		r.producing, r.large, r.done = true, large, p.Done
	}
	return r, err
}

// A walk checks the records of one batch.
type walk struct {
	p            *Produce
	h            *Header
	maxTimestamp int64
	faults       *faults // nil if there are none, so that a good batch allocates nothing
}

// faults are the errors in the records of one batch.
type faults struct {
	listed       []RecordError
	badTimestamp bool // one of them is about a timestamp
	count        int  // how many there are, listed or not
}

func (w *walk) run(batch []byte, held *permit) error {
	if w.h.Attributes.Codec() == Zstd && !held.large { // one with a large window may have to wait for its decoder
		if window, err := zstdWindow(batch[HeaderSize:]); err == nil && window > smallZstdWindow {
			if held.large = tryLarge(); !held.large {
				return errLargeBatch
			}
		}
	}
	r, err := w.p.open(batch[HeaderSize:], w.h.Attributes.Codec(), held.large)
	if err != nil {
		return err
	}
	defer held.close(r)
	w.maxTimestamp = NoTimestamp
	for i := range w.h.Count {
		if err := w.record(r, i); err != nil {
			return err
		}
	}
	end, err := r.end()
	if err != nil {
		return err
	}
	if !end {
		return invalid("bytes are left after the batch's %d records", w.h.Count)
	}
	return w.verdict()
}

// record checks record i, at which r is positioned.
func (w *walk) record(r *reader, i int32) error {
	size, ok, err := r.varint()
	if err != nil {
		return err
	}
	if !ok || size < 0 || size > math.MaxInt32 {
		return invalid("record %d of %d has no valid length", i, w.h.Count)
	}
	if w.p.Inspector != nil {
		return w.inspect(r, i, size)
	}
	end := r.at() + size
	f, ok, err := readFields(r, end, nil, nil)
	if err != nil {
		return err
	}
	if !ok || r.at() != end {
		return w.misfit(i, size)
	}
	w.check(i, f)
	return nil
}

func (w *walk) misfit(i int32, size int64) error {
	return invalid("record %d of %d does not fit its length of %d bytes", i, w.h.Count, size)
}

// fields holds what the rules for one record need.
type fields struct {
	timestampDelta, offsetDelta int64
	hasKey, hasValue            bool
}

// readFields reads a record without its length, up to end. ok is false if it is malformed. The key
// is written to key, and the headers are read by search, unless these are nil.
func readFields(r *reader, end int64, key io.Writer, search *headerSearch) (f fields, ok bool, err error) {
	if ok, err = r.skip(1); !ok || err != nil { // attributes
		return f, false, err
	}
	if f.timestampDelta, ok, err = r.varlong(); !ok || err != nil {
		return f, false, err
	}
	if f.offsetDelta, ok, err = r.varint(); !ok || err != nil {
		return f, false, err
	}
	if key == nil {
		f.hasKey, ok, err = skipNullable(r, end)
	} else {
		f.hasKey, ok, err = copyNullable(key, r, end)
	}
	if !ok || err != nil {
		return f, false, err
	}
	if f.hasValue, ok, err = skipNullable(r, end); !ok || err != nil {
		return f, false, err
	}
	headers, ok, err := r.varint()
	if !ok || err != nil || headers < 0 {
		return f, false, err
	}
	for range headers {
		if search != nil {
			if ok, err := search.read(r, end); !ok || err != nil {
				return f, false, err
			}
			continue
		}
		present, ok, err := skipNullable(r, end)
		if !ok || err != nil || !present {
			return f, false, err
		}
		if _, ok, err = skipNullable(r, end); !ok || err != nil {
			return f, false, err
		}
	}
	return f, true, nil
}

// skipNullable skips a length (-1 for null) and as many bytes. ok is false if
// they reach beyond end.
func skipNullable(r *reader, end int64) (present, ok bool, err error) {
	n, ok, err := r.varint()
	if !ok || err != nil || n < -1 || n > end-r.at() {
		return false, false, err
	}
	if n <= 0 {
		return n == 0, true, nil
	}
	ok, err = r.skip(n)
	return true, ok, err
}

// copyNullable is skipNullable, but writes the bytes to w.
func copyNullable(w io.Writer, r *reader, end int64) (present, ok bool, err error) {
	n, ok, err := r.varint()
	if !ok || err != nil || n < -1 || n > end-r.at() {
		return false, false, err
	}
	if n == -1 {
		return false, true, nil
	}
	ok, err = r.copyN(w, n)
	return true, ok, err
}

// check applies the rules for one record and notes a violation.
func (w *walk) check(i int32, f fields) {
	if f.offsetDelta != int64(i) {
		w.fault(i, "offset delta is %d; those of a batch go up by one from 0", f.offsetDelta)
		return
	}
	if w.p.Compacted && !f.hasKey {
		w.fault(i, "Compacted topic cannot accept message without key")
		return
	}
	if w.h.Attributes.LogAppendTime() {
		w.fault(i, "producers must not set the timestamp type LogAppendTime")
		w.faults.badTimestamp = true
		return
	}
	timestamp := w.h.BaseTimestamp + f.timestampDelta
	if w.p.TimestampType == CreateTime && timestamp != NoTimestamp && !w.inRange(timestamp) {
		w.fault(i, "timestamp %d is not within [%d, %d]", timestamp, sub(w.p.Now, w.p.BeforeMaxMs), sub(w.p.Now, -w.p.AfterMaxMs))
		w.faults.badTimestamp = true
		return
	}
	if timestamp > w.maxTimestamp || i == 0 {
		w.maxTimestamp = timestamp
	}
}

func (w *walk) inRange(timestamp int64) bool {
	return timestamp >= sub(w.p.Now, w.p.BeforeMaxMs) && timestamp <= sub(w.p.Now, -w.p.AfterMaxMs)
}

// sub returns a-b, limited to the range of int64.
func sub(a, b int64) int64 {
	d := a - b
	if (a < 0) != (b < 0) && (d < 0) != (a < 0) {
		if a < 0 {
			return math.MinInt64
		}
		return math.MaxInt64
	}
	return d
}

func (w *walk) fault(i int32, format string, args ...any) {
	if w.faults == nil {
		w.faults = new(faults)
	}
	w.faults.count++
	if len(w.faults.listed) < maxRecordErrors {
		w.faults.listed = append(w.faults.listed, RecordError{Index: i, Message: fmt.Sprintf(format, args...)})
	}
}

// verdict turns the faults into an error. One bad timestamp makes it an InvalidTimestampError, as
// in Kafka's LogValidator.processRecordErrors.
func (w *walk) verdict() error {
	f := w.faults
	if f == nil {
		return nil
	}
	reason := fmt.Sprintf("%d of %d records are rejected, the first, record %d: %s", f.count, w.h.Count, f.listed[0].Index, f.listed[0].Message)
	if f.badTimestamp {
		return &InvalidTimestampError{Reason: reason, Records: f.listed}
	}
	return &InvalidRecordError{Reason: reason, Records: f.listed}
}

// recompress returns batch, whose records are valid, compressed with the topic's codec.
func (p *Produce) recompress(batch []byte, h Header) ([]byte, error) {
	r, err := p.open(batch[HeaderSize:], h.Attributes.Codec(), true) // if it is large, Validate has the token
	if err != nil {
		return nil, err
	}
	defer r.close()
	out := make([]byte, HeaderSize, len(batch))
	if p.Compression.Codec == None {
		l := limited{b: out, max: int64(p.MaxMessageBytes)}
		err = r.copyTo(&l)
		out = l.b
	} else {
		out, err = compress(out, p.Compression, r.copyTo)
	}
	if err != nil {
		return nil, err
	}
	if err := p.checkSize(len(out)); err != nil {
		return nil, err
	}
	h.Attributes = h.Attributes&^codecMask | Attributes(p.Compression.Codec)
	h.finish(out)
	return out, nil
}

// copyTo writes everything that is left in r to w.
func (r *reader) copyTo(w io.Writer) error {
	for {
		if err := r.fill(1); err != nil {
			return err
		}
		if r.pos == len(r.buf) {
			return nil
		}
		if _, err := w.Write(r.buf[r.pos:]); err != nil {
			return err
		}
		r.pos = len(r.buf)
	}
}

// limited collects up to max bytes that are written to it.
type limited struct {
	b   []byte
	max int64
}

func (l *limited) Write(p []byte) (int, error) {
	if size := int64(len(l.b)) + int64(len(p)); size > l.max {
		return 0, &TooLargeError{Size: size, Max: l.max}
	}
	l.b = append(l.b, p...)
	return len(p), nil
}
