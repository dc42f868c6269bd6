// Package records has the records that Kafka writes into its own topics and files, as Go structs
// generated from Kafka's schemas. These are the cluster metadata log, KRaft's control records, the
// records of group, transaction and share coordinators, those about remote segments, producer
// snapshots, and the principal in an Envelope. All code that reads or writes such bytes uses this
// package.
//
// Names are Kafka's, with Go's capitals in fields (TopicID, ISR, LastKnownELR). A nil slice or
// pointer means null where a field is nullable, and empty elsewhere. Some fields have a default
// other than Go's zero value. Their structs have a constructor, such as NewPartitionChangeRecord,
// which must be used: a zero would be sent as it is. Decoded messages share no memory with the
// bytes they come from.
package records

//go:generate go run ottla/tools/gen/records

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
)

// A Message is a pointer to one of the generated structs.
type Message interface {
	// APIKey returns the number that identifies the message within its group. It is -1 for control
	// records, producer snapshots and principals, whose groups have none.
	APIKey() int16
	// Versions returns the lowest and the highest version of the schema.
	Versions() (lowest, highest int16)

	flexible(v int16) bool
	encode(w *writer, v int16)
	decode(r *reader, v int16)
}

// Append appends a message without any frame, such as the value of a control record or a producer
// snapshot. It leaves out fields that the version lacks. The version must be one of the message's.
func Append(dst []byte, m Message, version int16) []byte {
	if err := checkVersion(m, version); err != nil {
		panic(err.Error())
	}
	w := writers.Get().(*writer)
	w.b, w.flexible = dst, m.flexible(version)
	m.encode(w, version)
	dst, w.b = w.b, nil
	writers.Put(w)
	return dst
}

// writers are pooled, because a writer that is passed to an interface is allocated on the heap.
var writers = sync.Pool{New: func() any { return new(writer) }}

// Decode decodes all of b into m. It skips unknown tagged fields. After an
// error m must not be used.
func Decode(b []byte, m Message, version int16) error {
	if err := checkVersion(m, version); err != nil {
		return err
	}
	r := reader{b: b, flexible: m.flexible(version)}
	m.decode(&r, version)
	if r.err == nil && len(r.b) > 0 {
		r.err = fmt.Errorf("%d bytes follow it", len(r.b))
	}
	if r.err != nil {
		return &MalformedError{Message: m, Version: version, Err: r.err}
	}
	return nil
}

// A MalformedError reports bytes that are not a valid message.
type MalformedError struct {
	Message Message // only its type matters
	Version int16
	Err     error
}

// Error implements error.
func (e *MalformedError) Error() string {
	return fmt.Sprintf("%s version %d is malformed: %v", name(e.Message), e.Version, e.Err)
}

// Unwrap returns the cause.
func (e *MalformedError) Unwrap() error { return e.Err }

// An UnknownError reports a record whose kind or version this release does not know. A
// newer release wrote it.
type UnknownError struct {
	Key     int16
	Version int16   // -1 if the kind is unknown
	Message Message // nil if the kind is unknown
}

// Error implements error.
func (e *UnknownError) Error() string {
	if e.Message == nil {
		return fmt.Sprintf("record of kind %d is unknown: a newer release wrote it, which this node cannot follow", e.Key)
	}
	lowest, highest := e.Message.Versions()
	return fmt.Sprintf("%s version %d is unknown (%d to %d are known): another release wrote it, which this node cannot follow",
		name(e.Message), e.Version, lowest, highest)
}

func name(m Message) string { return fmt.Sprintf("%T", m)[len("*records."):] }

func checkVersion(m Message, version int16) error {
	if lowest, highest := m.Versions(); version < lowest || version > highest {
		return &UnknownError{Key: m.APIKey(), Version: version, Message: m}
	}
	return nil
}

// metadataFrame is the version of the frame around metadata records
// (AbstractApiMessageSerde.DEFAULT_FRAME_VERSION).
const metadataFrame = 1

// AppendMetadata appends a metadata record as it is stored in the metadata log and in snapshots, or
// one of __remote_log_metadata: frame version, API key and version as uvarints, then the message.
// The version of the former must be the one that [MetadataRecordVersion] returns.
func AppendMetadata(dst []byte, m Message, version int16) []byte {
	dst = binary.AppendUvarint(dst, metadataFrame)
	dst = binary.AppendUvarint(dst, uint64(m.APIKey()))
	dst = binary.AppendUvarint(dst, uint64(version))
	return Append(dst, m, version)
}

// DecodeMetadata reads what AppendMetadata writes for the metadata log, and all of b. For an
// unknown kind or version it returns an *UnknownError.
func DecodeMetadata(b []byte) (m Message, version int16, err error) {
	return decodeFramed(b, newMetadata)
}

// DecodeRemote decodes a record of __remote_log_metadata as [DecodeMetadata] does.
func DecodeRemote(b []byte) (m Message, version int16, err error) {
	return decodeFramed(b, newRemote)
}

func decodeFramed(b []byte, newMessage func(int16) Message) (m Message, version int16, err error) {
	var head [3]int16
	for i := range head {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > 1<<15-1 {
			return nil, 0, errors.New("metadata record has no whole frame: it is truncated or not a metadata record")
		}
		head[i], b = int16(v), b[n:]
	}
	frame, key, version := head[0], head[1], head[2]
	if frame != metadataFrame {
		return nil, 0, fmt.Errorf("metadata record has frame version %d, and only %d is known", frame, metadataFrame)
	}
	if m = newMessage(key); m == nil {
		return nil, 0, &UnknownError{Key: key, Version: -1}
	}
	if err := Decode(b, m, version); err != nil {
		return nil, 0, err
	}
	return m, version, nil
}

// AppendKey appends the key of a coordinator's record: its kind as an int16, then the message. All
// keys have version 0.
func AppendKey(dst []byte, key Message) []byte {
	return Append(binary.BigEndian.AppendUint16(dst, uint16(key.APIKey())), key, 0)
}

// AppendValue appends the value of a coordinator's record: its version as an
// int16, then the message.
func AppendValue(dst []byte, value Message, version int16) []byte {
	return Append(binary.BigEndian.AppendUint16(dst, uint16(version)), value, version)
}

// DecodeGroup decodes a record of __consumer_offsets. v is nil for a nil value, which is a
// tombstone. For a key of an unknown kind it returns an *UnknownError; Kafka ignores such records.
func DecodeGroup(key, value []byte) (k, v Message, err error) {
	return decodeRecord(key, value, newGroupKey, newGroupValue)
}

// DecodeTransaction decodes a record of __transaction_state as [DecodeGroup] does.
func DecodeTransaction(key, value []byte) (k, v Message, err error) {
	return decodeRecord(key, value, newTransactionKey, newTransactionValue)
}

// DecodeShare decodes a record of __share_group_state as [DecodeGroup] does.
func DecodeShare(key, value []byte) (k, v Message, err error) {
	return decodeRecord(key, value, newShareKey, newShareValue)
}

func decodeRecord(key, value []byte, newKey, newValue func(int16) Message) (k, v Message, err error) {
	if len(key) < 2 {
		return nil, nil, errors.New("a coordinator's record has a key without kind: it is truncated or null")
	}
	kind := int16(binary.BigEndian.Uint16(key))
	if k = newKey(kind); k == nil {
		return nil, nil, &UnknownError{Key: kind, Version: -1}
	}
	if err := Decode(key[2:], k, 0); err != nil {
		return nil, nil, err
	}
	if value == nil {
		return k, nil, nil
	}
	v = newValue(kind)
	if len(value) < 2 {
		return nil, nil, fmt.Errorf("the value that belongs to a %s has no version: it is truncated", name(k))
	}
	if err := Decode(value[2:], v, int16(binary.BigEndian.Uint16(value))); err != nil {
		return nil, nil, err
	}
	return k, v, nil
}
