package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// A producer snapshot spares a start the replay of the batches before it. A log writes one at each
// roll and at a clean stop. Package producerstate has the format.

// A pendingSnapshot is a producer snapshot that the next Flush writes.
type pendingSnapshot struct {
	offset int64
	data   []byte
}

// queueSnapshot encodes the state as of offset, for the next Flush to write.
func (p *Producers) queueSnapshot(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.NeedsSnapshot() {
		p.mu.pending = append(p.mu.pending, pendingSnapshot{offset: offset, data: p.mu.state.Encode()})
	}
}

// queueLastSnapshot is queueSnapshot for a log that is being closed. Both locks are held.
func (p *Producers) queueLastSnapshot() {
	if end := p.extent.endOffset(); p.snapshotAt != end {
		p.queueSnapshot(end)
	}
}

// writeSnapshots writes the queued snapshots of offsets up to durable. Recovery reads no markers
// before a snapshot. So the transaction indexes must have them by then. The flush lock is held.
func (p *Producers) writeSnapshots(durable int64) error {
	for {
		p.mu.Lock()
		if len(p.mu.pending) == 0 || p.mu.pending[0].offset > durable {
			p.mu.Unlock()
			return nil
		}
		next := p.mu.pending[0]
		p.mu.Unlock()
		if err := p.writeSnapshot(next.offset, next.data); err != nil {
			return err
		}
		p.mu.Lock()
		p.mu.pending = p.mu.pending[1:]
		p.mu.Unlock()
	}
}

// writeSnapshot durably writes the snapshot of an offset. The flush lock is held. Two things reach
// the disk first:
//
//   - The leader epochs below the offset. A snapshot thus shows that a flush has got that far, and
//     that the checkpoint has the epochs of the batches up to it.
//   - The markers of the ranges that the state lacks, since a snapshot does not show them.
func (p *Producers) writeSnapshot(offset int64, data []byte) error {
	if err := p.epochs.saveBelow(offset); err != nil {
		return err
	}
	if err := p.integrity.save(integrity.ProducersPart); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(p.dir.fs, p.snapshotPath(offset), data); err != nil {
		return fmt.Errorf("write producer snapshot: %w", err)
	}
	p.snapshotAt = max(p.snapshotAt, offset)
	return nil
}

// stage begins a replay with the snapshot that an emptied log is to continue from, and writes that
// under the temporary name of the new segment's files. expiration is in ms.
func (p *Producers) stage(files segment.Files, snapshot []byte, expiration int64) (*producerReplay, error) {
	state, err := replayFrom(snapshot, time.Now().UnixMilli(), expiration)
	if err != nil {
		return nil, err
	}
	if err := vfs.WriteFileAtomic(p.dir.fs, files.Path(snapshotSuffix), snapshot); err != nil {
		return nil, p.dir.health.judge(fmt.Errorf("write producer snapshot: %w", err))
	}
	return state, nil
}

// adopt puts what stage has written in place. The caller holds both locks, has put the leader
// epochs in place, and syncs the directory.
func (p *Producers) adopt(files segment.Files) error {
	return p.dir.awaitSpace(func() error { return p.dir.fs.Rename(files.Path(snapshotSuffix), p.snapshotPath(files.Base)) })
}

// loadSnapshot begins a replay with the newest intact snapshot that its plan trusts, and returns
// the snapshot's offset. Without one the replay begins with an empty state at the first batch, also
// below the log start: a transaction may be open there. Snapshots that are corrupt, later, or
// before the first segment are removed. now and expiration are in ms.
func (p *Producers) loadSnapshot(snapshots []int64, plan integrity.Replay, now, expiration int64) (state *producerReplay, from int64, err error) {
	first := p.extent.firstSegment()
	from = p.extent.deletedTo()
	state, found := newReplay(from), false
	p.snapshotAt = -1
	for _, offset := range slices.Backward(snapshots) {
		if found && offset >= first {
			continue
		}
		if offset <= plan.Trusted && offset >= first {
			b, err := vfs.ReadFile(p.dir.fs, p.snapshotPath(offset))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, 0, fmt.Errorf("read producer snapshot: %w", err)
			}
			s, err := replayFrom(b, now, expiration)
			if err == nil {
				state, from, found, p.snapshotAt = s, offset, true, offset
				continue
			}
			p.dir.logger.Warn("producer snapshot is corrupt, building the state from the log", "offset", offset, "reason", err.Error())
		}
		p.dir.unsynced.Or(unsyncedNames) // a snapshot that came back after a crash would be believed
		if err := p.dir.remove(p.snapshotPath(offset)); err != nil {
			return nil, 0, err
		}
	}
	state.Replay = plan
	if !found && from < first {
		state.Holes = append(state.Holes, integrity.Range{Span: integrity.Span{From: from, To: first}, Kind: integrity.Remote, Unreplayed: true})
	}
	return state, from, nil
}

// ensureSnapshot writes the producer snapshot at the base of segment i if a crash has kept it from
// being written. It is called before the segments below are deleted, if a start will need to know
// their producers. They must be sealed. Both locks are held.
func (p *Producers) ensureSnapshot(i int) error {
	segments := p.extent.list()
	base := segments[i].Base
	if !missing(p.dir.fs, p.snapshotPath(base)) || p.NeedsSnapshot() {
		return nil
	}
	snapshot, err := p.snapshotAfter(segments, i-1)
	if err != nil {
		return err
	}
	return p.dir.health.judge(p.writeSnapshot(base, snapshot))
}

// snapshotBeforeCompaction is ensureSnapshot for a round of compaction that ends at offset end. The
// round removes the snapshots below, and the local batches do not show what remote storage has.
func (l *Log) snapshotBeforeCompaction(end int64) error {
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	segments := *l.segments.Load()
	if i := segmentAt(segments, end); i > 0 && segments[i].Base == end && l.LocalStart() > l.StartOffset() {
		return l.producers.ensureSnapshot(i)
	}
	return nil
}

// snapshotAfter returns a snapshot of the producers as of the end of segment i, which is not the
// last. It was written when the next segment began. If it is gone, it is made again from an older
// one and the batches since then.
func (p *Producers) snapshotAfter(segments []*segment.Segment, i int) ([]byte, error) {
	end, from := segments[i+1].Base, p.extent.deletedTo()
	state := newReplay(from)
	for at := i + 1; at >= 0; at-- {
		b, err := vfs.ReadFile(p.dir.fs, p.snapshotPath(segments[at].Base))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read producer snapshot: %w", err)
		}
		s, err := replayFrom(b, 0, math.MaxInt64)
		if err != nil { // there is none, or it is corrupt
			continue
		}
		if at > i {
			return b, nil
		}
		state, from = s, segments[at].Base
		break
	}
	state.resetEpoch = p.pendingReset(from)
	if err := state.replayRange(segments, from, end); err != nil {
		return nil, err
	}
	// Compaction removes the snapshots beside the segments, and older segments may be remote only.
	aborted := abortedIn(segments, end, end)
	p.mu.Lock()
	state.Complete(p.mu.state, aborted, end)
	p.mu.Unlock()
	return state.Encode(), nil
}

// replayAt begins a replay at offset, which is where a segment begins, or ends before another.
func (p *Producers) replayAt(offset int64) (*producerReplay, error) {
	segments := p.extent.list()
	snapshot, err := p.snapshotAfter(segments, segmentAt(segments, offset-1))
	if err != nil {
		return nil, err
	}
	return replayFrom(snapshot, 0, math.MaxInt64)
}

func (p *Producers) snapshotPath(offset int64) string {
	return segment.Files{Dir: p.dir.path, Base: offset}.Path(snapshotSuffix)
}
