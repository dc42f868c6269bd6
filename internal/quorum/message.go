package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// A message goes from one voter to another, and has no answer. Most carry raft's own messages; with
// the others voters learn each other's directory ids and fetch checkpoints. Each names the cluster
// and both directories. So the receiver notices a swapped or emptied disk, and a node of another
// cluster.
//
//	Version => INT8 (0)  Kind => INT8  ClusterID => STRING
//	From => INT32 UUID   To => INT32 UUID (in a hello Zero; there the node id is -1 if unknown)
//	Body => the rest
type message struct {
	kind      messageKind
	clusterID string
	from, to  member
	body      []byte // aliases the message it was decoded from
}

type messageKind int8

const (
	// raftKind: Body is a raftpb.Message.
	raftKind messageKind = iota
	// helloKind asks who the receiver is, of which the sender may know only the address. Body is
	// an introduction.
	helloKind
	// welcomeKind answers, with the same kind of body.
	welcomeKind
	// chunkRequestKind asks for a piece of a checkpoint: a chunk without bytes and size.
	chunkRequestKind
	// chunkKind is the piece: end offset INT64, epoch INT32, position INT64, size of the file
	// INT64, then the bytes.
	chunkKind
	messageKinds
)

var errMessageSize = errors.New("message from another controller is truncated")

func (m *message) encode() []byte {
	b := make([]byte, 0, 2+2+len(m.clusterID)+2*memberSize+len(m.body))
	b = append(b, 0, byte(m.kind))
	b = binary.BigEndian.AppendUint16(b, uint16(len(m.clusterID)))
	b = append(b, m.clusterID...)
	b = appendMember(b, m.from)
	b = appendMember(b, m.to)
	return append(b, m.body...)
}

func decodeMessage(b []byte) (message, error) {
	var m message
	if len(b) < 4 {
		return m, errMessageSize
	}
	if b[0] != 0 || b[1] >= byte(messageKinds) {
		return m, fmt.Errorf("message of version %d and kind %d from another controller: it runs another release of ottla", b[0], b[1])
	}
	m.kind = messageKind(b[1])
	length := int(binary.BigEndian.Uint16(b[2:]))
	if b = b[4:]; len(b) < length+2*memberSize {
		return m, errMessageSize
	}
	m.clusterID, b = string(b[:length]), b[length:]
	m.from, b = takeMember(b)
	m.to, m.body = takeMember(b)
	return m, nil
}

// A chunk is a piece of a checkpoint file. Without bytes it asks for that piece.
type chunk struct {
	id       SnapshotID
	position int64
	size     int64  // of the whole file; in an answer
	bytes    []byte // in an answer
}

const (
	snapshotIDSize = 12
	// chunkBytes is the size of a piece. It is small, so that raft's heartbeats do not wait long
	// behind it.
	chunkBytes = 256 << 10
)

func appendSnapshotID(b []byte, id SnapshotID) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(id.EndOffset))
	return binary.BigEndian.AppendUint32(b, uint32(id.Epoch))
}

func decodeSnapshotID(b []byte) (SnapshotID, error) {
	if len(b) < snapshotIDSize {
		return SnapshotID{}, errMessageSize
	}
	id := SnapshotID{EndOffset: int64(binary.BigEndian.Uint64(b)), Epoch: int32(binary.BigEndian.Uint32(b[8:]))}
	if id.EndOffset < 0 || id.Epoch < 0 {
		return SnapshotID{}, fmt.Errorf("snapshot id %v from another controller", id)
	}
	return id, nil
}

// decodeSnapshotData decodes what raft's snapshot message says: which checkpoint to fetch, and who
// the members are.
func decodeSnapshotData(b []byte) (id SnapshotID, group membership, err error) {
	if id, err = decodeSnapshotID(b); err != nil {
		return id, group, err
	}
	group, rest, ok := takeMembership(b[snapshotIDSize:])
	if !ok || len(rest) > 0 {
		err = errMessageSize
	}
	return id, group, err
}

func (c *chunk) encode() []byte {
	b := appendSnapshotID(make([]byte, 0, snapshotIDSize+16+len(c.bytes)), c.id)
	b = binary.BigEndian.AppendUint64(b, uint64(c.position))
	b = binary.BigEndian.AppendUint64(b, uint64(c.size))
	return append(b, c.bytes...)
}

func decodeChunk(b []byte) (chunk, error) {
	id, err := decodeSnapshotID(b)
	if err != nil {
		return chunk{}, err
	}
	if b = b[snapshotIDSize:]; len(b) < 16 {
		return chunk{}, errMessageSize
	}
	return chunk{id: id, position: int64(binary.BigEndian.Uint64(b)), size: int64(binary.BigEndian.Uint64(b[8:])), bytes: b[16:]}, nil
}
