package storage

import (
	"fmt"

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
	if err := l.remote.markLocked(); err != nil {
		return err
	}
	return l.startAt(offset, &past)
}

// recollect reads what is known of a log's past, and writes the producers of then to files.
func (l *Log) recollect(files segment.Files, past *Past) (*producerReplay, []EpochStart, error) {
	if past == nil {
		return newReplay(files.Base), nil, nil
	}
	epochs, err := ReadEpochs(past.Epochs)
	if err != nil {
		return nil, nil, err
	}
	state, err := l.producers.stage(files, past.Producers, l.Config().ProducerIDExpiration.Milliseconds())
	if err != nil {
		return nil, nil, err
	}
	if err := l.epochs.stage(epochs); err != nil {
		return nil, nil, l.health.judge(fmt.Errorf("write leader epochs of %s: %w", l.tp, err))
	}
	return state, epochs, nil
}

// remember makes durable what recollect has read, once the log is empty. Only then the log's new
// segment may get its name: a start that finds it relies on the rest.
func (l *Log) remember(files segment.Files, epochs []EpochStart) error {
	if err := l.epochs.adopt(epochs); err != nil {
		return err
	}
	if err := l.producers.adopt(files); err != nil {
		return err
	}
	return l.fs.SyncDir(l.path)
}
