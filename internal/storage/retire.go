package storage

import (
	"fmt"
	"path/filepath"
	"syscall"

	"ottla/internal/base/errno"
	"ottla/internal/base/topicpartition"
	"ottla/internal/storage/segment"
)

// Delete takes a log out of the directory; its files are removed after file.delete.delay.ms.
// Readers in flight go on. If its directory stays, the next creation of the partition empties it.
func (d *Dir) Delete(l *Log) error {
	path, err := d.retire(l, deleteDirSuffix)
	if err != nil {
		d.retryAtCreation(l, func(l *Log) error { return l.segments.removeAll() })
		return err
	}
	d.janitor.removeAfter(l.Config().FileDeleteDelay, path)
	return nil
}

// MarkStray takes a log out of the directory whose partition the cluster does not place here. Its
// files stay under another name: see [SetAside]. If the disk has no room for that name, the error
// is an *ExhaustedError, and the next creation of the partition tries again.
func (d *Dir) MarkStray(l *Log) error {
	l.flushing <- struct{}{}
	err := l.voidEntries() // the journal will not keep them
	l.unlockFlush()
	if err != nil {
		return d.health.judge(err)
	}
	if err = d.renameStray(l); err != nil {
		d.retryAtCreation(l, d.renameStray)
	}
	return err
}

// renameStray is MarkStray for a log without entries in the journal. It may be repeated.
func (d *Dir) renameStray(l *Log) error {
	path, err := d.retire(l, strayDirSuffix)
	if err != nil {
		return err
	}
	// An adopted stray must not count as moved. If this fails, the operator removes the mark.
	_ = d.o.FS.Remove(filepath.Join(path, movedFile))
	d.mu.Lock()
	d.mu.setAside = append(d.mu.setAside, filepath.Base(path))
	d.mu.Unlock()
	d.o.Logger.Info("partition is not assigned here, marking its directory as stray", "topic", l.tp.Topic, "partition", l.tp.Partition, "path", path)
	return nil
}

// A failedRetirement has closed a log, and left its directory in the place of the next one.
type failedRetirement struct {
	log   *Log
	retry func(*Log) error
}

// retryAtCreation notes a retirement that has failed, if it has left the directory of a closed log.
func (d *Dir) retryAtCreation(l *Log, retry func(*Log) error) {
	if l.dir.closed.Load() && !missing(d.o.FS, l.path) {
		d.mu.Lock()
		d.mu.unretired[l.tp] = failedRetirement{l, retry}
		d.mu.Unlock()
	}
}

// finishRetirement repeats the failed retirement of a partition's former log, if there was one.
func (d *Dir) finishRetirement(tp topicpartition.ByName) error {
	d.mu.Lock()
	failed, ok := d.mu.unretired[tp]
	d.mu.Unlock()
	if ok && !missing(d.o.FS, failed.log.path) {
		if err := failed.retry(failed.log); err != nil {
			return d.health.judge(err)
		}
	}
	d.mu.Lock()
	delete(d.mu.unretired, tp)
	d.mu.Unlock()
	return nil
}

// retire closes a log without writing anything more and renames its directory as Kafka does.
func (d *Dir) retire(l *Log, suffix string) (string, error) {
	if err := d.dropRecoveryPoint(l); err != nil && !segment.Exhausted(err) { // a full disk must not prevent a deletion
		return "", err
	}
	d.mu.Lock()
	delete(d.mu.logs, l.tp)
	d.mu.list = nil
	d.mu.Unlock()
	l.abandon()
	path := filepath.Join(d.o.Path, retiredName(l.tp, suffix))
	err := d.o.FS.Rename(l.path, path)
	if segment.Exhausted(err) && suffix == deleteDirSuffix { // the records make room for the name
		if err = l.segments.removeAll(); err == nil {
			err = d.o.FS.Rename(l.path, path)
		}
		// A removal needs no room, but may be interrupted. What is left of a moved log would then
		// lack its mark, and pass for the replica.
		if segment.Exhausted(err) && missing(d.o.FS, filepath.Join(l.path, movedFile)) {
			err = d.o.FS.RemoveAll(l.path)
		}
	}
	if errno.Is(err, syscall.EXDEV) {
		err = fmt.Errorf("%w; the disk is intact, but overlayfs cannot rename a directory that is part of a container image: "+
			"put the log directory on a volume, or copy it when the container starts", err)
	}
	if err != nil {
		return "", d.health.judge(fmt.Errorf("delete %s: %w", l.tp, err))
	}
	d.parent.made.Add(1)
	if err := d.parent.sync(); err != nil {
		return "", d.health.judge(fmt.Errorf("delete %s: %w", l.tp, err))
	}
	return path, nil
}

// ExpectRetirement says that [Dir.Delete] or [Dir.MarkStray] will be called for the log. It does
// not wait. Logs for which it is called together share one write of the checkpoints.
func (l *Log) ExpectRetirement() { l.retiring.Store(true) }

// dropRecoveryPoint takes a log out of the recovery point checkpoint, before its directory goes.
// The entries have no topic id. So the next start would take the partition for [Dir.Missing], and
// with it a new topic of the same name.
func (d *Dir) dropRecoveryPoint(l *Log) error {
	l.ExpectRetirement()
	d.checkpointing <- struct{}{}
	_, listed := d.written[recoveryPointFile].offsets[l.tp]
	<-d.checkpointing
	if !listed {
		return nil
	}
	return d.checkpoint()
}
