package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kbin"
)

// Clients before Kafka 0.11 send a message set: messages of magic 0 or 1, one after the other. The
// layout, big endian, is that of Kafka's LegacyRecord:
//
//	 0 offset  int64     16 magic       int8      then key and value, each an int32 length
//	 8 length  int32     17 attributes  int8      (-1 for null) and as many bytes
//	12 crc     uint32    18 timestamp   int64, only in magic 1
//
// length counts what follows it; crc is the CRC-32 (IEEE) of everything from magic to the end. A
// compressed set is one message, the wrapper, whose value decompresses to the real set.
const (
	posMessageCRC       = 12
	posMessageCodec     = 17
	posMessageTimestamp = 18
	// minMessageLength is the length field of a message of magic 0 without key and value.
	minMessageLength = 14
)

// IsMessageSet reports whether records begin with a message of magic 0 or 1.
func IsMessageSet(records []byte) bool {
	return len(records) > posMagic && records[posMagic] < byte(Magic)
}

// Convert returns the messages of a set as one batch, in the memory of buf if it fits. The batch
// has the topic's codec, or else the set's, and still has to pass [Produce.Validate]. The offsets
// and the timestamp types of the set are ignored.
//
// Messages of magic 0 get the time Now. Apache Kafka gives them none, which hides them from a
// search by time, and would date them to 1970 in a table.
//
// Like Validate it reads a compressed set as a stream, and has the same limits and errors. It is
// stricter than Apache Kafka 3.9 in one case: Kafka drops a truncated last message, and
// acknowledges the set.
func (p *Produce) Convert(buf, set []byte) ([]byte, error) {
	messages, codec, err := p.unwrap(set)
	if err != nil {
		return nil, err
	}
	c := conversion{p: p, magic: set[posMagic], codec: codec}
	var held permit
	if codec != None {
		held.acquire()
		defer held.release()
	}
	batch, err := c.run(buf, messages, &held)
	if errors.Is(err, errLargeBatch) {
		held.awaitLarge()
		batch, err = c.run(buf, messages, &held)
	}
	return batch, err
}

// unwrap returns the value of a set's wrapper with its codec, or else the set.
func (p *Produce) unwrap(set []byte) (messages []byte, codec Codec, err error) {
	if len(set) < Overhead+minMessageLength {
		return nil, None, corrupt("%d bytes are less than a message", len(set))
	}
	if codec = Attributes(set[posMessageCodec]).Codec(); codec == None {
		return set, None, nil
	}
	wrapper := kbin.Reader{Src: set[posLength:]}
	wrapper.Src = wrapper.Span(int(wrapper.Int32()))
	size := Overhead + len(wrapper.Src)
	crc := wrapper.Uint32()
	covered := wrapper.Src
	wrapper.Span(keyPosition(set[posMagic]) - posMagic)
	wrapper.NullableBytes() // the key
	messages = wrapper.NullableBytes()
	switch {
	case !wrapper.Ok() || len(wrapper.Src) > 0:
		return nil, None, corrupt("the compressed message does not fit its length")
	case size > int(p.MaxMessageBytes):
		return nil, None, &TooLargeError{Size: int64(size), Max: int64(p.MaxMessageBytes)}
	case crc != crc32.ChecksumIEEE(covered):
		return nil, None, corrupt("the compressed message has a CRC mismatch")
	case size < len(set):
		return nil, None, invalid("a compressed message must be the only one of its set")
	case codec > LZ4:
		return nil, None, invalid("messages of magic %d cannot have the codec %s", set[posMagic], codec)
	case messages == nil:
		return nil, None, invalid("the compressed message has no value")
	case codec == LZ4 && set[posMagic] == 0:
		messages = withLZ4HeaderChecksum(messages)
	}
	return messages, codec, nil
}

// keyPosition returns where the length of a message's key is.
func keyPosition(magic byte) int { return posMessageTimestamp + 8*int(magic) }

// withLZ4HeaderChecksum returns a copy of an LZ4 frame whose header has the right checksum. Clients
// compute a wrong one for magic 0, as Kafka once did (KAFKA-3160); the wrapper's CRC covers the
// header anyway. The library does not export its hash, so it has to judge each value of the byte.
func withLZ4HeaderChecksum(frame []byte) []byte {
	const posFlags, hasContentSize = 4, 1 << 3
	pos := posFlags + 2
	if len(frame) > posFlags && frame[posFlags]&hasContentSize != 0 {
		pos += 8
	}
	if len(frame) <= pos {
		return frame
	}
	frame = bytes.Clone(frame)
	for range 256 {
		if ok, _ := lz4.ValidFrameHeader(frame[:pos+1]); ok {
			break
		}
		frame[pos]++
	}
	return frame
}

// A conversion writes the messages of one set as records.
type conversion struct {
	p     *Produce
	magic byte  // of all messages
	codec Codec // of the set

	r *reader
	// crc is that of the current message up to r.buf[summed]. It is brought up to date only when
	// the window moves on, because the hash is much faster on a whole message than on its fields.
	crc    uint32
	summed int

	h   Header
	out []byte    // the batch; with a compressor, the records that it has not got yet
	w   io.Writer // the compressor; nil if the batch has no codec
}

// run converts messages, which are compressed with c.codec.
func (c conversion) run(buf, messages []byte, held *permit) (batch []byte, err error) {
	if c.r, err = c.p.open(messages, c.codec, held.large); err != nil {
		return nil, err
	}
	defer held.close(c.r)
	target := c.p.Compression
	if target.Codec == Producer {
		target = Compression{Codec: c.codec}
	}
	c.h = Header{Attributes: Attributes(target.Codec), LeaderEpoch: -1, ProducerID: NoProducerID, ProducerEpoch: NoProducerEpoch, BaseSequence: NoSequence}
	batch = append(buf[:0], make([]byte, HeaderSize)...)
	if target.Codec == None {
		c.out = batch
		err = c.all()
		batch = c.out
	} else {
		batch, err = compress(batch, target, func(w io.Writer) error {
			c.w, c.out = w, make([]byte, 0, min(2*len(messages), 2*windowSize))
			return c.all()
		})
	}
	if err != nil {
		return nil, err
	}
	if err := c.p.checkSize(len(batch)); err != nil {
		return nil, err
	}
	c.h.LastOffsetDelta = c.h.Count - 1
	c.h.finish(batch)
	return batch, nil
}

// all converts the messages up to the end of the set.
func (c *conversion) all() error {
	for {
		switch end, err := c.r.end(); {
		case err != nil:
			return err
		case end && c.h.Count == 0:
			return invalid("the compressed message holds no message")
		case end:
			return c.flush()
		case c.h.Count == math.MaxInt32:
			return invalid("the set has more than %d messages", c.h.Count)
		}
		if err := c.message(); err != nil {
			return err
		}
		c.h.Count++
	}
}

// message converts the next message.
func (c *conversion) message() error {
	c.summed = c.r.pos
	if err := c.need(Overhead + minMessageLength); err != nil {
		return err
	}
	if head := c.r.buf[c.r.pos:]; head[posMagic] != c.magic || Attributes(head[posMessageCodec]).Codec() != None {
		return invalid("message %d has another magic than the first, or is compressed on its own", c.h.Count)
	}
	posKey := keyPosition(c.magic)
	if err := c.need(posKey + 4); err != nil {
		return err
	}
	head := c.r.buf[c.r.pos:]
	size, crc := Overhead+int32At(head[posLength:]), binary.BigEndian.Uint32(head[posMessageCRC:])
	timestamp, keyLength := c.p.Now, int32At(head[posKey:])
	if c.magic > 0 {
		timestamp = int64(binary.BigEndian.Uint64(head[posMessageTimestamp:]))
	}
	// A record begins with its size, so the value's has to be known before the key is copied.
	keyBytes := max(keyLength, 0)
	valueBytes := size - int64(posKey) - 4 - keyBytes - 4
	if keyLength < -1 || valueBytes < 0 {
		return c.misfit()
	}
	if c.codec == None && size > int64(c.p.MaxMessageBytes) {
		return &TooLargeError{Size: size, Max: int64(c.p.MaxMessageBytes)}
	}
	c.crc, c.summed = 0, c.r.pos+posMagic
	c.r.pos += posKey + 4

	c.beginRecord(timestamp, keyBytes, valueBytes)
	if err := c.copyField(keyLength); err != nil {
		return err
	}
	if err := c.need(4); err != nil {
		return err
	}
	valueLength := int32At(c.r.buf[c.r.pos:])
	if valueLength < -1 || max(valueLength, 0) != valueBytes {
		return c.misfit()
	}
	c.r.pos += 4
	if err := c.copyField(valueLength); err != nil {
		return err
	}
	c.out = append(c.out, 0) // no headers
	if c.sum(); c.crc != crc {
		return corrupt("message %d has a CRC mismatch: stored %08x, computed %08x", c.h.Count, crc, c.crc)
	}
	return nil
}

func int32At(b []byte) int64 { return int64(int32(binary.BigEndian.Uint32(b))) }

func (c *conversion) misfit() error { return corrupt("message %d does not fit its length", c.h.Count) }

// beginRecord writes what precedes a record's key. The lengths -1 and 0 both take one byte.
func (c *conversion) beginRecord(timestamp, keyBytes, valueBytes int64) {
	if c.h.Count == 0 {
		c.h.BaseTimestamp, c.h.MaxTimestamp = timestamp, timestamp
	}
	c.h.MaxTimestamp = max(c.h.MaxTimestamp, timestamp)
	timestampDelta, offsetDelta := timestamp-c.h.BaseTimestamp, int64(c.h.Count)
	varints := kbin.VarlongLen(timestampDelta) + kbin.VarlongLen(offsetDelta) + kbin.VarlongLen(keyBytes) + kbin.VarlongLen(valueBytes)
	out := binary.AppendVarint(c.out, 1+int64(varints)+keyBytes+valueBytes+1)
	out = append(out, 0) // attributes
	out = binary.AppendVarint(out, timestampDelta)
	c.out = binary.AppendVarint(out, offsetDelta)
}

// copyField writes a length, -1 for null, and copies as many bytes.
func (c *conversion) copyField(length int64) error {
	c.out = binary.AppendVarint(c.out, length)
	for {
		b := c.r.buf[c.r.pos:]
		b = b[:min(int64(len(b)), max(length, 0))]
		c.out, c.r.pos = append(c.out, b...), c.r.pos+len(b)
		if len(c.out) >= windowSize {
			if err := c.flush(); err != nil {
				return err
			}
		}
		if length -= int64(len(b)); length <= 0 {
			return nil
		}
		if err := c.need(1); err != nil {
			return err
		}
	}
}

// flush passes the records on to the compressor. Without one, it only keeps them within the limit.
func (c *conversion) flush() error {
	if c.w == nil {
		return c.p.checkSize(len(c.out))
	}
	_, err := c.w.Write(c.out)
	c.out = c.out[:0]
	return err
}

// need makes the next n bytes of the current message available.
func (c *conversion) need(n int) error {
	if len(c.r.buf)-c.r.pos >= n {
		return nil
	}
	return c.refill(n)
}

func (c *conversion) refill(n int) error {
	c.sum()
	err := c.r.fill(n)
	c.summed = c.r.pos
	if err == nil && len(c.r.buf)-c.r.pos < n {
		return corrupt("message %d is truncated", c.h.Count)
	}
	return err
}

// sum adds what has been read to the CRC.
func (c *conversion) sum() {
	c.crc = crc32.Update(c.crc, crc32.IEEETable, c.r.buf[c.summed:c.r.pos])
}
