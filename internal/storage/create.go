package storage

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/storage/integrity"
)

// Create makes the log of a partition that the directory does not hold yet. If one was missing,
// [IntegrityKeeper.LostTo] tells. A partition must not be created twice at the same time.
func (d *Dir) Create(topic string, partition int32, topicID uuid.UUID, c LogConfig) (*Log, error) {
	tp := topicpartition.ByName{Topic: topic, Partition: partition}
	if err := d.checkNew(tp); err != nil {
		return nil, err
	}
	d.beginCreation(tp)
	return d.create(tp, topicID, c)
}

// CreateIncomplete is Create for a partition whose log was lost. The new one is durably marked as
// incomplete first, since its creation erases the evidence of the loss from the checkpoints.
func (d *Dir) CreateIncomplete(topic string, partition int32, topicID uuid.UUID, c LogConfig) (*Log, error) {
	tp := topicpartition.ByName{Topic: topic, Partition: partition}
	if err := d.checkNew(tp); err != nil {
		return nil, err
	}
	d.beginCreation(tp)
	path := filepath.Join(d.o.Path, tp.String())
	err := d.fs.MkdirAll(path, 0o755)
	if err == nil {
		err = createMarker(d.fs, path, integrity.IncompleteName)
	}
	if err == nil {
		d.parent.made.Add(1)
		err = d.parent.sync()
	}
	if err != nil {
		return nil, d.health.judge(fmt.Errorf("mark %s as incomplete: %w", tp, err))
	}
	l, err := d.create(tp, topicID, c)
	if err == nil {
		l.integrity.update((*integrity.State).MarkRecreated)
	}
	return l, err
}

// create makes a log that checkNew has allowed.
func (d *Dir) create(tp topicpartition.ByName, topicID uuid.UUID, c LogConfig) (*Log, error) {
	d.mu.Lock()
	missing, ok := d.mu.missing[tp]
	delete(d.mu.missing, tp)
	d.mu.Unlock()
	err := d.retract(tp, -1) // its entries would be those of a former topic of that name
	var l *Log
	if err == nil {
		l, err = d.openNew(tp, topicID, c)
		err = d.health.judge(err)
	}
	if err != nil {
		if ok { // it is still missing, and the next try must know
			d.mu.Lock()
			d.mu.missing[tp] = missing
			d.mu.Unlock()
		}
		return nil, err
	}
	if !topicID.IsZero() && l.TopicID() != topicID {
		if l.End().Offset > 0 {
			l.abandon()
			return nil, fmt.Errorf("%s holds the records of another topic, %s", l.path, l.TopicID())
		}
		l.topicID = topicID // of the other only the directory was left
		l.dir.unsynced.Or(unsyncedIdentity | unsyncedTopicID)
	}
	if missing > 0 {
		l.integrity.update(func(s *integrity.State) { s.NoteLostTail(missing) })
	}
	d.mu.Lock()
	d.mu.logs[tp], d.mu.list = l, nil
	delete(d.mu.unfinished, tp)
	d.mu.Unlock()
	return l, nil
}

// checkNew returns an error if the directory cannot take a new log of a partition. It clears away
// a former log that is in the way.
func (d *Dir) checkNew(tp topicpartition.ByName) error {
	if err := d.health.err(); err != nil {
		return err
	}
	if _, ok := parsePartitionDir(tp.String()); !ok || len(tp.String()) > maxFileName || strings.ContainsAny(tp.Topic, "/\\\x00") || tp.Topic == "." || tp.Topic == ".." {
		return fmt.Errorf("%q cannot be a partition's directory", tp.String())
	}
	if d.Log(tp) != nil {
		return fmt.Errorf("log directory %s already holds %s", d.o.Path, tp)
	}
	if err := d.finishRetirement(tp); err != nil {
		return err
	}
	return cmp.Or(d.checkLetterCase(tp), d.checkNotForeign(tp))
}

// openNew opens the log for Create. A deletion that has failed may have left the directory with its
// binding, and the journal with entries of the former log.
func (d *Dir) openNew(tp topicpartition.ByName, topicID uuid.UUID, c LogConfig) (*Log, error) {
	l, err := OpenLog(d.logOptions(tp, topicID, c, 0, 0))
	if err != nil {
		return nil, err
	}
	l.binding.used = l.binding.token.Load() != 0
	if err := l.voidEntries(); err != nil { // nobody else has the log yet
		l.abandon()
		return nil, err
	}
	return l, nil
}
