package storage

import (
	"context"
	"errors"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/segment"
)

// A replayed journal is still evidence. It shows that a log has lost its tail or its directory, and
// confirms the leader epoch of a last batch (see integrity.LastEpoch). Leader recovery needs both
// after another crash. So a start saves them in other files before it empties the journal.
//
// If the disk is full, the directory starts all the same and tries again. Until that succeeds the
// journal takes no commits, and each log syncs its own files.

// saveEvidence saves what the start has found, and then empties the journal if that is kept.
// journaled is what replayJournal has returned. After an *ExhaustedError it is to be called again.
func (d *Dir) saveEvidence(journaled map[topicpartition.ByName]int64) error {
	logs := d.Logs()
	errs := make([]error, len(logs))
	concurrently(idleDiskThreads, len(logs), func(i int) {
		if err := logs[i].saveEvidence(journaled[logs[i].tp] > 0); !errors.Is(err, ErrClosed) {
			errs[i] = d.health.judge(err)
		}
	})
	if err := d.health.err(); err != nil {
		return err
	}
	if err := errors.Join(errs...); err != nil || !d.committer.kept.Load() {
		return err
	}
	if len(d.Missing()) > 0 { // with the offsets that the journal has raised
		if err := d.checkpoint(); err != nil {
			return err
		}
	}
	if err := journal.Empty(d.fs, d.committer.path()); err != nil {
		return d.health.judge(err)
	}
	d.committer.kept.Store(false)
	return nil
}

// saveEvidence marks a log that has lost its tail as incomplete. If the log is journaled, it also
// saves its leader epochs.
func (l *Log) saveEvidence(journaled bool) error {
	_, lost := l.integrity.LostTo()
	if !lost && !journaled {
		return nil
	}
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	if lost {
		if err := l.integrity.MarkIncomplete(); err != nil {
			return err
		}
	}
	if !journaled || l.Integrity().Unverified.LastEpoch != nil { // the checkpoint would confirm the doubted epoch
		return nil
	}
	return l.epochs.save()
}

// checkpointedRecoveryPoint returns the log's entry in the checkpoint of recovery points. While a
// lost tail is not marked, the entry is the evidence of that loss.
func (l *Log) checkpointedRecoveryPoint() int64 {
	if l.integrity.hasUnsavedLoss() {
		return max(l.Integrity().DurableTo, l.RecoveryPoint())
	}
	return l.RecoveryPoint()
}

// startWithEvidence saves the evidence and starts the background work, which goes on trying if the
// disk is full. Nobody else has the logs yet.
func (d *Dir) startWithEvidence(journaled map[topicpartition.ByName]int64) error {
	err := d.saveEvidence(journaled)
	if err == nil {
		d.start()
		return nil
	}
	if d.health.err() != nil {
		return err
	}
	for _, l := range d.Logs() {
		l.binding.used = journaled[l.tp] > 0 // else a truncation would pass for a lost tail
	}
	ctx := d.start()
	d.workers.Go(func() { d.retrySaveEvidence(ctx, journaled) })
	return nil
}

func (d *Dir) retrySaveEvidence(ctx context.Context, journaled map[topicpartition.ByName]int64) {
	for sleep.For(ctx, soon) == nil {
		if err := d.saveEvidence(journaled); !segment.Exhausted(err) || d.health.err() != nil {
			return
		}
	}
}
