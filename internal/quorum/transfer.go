package quorum

import (
	"errors"
	"fmt"
	"io/fs"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/base/vfs"
)

// How a follower gets a checkpoint, when its leader no longer has the entries that it needs. Raft's
// snapshot message only names the checkpoint. The follower holds that message back and asks for the
// file, piece by piece. It asks again for a piece that does not come. When the file is whole and
// sound, the follower gives the message to raft, and installs the checkpoint before it looks at
// another message. So a transfer is either under way or over.

// A transfer is a checkpoint of which this voter still lacks a piece.
type transfer struct {
	from     member
	message  *pb.Message // raft's; it waits for the file
	id       SnapshotID
	file     vfs.File
	position int64 // bytes received so far
	asked    int64 // where the last piece ends that was asked for
	idle     int   // ticks since the last piece came
}

// beginTransfer begins to fetch the checkpoint that a snapshot message names.
func (v *Voter) beginTransfer(from member, m *pb.Message) error {
	id, group, err := decodeSnapshotData(m.GetSnapshot().GetData())
	if err != nil {
		v.o.Logger.Warn("dropped an invalid message from another controller", "node", from.nodeID, "error", err)
		return nil
	}
	if group.changed < v.members.changed { // a new leader has not applied all yet, and sends it again
		return nil
	}
	if t := v.incoming; t != nil && t.id == id && t.from == from {
		t.message = m // its term may be newer
		return nil
	}
	if err := v.dropTransfer(); err != nil {
		return err
	}
	file, err := v.o.FS.Create(checkpointPath(v.log.dir, id) + partSuffix)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	v.incoming = &transfer{from: from, message: m, id: id, file: file}
	v.askForChunk()
	return nil
}

// dropTransfer gives up fetching a checkpoint and removes the unfinished file.
func (v *Voter) dropTransfer() error {
	t := v.incoming
	if t == nil {
		return nil
	}
	v.incoming = nil
	return errors.Join(t.file.Close(), ignoreNotExist(v.o.FS.Remove(checkpointPath(v.log.dir, t.id)+partSuffix)))
}

// chunkWindow is how many pieces may be in flight, so that a round trip does not bound the rate as
// much. Raft's heartbeats wait behind them.
const chunkWindow = 4

// askForChunk asks for the first piece that is missing, and forgets what else was asked for.
func (v *Voter) askForChunk() {
	v.incoming.asked = v.incoming.position
	v.askUpTo(v.incoming.position + 1)
}

// askUpTo asks for the pieces that begin below end and were not asked for yet.
func (v *Voter) askUpTo(end int64) {
	t := v.incoming
	for t.asked = max(t.asked, t.position); t.asked < end; t.asked += chunkBytes {
		c := chunk{id: t.id, position: t.asked}
		v.send(t.from, chunkRequestKind, c.encode())
	}
}

// serveChunk sends a follower the piece of a checkpoint that it asked for.
func (v *Voter) serveChunk(m *message) {
	c, err := decodeChunk(m.body)
	if err == nil {
		c.bytes, c.size, err = v.readSnapshot(c.id, c.position, chunkBytes)
	}
	if err != nil {
		v.o.Logger.Warn("cannot send the requested snapshot to another controller", "node", m.from.nodeID, "snapshot", c.id, "error", err)
		return
	}
	if _, ok := v.outgoing[m.from.raftID()]; ok {
		v.outgoing[m.from.raftID()] = 0
	}
	v.send(m.from, chunkKind, c.encode())
}

// readSnapshot returns a piece of a checkpoint for another node, and the size of the file. Before
// the first piece it checks the whole file. If that is damaged, the controller writes a new one.
func (v *Voter) readSnapshot(id SnapshotID, position int64, maxBytes int) ([]byte, int64, error) {
	if position == 0 {
		err := checkSnapshot(v.o.FS, checkpointPath(v.log.dir, id))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			v.store.raft.lacking.Store(true)
			return nil, 0, err
		}
	}
	return readSnapshot(v.o.FS, v.log.dir, id, position, maxBytes)
}

// receiveChunk writes a piece and asks for the next ones. After the last piece it ends the
// transfer.
func (v *Voter) receiveChunk(m *message) error {
	c, err := decodeChunk(m.body)
	t := v.incoming
	if err != nil || t == nil || c.id != t.id || c.position != t.position || len(c.bytes) == 0 {
		return nil // it came twice, or too late
	}
	if _, err := t.file.WriteAt(c.bytes, t.position); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	t.position, t.idle = t.position+int64(len(c.bytes)), 0
	if t.position < c.size {
		v.askUpTo(min(c.size, t.position+chunkWindow*chunkBytes))
		return nil
	}
	return v.finishTransfer()
}

// finishTransfer installs the checkpoint that has come as a whole. It drops the file if that is
// damaged, or if raft does not want it any more because another voter leads.
func (v *Voter) finishTransfer() error {
	t := v.incoming
	if err := t.file.Sync(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := checkSnapshot(v.o.FS, checkpointPath(v.log.dir, t.id)+partSuffix); err != nil {
		v.o.Logger.Warn("another controller sent a corrupt snapshot", "node", t.from.nodeID, "error", err)
		return v.dropTransfer()
	}
	_ = v.node.Step(t.message) // after an error the message was too late, which is normal
	if err := v.settle(); err != nil {
		return err
	}
	return v.dropTransfer() // this does nothing if settle installed it
}

// publishTransfer ends the transfer of a checkpoint, and gives its file the final name.
func (v *Voter) publishTransfer(id SnapshotID) error {
	t := v.incoming
	if t == nil || t.id != id {
		return fmt.Errorf("raft restores the snapshot %v, which was not fetched", id)
	}
	v.incoming = nil
	path := checkpointPath(v.log.dir, id)
	err := t.file.Close()
	if err == nil {
		err = v.o.FS.Rename(path+partSuffix, path)
	}
	if err == nil {
		err = v.o.FS.SyncDir(v.log.dir)
	}
	if err != nil {
		return fmt.Errorf("write snapshot %s: %w", path, err)
	}
	return nil
}

// tickTransfers tells raft about followers that have stopped asking. It asks again for pieces that
// did not come, unless another leader has meanwhile sent the entries that the checkpoint covers.
func (v *Voter) tickTransfers() error {
	for id, idle := range v.outgoing {
		if v.outgoing[id]++; idle >= transferTicks {
			delete(v.outgoing, id)
			v.node.ReportSnapshot(id, raft.SnapshotFailure)
		}
	}
	t := v.incoming
	if t == nil {
		return nil
	}
	if t.idle++; t.idle%ticksPerElection != 0 {
		return nil
	}
	if t.message.GetSnapshot().GetMetadata().GetIndex() <= v.store.applied.index {
		return v.dropTransfer()
	}
	v.askForChunk()
	return nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
