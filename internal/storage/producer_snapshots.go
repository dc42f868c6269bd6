package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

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

// snapshotProducers encodes the producer state as of offset, for the next Flush to write.
func (l *Log) snapshotProducers(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.LacksRemoteProducers() {
		l.mu.snapshots = append(l.mu.snapshots, pendingSnapshot{offset: offset, data: l.mu.producers.Encode()})
	}
}

// loadSnapshot returns the state of the newest intact snapshot up to offset limit, and its offset.
// Without one that is an empty state at the log start. Snapshots that are corrupt, later, or before
// the first segment are removed. now and expiration are in ms.
func (l *Log) loadSnapshot(snapshots []int64, limit, now, expiration int64) (state *producerReplay, from int64, err error) {
	first := (*l.segments.Load())[0].Base
	state, from, found := newReplay(), l.StartOffset(), false
	l.snapshotAt = -1
	for _, offset := range slices.Backward(snapshots) {
		if found && offset >= first {
			continue
		}
		if offset <= limit && offset >= first {
			b, err := vfs.ReadFile(l.fs, l.snapshotPath(offset))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, 0, fmt.Errorf("read producer snapshot: %w", err)
			}
			s, err := replayFrom(b, now, expiration)
			if err == nil {
				state, from, found, l.snapshotAt = s, offset, true, offset
				continue
			}
			l.logger.Warn("producer snapshot is corrupt, building the state from the log", "offset", offset, "reason", err.Error())
		}
		l.unsynced.Or(unsyncedNames) // a snapshot that came back after a crash would be believed
		if err := l.fs.Remove(l.snapshotPath(offset)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, 0, fmt.Errorf("remove producer snapshot: %w", err)
		}
	}
	if !found {
		state.gaps.KnownFrom = first
	}
	return state, from, nil
}

// ensureSnapshot writes the producer snapshot at the base of segment i if a crash has kept it from
// being written. It is called before the segments below are deleted. If their records stay in the
// log, in remote storage, no start could rebuild the producer state without it. Both slots are
// held.
func (l *Log) ensureSnapshot(i int) error {
	segments := *l.segments.Load()
	path := l.snapshotPath(segments[i].Base)
	if segments[i].Base <= l.StartOffset() || !missing(l.fs, path) || l.LacksRemoteProducers() {
		return nil
	}
	snapshot, err := l.producersBehind(segments, i-1)
	if err != nil {
		return err
	}
	if err := l.saveIntegrity(integrity.ProducersPart); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(l.fs, path, snapshot); err != nil {
		return l.health.judge(fmt.Errorf("write producer snapshot: %w", err))
	}
	l.snapshotAt = max(l.snapshotAt, segments[i].Base)
	return nil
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
		return l.ensureSnapshot(i)
	}
	return nil
}

// producersBehind returns a snapshot of the producers as of the end of segment i. It was written
// when the next segment began. If it is gone, it is made again from an older one and the batches
// since then.
func (l *Log) producersBehind(segments []*segment.Segment, i int) ([]byte, error) {
	end, from, state := l.nextOffset(segments, i), l.StartOffset(), newReplay()
	for at := i + 1; at >= 0; at-- {
		b, err := vfs.ReadFile(l.fs, l.snapshotPath(segments[at].Base))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read producer snapshot: %w", err)
		}
		s, err := replayFrom(b, 0, math.MaxInt64)
		if err != nil { // there is none, or it is damaged
			continue
		}
		if at > i {
			return b, nil
		}
		state, from = s, segments[at].Base
		break
	}
	state.resetEpoch = l.pendingReset(from)
	for _, s := range segments[max(0, segmentAt(segments, from)) : i+1] {
		if err := state.replay(s, from, end); err != nil {
			return nil, err
		}
	}
	// Compaction removes the snapshots beside the segments, and older segments may be remote only.
	aborted := abortedIn(segments, end, end)
	l.mu.Lock()
	state.Complete(l.mu.producers, aborted, end)
	l.mu.Unlock()
	return state.Encode(), nil
}

// producersAt returns the producer state as of offset, which is where a segment begins or ends.
func (l *Log) producersAt(offset int64) (*producerReplay, error) {
	segments := *l.segments.Load()
	snapshot, err := l.producersBehind(segments, segmentAt(segments, offset-1))
	if err != nil {
		return nil, err
	}
	return replayFrom(snapshot, 0, math.MaxInt64)
}

// writeSnapshots writes the producer snapshots that are waiting, of offsets up to durable. Recovery
// reads no markers before a snapshot. So the transaction indexes must have them by then.
func (l *Log) writeSnapshots(durable int64) error {
	for {
		l.mu.Lock()
		if len(l.mu.snapshots) == 0 || l.mu.snapshots[0].offset > durable {
			l.mu.Unlock()
			return nil
		}
		p := l.mu.snapshots[0]
		l.mu.Unlock()
		if err := l.saveIntegrity(integrity.ProducersPart); err != nil {
			return err
		}
		if err := vfs.WriteFileAtomic(l.fs, l.snapshotPath(p.offset), p.data); err != nil {
			return fmt.Errorf("write producer snapshot: %w", err)
		}
		l.snapshotAt = p.offset
		l.mu.Lock()
		l.mu.snapshots = l.mu.snapshots[1:]
		l.mu.Unlock()
	}
}

func (l *Log) snapshotPath(offset int64) string {
	return l.segmentFiles(offset).Path(snapshotSuffix)
}
