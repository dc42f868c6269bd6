// Package messageset encodes records as producers before Kafka 0.11 do. It shares no code with the
// conversion that it tests.
package messageset

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/snappy/xerial"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The codecs of message sets, by their numbers in the attributes.
const (
	None int8 = iota
	Gzip
	Snappy
	LZ4
)

// A Message is a record without headers. Magic 0 has no timestamp.
type Message struct {
	Timestamp  int64
	Key, Value []byte
}

// Encode returns a message set of magic 0 or 1.
func Encode(magic, codec int8, messages ...Message) (set []byte) {
	for i, m := range messages {
		set = m.AppendTo(set, int64(i), magic, None)
	}
	return Wrap(magic, codec, set)
}

// Wrap returns a set in a compressed message, unless the codec is None.
func Wrap(magic, codec int8, set []byte) []byte {
	var value []byte
	switch codec {
	case None:
		return set
	case Gzip:
		value = written(set, gzip.NewWriter)
	case Snappy:
		value = xerial.Encode(nil, set)
	case LZ4:
		value = written(set, newLZ4Writer)
		if magic == 0 {
			value[6]++ // the header's checksum is wrong in this format (KAFKA-3160)
		}
	}
	return Message{Timestamp: -1, Value: value}.AppendTo(nil, 0, magic, codec)
}

func newLZ4Writer(to io.Writer) *lz4.Writer {
	w := lz4.NewWriter(to)
	_ = w.Apply(lz4.BlockSizeOption(lz4.Block64Kb)) // the option is valid
	return w
}

func written[W io.WriteCloser](b []byte, open func(io.Writer) W) []byte {
	var out bytes.Buffer
	w := open(&out)
	_, _ = w.Write(b) // memory does not fail
	_ = w.Close()
	return out.Bytes()
}

// AppendTo appends one message, whose value is not compressed whatever the attributes say.
func (m Message) AppendTo(set []byte, offset int64, magic, attributes int8) []byte {
	start := len(set)
	if magic == 0 {
		set = (&kmsg.MessageV0{Offset: offset, Attributes: attributes, Key: m.Key, Value: m.Value}).AppendTo(set)
	} else {
		set = (&kmsg.MessageV1{Offset: offset, Magic: magic, Attributes: attributes, Timestamp: m.Timestamp, Key: m.Key, Value: m.Value}).AppendTo(set)
	}
	message := set[start:]
	binary.BigEndian.PutUint32(message[8:], uint32(len(message)-12))
	binary.BigEndian.PutUint32(message[12:], crc32.ChecksumIEEE(message[16:]))
	return set
}
