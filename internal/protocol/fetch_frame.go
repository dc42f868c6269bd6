package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A FetchFrame encodes a Fetch response, versions 4 to 18, without touching the records. It returns
// the bytes that go between them. A connection reuses one frame for all its answers, so that
// encoding allocates nothing.
//
//	f.Reset(version, correlationID)
//	f.SessionID = id
//	f.Topic(name, id)
//	f.Partition(FetchPartition{…, RecordsSize: slice.Size()})
//	for _, part := range f.Encode() {
//		write part.Bytes, then the records of f's part.Partition'th partition
//	}
//
// The bytes are those of kmsg.FetchResponse.AppendTo, after a size and a header. One goroutine at a
// time may use a FetchFrame.
type FetchFrame struct {
	// These may be set between Reset, which clears them, and Encode.
	ThrottleMillis int32
	ErrorCode      int16 // version 7 and later
	SessionID      int32 // version 7 and later
	// Steady has the encoded steady partitions of a follower, see [BeginSteady]. It is not copied.
	Steady []byte

	version       int16
	correlationID int32
	topics        []fetchTopic
	partitions    []FetchPartition
	nodes         []FetchNode
	syncs         bool // a partition has a SyncTo

	buf   []byte
	cuts  []fetchCut
	parts []FetchPart
}

type fetchTopic struct {
	name  string
	id    [16]byte
	count int // of partitions
}

// A FetchPartition is one partition of a Fetch response.
type FetchPartition struct {
	Partition            int32
	ErrorCode            int16
	HighWatermark        int64
	LastStableOffset     int64
	LogStartOffset       int64                                                // version 5 and later
	AbortedTransactions  []kmsg.FetchResponseTopicPartitionAbortedTransaction // nil is sent as null
	PreferredReadReplica int32                                                // version 11 on; -1 for none
	RecordsSize          int                                                  // in bytes

	// Version 12 and later. A field that is {-1, -1} is not sent.
	DivergingEpoch EpochEndOffset
	CurrentLeader  LeaderAndEpoch
	SnapshotID     EpochEndOffset // of the metadata log
	// SyncTo asks a follower to sync its log up to there at once, because an acknowledgement waits
	// for that; 0 if none does. Only ottla's brokers know it.
	SyncTo int64
	// Compaction is for a follower of a compacted partition. Only ottla's brokers know it.
	Compaction FetchCompaction
	// OpenTxns are for a follower of a mirrored partition. Only ottla's brokers know them.
	OpenTxns []OpenTxn
	// CorruptTo comes with CORRUPT_MESSAGE for a replica that repairs its log. It is the first
	// offset after the corrupt records, or 0. Only ottla's brokers know it.
	CorruptTo int64
	// Arrival is for a follower that catches up. Only ottla's brokers know it.
	Arrival FetchArrival
}

// An EpochEndOffset is the end of a leader epoch, or the id of a snapshot.
type EpochEndOffset struct {
	Epoch     int32
	EndOffset int64
}

// A LeaderAndEpoch names a partition's leader.
type LeaderAndEpoch struct {
	LeaderID, LeaderEpoch int32
}

// NewFetchPartition returns a partition without records, whose other fields have
// the values for "none".
func NewFetchPartition(partition int32) FetchPartition {
	return FetchPartition{
		Partition:            partition,
		HighWatermark:        -1,
		LastStableOffset:     -1,
		LogStartOffset:       -1,
		PreferredReadReplica: -1,
		DivergingEpoch:       EpochEndOffset{-1, -1},
		CurrentLeader:        LeaderAndEpoch{-1, -1},
		SnapshotID:           EpochEndOffset{-1, -1},
	}
}

// A FetchNode is the address of a current leader (KIP-951), version 16 and later.
type FetchNode struct {
	NodeID int32
	Host   string
	Port   int32
	Rack   *string
}

// A FetchPart is a piece of the frame. The records of a partition follow it, which is numbered in
// the order of the calls to Partition. Partition is -1 if no records follow.
type FetchPart struct {
	Bytes     []byte
	Partition int
}

// A fetchCut marks the position in buf where the records of a partition belong.
type fetchCut struct{ pos, partition int }

// Reset starts a new answer. It invalidates the parts that Encode returned.
func (f *FetchFrame) Reset(version int16, correlationID int32) {
	clear(f.topics) // drops references to names and slices
	clear(f.partitions)
	clear(f.nodes)
	*f = FetchFrame{
		version: version, correlationID: correlationID,
		topics: f.topics[:0], partitions: f.partitions[:0], nodes: f.nodes[:0],
		buf: f.buf[:0], cuts: f.cuts[:0], parts: f.parts[:0],
	}
}

// Topic adds a topic. It is sent by name up to version 12, and by id from version 13.
func (f *FetchFrame) Topic(name string, id [16]byte) {
	f.topics = append(f.topics, fetchTopic{name: name, id: id})
}

// Partition adds a partition to the last topic.
func (f *FetchFrame) Partition(p FetchPartition) {
	f.topics[len(f.topics)-1].count++
	f.partitions = append(f.partitions, p)
	f.syncs = f.syncs || p.SyncTo > 0
}

// Node adds the address of a leader that some CurrentLeader names, unless it is there already: Java
// consumers end if a node is listed twice.
func (f *FetchFrame) Node(n FetchNode) {
	if !slices.ContainsFunc(f.nodes, func(o FetchNode) bool { return o.NodeID == n.NodeID }) {
		f.nodes = append(f.nodes, n)
	}
}

// Len returns the number of partitions added.
func (f *FetchFrame) Len() int { return len(f.partitions) }

// Encode returns the frame, with its size at the start, as parts. The caller writes them in order,
// with the records between them. They are valid until Reset.
func (f *FetchFrame) Encode() []FetchPart {
	flexible := f.flexible()
	f.cuts, f.parts = f.cuts[:0], f.parts[:0]
	b := AppendResponseHeader(append(f.buf[:0], 0, 0, 0, 0), fetchKey, flexible, f.correlationID)
	b = appendInt32(b, f.ThrottleMillis)
	if f.version >= 7 {
		b = appendInt16(b, f.ErrorCode)
		b = appendInt32(b, f.SessionID)
	}
	b = appendArrayLen(b, len(f.topics), flexible)
	next, records := 0, 0
	for i := range f.topics {
		t := &f.topics[i]
		if f.version >= 13 {
			b = append(b, t.id[:]...)
		} else {
			b = appendString(b, t.name, flexible)
		}
		b = appendArrayLen(b, t.count, flexible)
		for range t.count {
			b = f.appendPartition(b, next)
			records += f.partitions[next].RecordsSize
			next++
		}
		if flexible {
			b = append(b, 0) // no tagged fields
		}
	}
	if flexible {
		b = f.appendTags(b)
	}
	f.buf = b
	binary.BigEndian.PutUint32(b, uint32(len(b)-4+records+len(f.Steady)))
	return f.cut()
}

func (f *FetchFrame) flexible() bool { return f.version >= 12 }

// appendPartition appends partition i and notes where its records belong.
func (f *FetchFrame) appendPartition(b []byte, i int) []byte {
	p := &f.partitions[i]
	flexible := f.flexible()
	b = appendInt32(b, p.Partition)
	b = appendInt16(b, p.ErrorCode)
	b = appendInt64(b, p.HighWatermark)
	b = appendInt64(b, p.LastStableOffset)
	if f.version >= 5 {
		b = appendInt64(b, p.LogStartOffset)
	}
	b = appendAborted(b, p.AbortedTransactions, flexible)
	if f.version >= 11 {
		b = appendInt32(b, p.PreferredReadReplica)
	}
	b = appendArrayLen(b, p.RecordsSize, flexible) // encoded like the length of bytes
	if p.RecordsSize > 0 {
		f.cuts = append(f.cuts, fetchCut{len(b), i})
	}
	if flexible {
		b = p.appendTags(b)
	}
	return b
}

func appendAborted(b []byte, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction, flexible bool) []byte {
	if aborted == nil {
		return appendArrayLen(b, -1, flexible)
	}
	b = appendArrayLen(b, len(aborted), flexible)
	for i := range aborted {
		b = appendInt64(b, aborted[i].ProducerID)
		b = appendInt64(b, aborted[i].FirstOffset)
		if flexible {
			b = append(b, 0) // no tagged fields
		}
	}
	return b
}

// appendTags appends the partition's tagged fields. Each of Kafka's is a struct of fixed size that
// ends with a zero, the count of its own tagged fields.
func (p *FetchPartition) appendTags(b []byte) []byte {
	none := EpochEndOffset{-1, -1}
	count := len(b)
	b = append(b, 0)
	if d := p.DivergingEpoch; d != none {
		b[count]++
		b = append(b, 0, 4+8+1)
		b = append(appendInt64(appendInt32(b, d.Epoch), d.EndOffset), 0)
	}
	if l := p.CurrentLeader; l != (LeaderAndEpoch{-1, -1}) {
		b[count]++
		b = append(b, 1, 4+4+1)
		b = append(appendInt32(appendInt32(b, l.LeaderID), l.LeaderEpoch), 0)
	}
	if s := p.SnapshotID; s != none {
		b[count]++
		b = append(b, 2, 8+4+1)
		b = append(appendInt32(appendInt64(b, s.EndOffset), s.Epoch), 0)
	}
	if p.Compaction.Present {
		b[count]++
		b = p.Compaction.appendTag(b)
	}
	if len(p.OpenTxns) > 0 {
		b[count]++
		b = appendOpenTxns(b, p.OpenTxns)
	}
	if p.CorruptTo > 0 {
		b[count]++
		b = appendCorruptTo(b, p.CorruptTo)
	}
	if p.Arrival.End > 0 {
		b[count]++
		b = p.Arrival.appendTag(b)
	}
	return b
}

// appendTags appends the response's own tagged fields.
func (f *FetchFrame) appendTags(b []byte) []byte {
	count := len(b)
	b = append(b, 0)
	if len(f.nodes) > 0 && f.version >= 16 {
		b[count]++
		b = f.appendNodes(b)
	}
	if f.syncs {
		b[count]++
		b = binary.AppendUvarint(b, syncToTag)
		b = binary.AppendUvarint(b, uint64(8*len(f.partitions)))
		for i := range f.partitions {
			b = appendInt64(b, f.partitions[i].SyncTo)
		}
	}
	if len(f.Steady) > 0 { // the last field, so its value ends the frame
		b[count]++
		b = binary.AppendUvarint(binary.AppendUvarint(b, steadyTag), uint64(len(f.Steady)))
	}
	return b
}

func (f *FetchFrame) appendNodes(b []byte) []byte {
	size := kbin.UvarintLen(uint32(len(f.nodes) + 1))
	for i := range f.nodes {
		size += f.nodes[i].size()
	}
	b = append(b, 0) // the field's number
	b = binary.AppendUvarint(b, uint64(size))
	b = appendArrayLen(b, len(f.nodes), true)
	for i := range f.nodes {
		n := &f.nodes[i]
		b = appendInt32(b, n.NodeID)
		b = appendString(b, n.Host, true)
		b = appendInt32(b, n.Port)
		if n.Rack == nil {
			b = append(b, 0)
		} else {
			b = appendString(b, *n.Rack, true)
		}
		b = append(b, 0) // no tagged fields
	}
	return b
}

// size returns the length of the encoded node in bytes.
func (n *FetchNode) size() int {
	size := 4 + kbin.UvarintLen(uint32(len(n.Host)+1)) + len(n.Host) + 4 + 1 + 1
	if n.Rack != nil {
		size += kbin.UvarintLen(uint32(len(*n.Rack)+1)) + len(*n.Rack) - 1
	}
	return size
}

// cut splits buf at the places of the records.
func (f *FetchFrame) cut() []FetchPart {
	start := 0
	for _, c := range f.cuts {
		f.parts = append(f.parts, FetchPart{f.buf[start:c.pos:c.pos], c.partition})
		start = c.pos
	}
	if start < len(f.buf) {
		f.parts = append(f.parts, FetchPart{f.buf[start:], -1})
	}
	if len(f.Steady) > 0 {
		f.parts = append(f.parts, FetchPart{f.Steady, -1})
	}
	return f.parts
}

// Size returns the length of the whole frame in bytes, with its size field and the records. It
// is valid after Encode.
func (f *FetchFrame) Size() int64 {
	return int64(binary.BigEndian.Uint32(f.buf)) + 4
}

func appendInt16(b []byte, n int16) []byte { return binary.BigEndian.AppendUint16(b, uint16(n)) }
func appendInt32(b []byte, n int32) []byte { return binary.BigEndian.AppendUint32(b, uint32(n)) }
func appendInt64(b []byte, n int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(n)) }

// appendArrayLen appends the length of an array or of bytes; -1 is null.
func appendArrayLen(b []byte, n int, flexible bool) []byte {
	if flexible {
		return binary.AppendUvarint(b, uint64(n+1))
	}
	return appendInt32(b, int32(n))
}

func appendString(b []byte, s string, flexible bool) []byte {
	if flexible {
		b = binary.AppendUvarint(b, uint64(len(s)+1))
	} else {
		b = appendInt16(b, int16(len(s)))
	}
	return append(b, s...)
}
