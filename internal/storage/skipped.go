package storage

import (
	"fmt"
	"slices"
)

// A replay that rebuilds the producer state skips batches that are corrupt or missing. The state
// then lacks them, and so does every snapshot of it: a retry of one would be appended again. So the
// log remembers what a replay has skipped, and rebuilds the state from before it as soon as the
// batches can be had again, from a repair or through [Log.RestoreProducers].

// A skippedRange is offsets [from, to) whose batches the producer state has not seen.
type skippedRange struct{ from, to int64 }

// skippedFile is the name of an empty file in the log's directory, with from and to. It is written
// before any producer snapshot that lacks these batches. Apache Kafka ignores it.
const skippedFile = "ottla-skipped-%d-%d"

func (r skippedRange) fileName() string { return fmt.Sprintf(skippedFile, r.from, r.to) }

// parseSkipped is the reverse of fileName. ok is false for another file.
func parseSkipped(name string) (r skippedRange, ok bool) {
	if len(name) == 0 || name[0] != skippedFile[0] { // most are segments, and Sscanf is slow
		return r, false
	}
	_, err := fmt.Sscanf(name, skippedFile, &r.from, &r.to)
	return r, err == nil && r.fileName() == name
}

// skip notes that the state has not seen the batches of offsets [from, to).
func (s *producers) skip(from, to int64) {
	if r := (skippedRange{from, to}); !slices.Contains(s.skipped, r) {
		s.skipped = append(s.skipped, r)
	}
}

// skippedRanges returns what the log's producer state has not seen. It must not be changed.
func (l *Log) skippedRanges() []skippedRange {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.skipped
}

// isRemoteOnly reports whether local retention has left skipped batches to remote storage.
func (l *Log) isRemoteOnly(r skippedRange) bool {
	return max(r.from, l.StartOffset()) < min(r.to, l.LocalStart())
}

// isMissing reports whether skipped batches are still corrupt or missing. Corruption becomes known
// as damage by this, so that its repair begins.
func (l *Log) isMissing(r skippedRange) bool {
	s, _ := l.Read(max(r.from, l.StartOffset()), 1, l.End(), true) // checks the whole batch; see l.Damage
	s.Release()
	return l.lacks(r.from, r.to)
}

// sortOutSkipped decides about the ranges that earlier replays skipped, for a producer state as of
// offset end. It returns those that are still missing, and the offset after which snapshots lack
// batches that can be had now.
func (l *Log) sortOutSkipped(saved []skippedRange, end int64) (missing []skippedRange, trusted int64) {
	trusted = end
	for _, r := range saved {
		switch {
		case r.to <= l.StartOffset() || r.from >= end: // deleted or truncated
		case l.isRemoteOnly(r) || !l.isMissing(r):
			trusted = min(trusted, r.from)
		default:
			missing = append(missing, r)
		}
	}
	return missing, trusted
}

// keepSkipped completes the skipped ranges of a state that was replayed over offsets [from, end)
// with the known damage there, and with carried. It removes the files of the others in saved.
func (l *Log) keepSkipped(state *producers, from, end int64, carried, saved []skippedRange) error {
	for _, r := range state.skipped {
		l.isMissing(r) // reports corruption that only the replay has met
	}
	for _, d := range l.Damage() {
		if d.From < end && d.To > max(from, l.LocalStart()) {
			state.skip(d.From, d.To)
		}
	}
	for _, r := range carried {
		state.skip(r.from, r.to)
	}
	for _, r := range saved {
		if !slices.Contains(state.skipped, r) {
			if err := l.removeAfterSnapshots(r.fileName()); err != nil {
				return err
			}
		}
	}
	return nil
}

// replayRepaired rebuilds the producer state if it lacks batches that a repair has brought back.
func (l *Log) replayRepaired() error {
	if !slices.ContainsFunc(l.skippedRanges(), func(r skippedRange) bool { return !l.lacks(r.from, r.to) }) {
		return nil
	}
	return l.rebuildProducers()
}
