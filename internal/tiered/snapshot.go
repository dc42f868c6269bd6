package tiered

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/records"
	"ottla/internal/tiered/state"
)

// Most records of __remote_log_metadata become obsolete, and Kafka's have no keys to compact them
// by. So the leader of each of its partitions appends a snapshot of the states now and then, and
// deletes the records that it stands in for. See cursor for the reading.

// A RemoteMetadataReplica is a partition of __remote_log_metadata that this broker leads.
type RemoteMetadataReplica struct {
	Start       int64 // the log start offset, as far as it was decided and is not due to damage
	LeaderEpoch int32
	// Trim makes the log durable, and deletes the records below an offset. It deletes none if the
	// leader epoch is over.
	Trim func(ctx context.Context, offset int64) error
}

// snapshotSlack is how many records a partition of the topic may have beyond twice those of its
// snapshot. So snapshots at most double what is written.
const snapshotSlack = 100

// snapshotBatch is how many bytes of a snapshot are appended at a time. The records of others wait
// no longer than that takes.
const snapshotBatch = 32 << 10

// trimRemoteMetadata writes the snapshots that are due. A broker that knows none would miss the
// records that are deleted before it has read them, so it may only join later.
func (t *Tier) trimRemoteMetadata(ctx context.Context) (err error) {
	m := t.o.RemoteMetadata
	for n := range int32(len(t.o.RemoteMetadataLeaders())) {
		r, leads := t.o.RemoteMetadataReplica(n)
		if !leads || !t.o.Fencing() {
			continue
		}
		snapshots, asOf, due := m.takeSnapshot(n, r)
		if !due {
			continue
		}
		failed := writeSnapshot(m.Catalog, snapshots, asOf, m.broker, func(batch ...*kgo.Record) error { return m.append(ctx, n, batch...) })
		if failed == nil && t.o.Fencing() {
			t.o.Logger.Info("wrote a snapshot of remote log metadata, and deletes the records before it", "topic", records.RemoteTopic, "partition", n, "asOf", asOf)
			failed = r.Trim(ctx, asOf)
		}
		if now, leads := t.o.RemoteMetadataReplica(n); leads && now.LeaderEpoch == r.LeaderEpoch { // else the next leader does it
			err = errors.Join(err, failed)
		}
	}
	return err
}

// takeSnapshot is [cursor.takeSnapshot] for a partition of the topic.
func (m *RemoteMetadata) takeSnapshot(n int32, r RemoteMetadataReplica) (snapshots []state.Snapshot, asOf int64, due bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.mu.cursors[n]; c != nil {
		return c.takeSnapshot(r)
	}
	return nil, 0, false
}

// takeSnapshot returns the states as of the cursor's offset, if a snapshot is due. After that none
// is for a while, so that attempts which fail do not fill the topic.
func (c *cursor) takeSnapshot(r RemoteMetadataReplica) (snapshots []state.Snapshot, asOf int64, due bool) {
	excess := c.next - max(r.Start, c.snapshotAt) - snapshotSlack
	// A record of an earlier leader epoch may be one that the log has lost. Records that the cursor
	// has missed may be on other replicas.
	if excess <= 0 || c.isWaiting() || c.epoch != r.LeaderEpoch || c.missedTo > r.Start {
		return nil, 0, false
	}
	c.catalog.each(c.partition, func(p *state.Partition) { excess -= 2 * (1 + 2*int64(p.Len())) })
	if excess <= 0 {
		return nil, 0, false
	}
	c.catalog.each(c.partition, func(p *state.Partition) { snapshots = append(snapshots, p.Snapshot()) })
	c.snapshotAt = c.next
	return snapshots, c.next, true
}

// writeSnapshot writes the records of a snapshot. write returns when the Catalog has read a batch
// back, which is never empty.
func writeSnapshot(c *Catalog, snapshots []state.Snapshot, asOf int64, broker int32, write func(...*kgo.Record) error) error {
	b, enc := batcher{write: write}, snapshotEncoder{asOf: asOf, broker: broker}
	for i := range snapshots {
		for _, out := range enc.parts(&snapshots[i]) {
			b.add(out)
		}
	}
	b.flush()
	for i := range snapshots {
		s := &snapshots[i]
		for _, echo := range query(c, s.Name.Key(), func(p *state.Partition) []state.Record { return p.Echoes(s) }) {
			b.add(enc.echo(&echo))
		}
	}
	b.flush()
	b.add(enc.lastPart()) // alone: it says that all the others are written
	b.flush()
	return b.err
}

// A batcher writes records in batches of about snapshotBatch bytes, and none after an error.
type batcher struct {
	write func(...*kgo.Record) error
	batch []*kgo.Record
	size  int
	err   error
}

func (b *batcher) add(out *kgo.Record) {
	b.batch = append(b.batch, out)
	if b.size += len(out.Value) + len(out.Headers[0].Value); b.size >= snapshotBatch {
		b.flush()
	}
}

func (b *batcher) flush() {
	if b.err == nil && len(b.batch) > 0 {
		b.err = b.write(b.batch...)
	}
	b.batch, b.size = nil, 0
}
