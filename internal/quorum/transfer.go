package quorum

import (
	"errors"
	"fmt"
	"io/fs"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/base/vfs"
)

// transfers moves checkpoints to followers that need entries which their leader no longer has.
// Raft's snapshot message only names the checkpoint. The follower holds that message back, and
// requests the file piece by piece. Only the driver uses it.
//
// Its rule: raft gets a snapshot message only when the file is complete, synced and verified. The
// driver then installs the checkpoint before it looks at another message. So a transfer is either
// under way or over, and raft never acknowledges a snapshot that this voter does not have.
type transfers struct {
	o      *VoterOptions
	dir    string // of the metadata log
	peers  *peers
	server *logServer

	// incoming is the checkpoint that this voter is fetching from the leader; nil if none.
	incoming *transfer
	// outgoing has, by raft id, the ticks since each follower that is fetching a checkpoint last
	// requested a piece.
	outgoing map[uint64]int
}

// A transfer is a checkpoint of which this voter still lacks a piece.
type transfer struct {
	from      member
	message   *pb.Message // raft's; it waits for the file
	id        SnapshotID
	file      vfs.File
	position  int64 // bytes received so far
	requested int64 // where the last piece ends that was requested
	idle      int   // ticks since the last piece came
}

// begin begins to fetch the checkpoint that a snapshot message names. changed is that of this
// voter's membership.
func (ts *transfers) begin(from member, m *pb.Message, changed uint64) error {
	id, group, err := decodeSnapshotData(m.GetSnapshot().GetData())
	if err != nil {
		ts.o.Logger.Warn("dropped an invalid message from another controller", "node", from.nodeID, "error", err)
		return nil
	}
	// A new leader may not have applied the last change of the members yet. Its snapshot would undo
	// that change here, and a membership must only go forward. The leader sends the snapshot again.
	if group.changed < changed {
		return nil
	}
	if t := ts.incoming; t != nil && t.id == id && t.from == from {
		// The leader sends the same snapshot again, so the pieces that have come are still of use.
		// The message is replaced, since raft would ignore one whose term is over.
		t.message = m
		return nil
	}
	if err := ts.drop(); err != nil {
		return err
	}
	file, err := ts.o.FS.Create(checkpointPath(ts.dir, id) + partSuffix)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	ts.incoming = &transfer{from: from, message: m, id: id, file: file}
	ts.requestMissing()
	return nil
}

// drop stops fetching a checkpoint and removes the unfinished file.
func (ts *transfers) drop() error {
	t := ts.incoming
	if t == nil {
		return nil
	}
	ts.incoming = nil
	return errors.Join(t.file.Close(), ignoreNotExist(ts.o.FS.Remove(checkpointPath(ts.dir, t.id)+partSuffix)))
}

// chunkWindow is how many pieces may be in flight, so that a round trip does not bound the rate as
// much. Raft's heartbeats wait behind them.
const chunkWindow = 4

// requestMissing requests the first piece that is missing, and forgets the other requests.
func (ts *transfers) requestMissing() {
	ts.incoming.requested = ts.incoming.position
	ts.requestUpTo(ts.incoming.position + 1)
}

// requestUpTo requests the pieces that begin below end and were not requested yet.
func (ts *transfers) requestUpTo(end int64) {
	t := ts.incoming
	for t.requested = max(t.requested, t.position); t.requested < end; t.requested += chunkBytes {
		c := chunk{id: t.id, position: t.requested}
		ts.peers.send(t.from, chunkRequestKind, c.encode())
	}
}

// serveChunk sends a follower the piece of a checkpoint that it has requested.
func (ts *transfers) serveChunk(m *message) {
	c, err := decodeChunk(m.body)
	if err == nil {
		c.bytes, c.size, err = ts.server.readSnapshot(c.id, c.position, chunkBytes)
	}
	if err != nil {
		ts.o.Logger.Warn("cannot send the requested snapshot to another controller", "node", m.from.nodeID, "snapshot", c.id, "error", err)
		return
	}
	if _, ok := ts.outgoing[m.from.raftID()]; ok {
		ts.outgoing[m.from.raftID()] = 0
	}
	ts.peers.send(m.from, chunkKind, c.encode())
}

// receiveChunk writes a piece and requests the next ones. After the last piece it returns raft's
// snapshot message. If the file is corrupt, it drops the transfer instead.
func (ts *transfers) receiveChunk(m *message) (snapshot *pb.Message, err error) {
	c, err := decodeChunk(m.body)
	t := ts.incoming
	// Pieces are written in order only, so that position alone says what is missing. Any other
	// piece is a duplicate, is of an earlier transfer, or follows one that was lost. In the last
	// case tick requests it again.
	isNext := t != nil && c.id == t.id && c.position == t.position
	if err != nil || !isNext || len(c.bytes) == 0 {
		return nil, nil
	}
	if _, err := t.file.WriteAt(c.bytes, t.position); err != nil {
		return nil, fmt.Errorf("write snapshot: %w", err)
	}
	t.position, t.idle = t.position+int64(len(c.bytes)), 0
	if t.position < c.size {
		ts.requestUpTo(min(c.size, t.position+chunkWindow*chunkBytes))
		return nil, nil
	}
	if err := t.file.Sync(); err != nil {
		return nil, fmt.Errorf("write snapshot: %w", err)
	}
	if err := checkSnapshot(ts.o.FS, checkpointPath(ts.dir, t.id)+partSuffix); err != nil {
		ts.o.Logger.Warn("another controller sent a corrupt snapshot", "node", t.from.nodeID, "error", err)
		return nil, ts.drop()
	}
	return t.message, nil
}

// publish ends the transfer of a checkpoint, and gives its file the final name.
func (ts *transfers) publish(id SnapshotID) error {
	t := ts.incoming
	if t == nil || t.id != id {
		return fmt.Errorf("raft restores the snapshot %v, which was not fetched", id)
	}
	ts.incoming = nil
	path := checkpointPath(ts.dir, id)
	err := t.file.Close()
	if err == nil {
		err = ts.o.FS.Rename(path+partSuffix, path)
	}
	if err == nil {
		err = ts.o.FS.SyncDir(ts.dir)
	}
	if err != nil {
		return fmt.Errorf("write snapshot %s: %w", path, err)
	}
	return nil
}

// tick handles the timeouts of both directions. applied is the last entry that this voter has
// applied.
func (ts *transfers) tick(node *raft.RawNode, applied uint64) error {
	// After a snapshot message, raft sends a follower no entries until it hears the outcome. If the
	// message was lost, or the follower has dropped the transfer, only this report makes raft try
	// again.
	for id, idle := range ts.outgoing {
		if ts.outgoing[id]++; idle >= transferTicks {
			delete(ts.outgoing, id)
			node.ReportSnapshot(id, raft.SnapshotFailure)
		}
	}
	t := ts.incoming
	if t == nil {
		return nil
	}
	if t.idle++; t.idle%ticksPerElection != 0 {
		return nil
	}
	// Another leader has meanwhile sent the entries that the checkpoint covers. Without this check,
	// the follower would request it for ever from a controller that may no longer have it.
	if t.message.GetSnapshot().GetMetadata().GetIndex() <= applied {
		return ts.drop()
	}
	ts.requestMissing()
	return nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
