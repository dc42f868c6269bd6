package storage

import (
	"fmt"
	"path/filepath"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A Past is what a log needs to know of the records before the offset at which it begins here,
// because they are in remote storage only.
type Past struct {
	Start     int64  // log start offset
	Producers []byte // as [Indexes] has them
	Epochs    []byte
}

// StartBehind empties the log and lets it go on at offset, behind a past that is in remote storage.
// Other than in Apache Kafka, the log knows the producers as if it had all records itself.
func (l *Log) StartBehind(past Past, offset int64) error {
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	if err := l.markRemote(); err != nil {
		return err
	}
	return l.startAt(offset, &past)
}

// recollect reads what is known of a log's past, and writes the producers of then to files.
func (l *Log) recollect(files segment.Files, past *Past) (*producerReplay, []EpochStart, error) {
	if past == nil {
		return newReplay(), nil, nil
	}
	state, err := replayFrom(past.Producers, time.Now().UnixMilli(), l.Config().ProducerIDExpiration.Milliseconds())
	if err != nil {
		return nil, nil, err
	}
	epochs, err := readEpochs(past.Epochs)
	if err != nil {
		return nil, nil, err
	}
	if err := vfs.WriteFileAtomic(l.fs, files.Path(snapshotSuffix), past.Producers); err != nil {
		return nil, nil, l.health.judge(fmt.Errorf("write producer snapshot: %w", err))
	}
	if err := l.stageEpochs(epochs); err != nil {
		return nil, nil, l.health.judge(fmt.Errorf("write leader epochs of %s: %w", l.tp, err))
	}
	return state, epochs, nil
}

// stagedSuffix marks a leader-epoch checkpoint and its guard that are not in place yet. Recovery
// removes such files.
const stagedSuffix = ".staged.tmp"

// stageEpochs writes a checkpoint that is to replace an empty one, so that only renames are left.
func (l *Log) stageEpochs(epochs []EpochStart) error {
	path, b := filepath.Join(l.path, epochFile), encodeEpochs(epochs)
	guard := encodeGuard(b, b, guardedContent{trust: verified, data: encodeEpochs(nil)})
	if err := stage(l.fs, path+stagingSuffix, path+guardSuffix+stagedSuffix, guard); err != nil {
		return err
	}
	return stage(l.fs, path+stagingSuffix, path+stagedSuffix, b)
}

// remember makes durable what recollect has read, once the log is empty. Only then the log's new
// segment may get its name: a start that finds it relies on the rest.
func (l *Log) remember(files segment.Files, epochs []EpochStart) error {
	path := filepath.Join(l.path, epochFile)
	for _, path := range []string{path + guardSuffix, path} {
		if err := l.awaitRoom(func() error { return l.fs.Rename(path+stagedSuffix, path) }); err != nil {
			return err
		}
	}
	l.epochs.set(epochs)
	l.epochs.saved = epochs
	l.lastSaved.Store(lastEpoch(epochs))
	if err := l.awaitRoom(func() error { return l.fs.Rename(files.Path(snapshotSuffix), l.producers.snapshotPath(files.Base)) }); err != nil {
		return err
	}
	return l.fs.SyncDir(l.path)
}
