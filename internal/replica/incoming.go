package replica

import (
	"context"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
)

// The controller learns of a replica's new log directory before the log is there, and learns late
// that a move was cancelled. A start that went by the metadata alone, and lacked the old disk,
// would recreate the replica in the new directory, empty. So that directory keeps a note from
// before the controller is told. The note goes when the log has arrived, or at a start whose
// metadata names another directory: no request of the earlier process can change that any more.

// noteIncoming writes the note in the directory's worker, and so after forgetIncoming has run.
func (d *directory) noteIncoming(ctx context.Context, p *Partition) error {
	done := make(chan error, 1)
	d.do(func() { done <- d.dir.NoteIncoming(p.key()) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaited reports whether the earlier process was moving a replica here, so that its log may be in
// another directory although the metadata names this one. Releases without the note left only the
// directory of the copy.
func (d *directory) awaited(tp topicpartition.ByName, topicID uuid.UUID) bool {
	return d.incoming[topicpartition.ByID{TopicID: topicID, Partition: tp.Partition}] || d.interrupted[tp] != ""
}

// forgetIncoming removes the notes of the earlier process that are no longer needed. The first
// image was applied.
func (d *directory) forgetIncoming() {
	for r := range d.incoming {
		if p := d.set.Image().Partition(r.TopicID, r.Partition); p != nil {
			named, _ := p.Directory(d.set.nodeID)
			replica, err := d.set.Get(r.TopicID, r.Partition)
			if named == d.id && err == nil && (replica.dir.Load() != d || replica.placed.Recreated) {
				continue
			}
		}
		d.do(func() { d.dir.ForgetIncoming(r) })
	}
}
