package quorum

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"ottla/internal/record"
	"ottla/internal/storage"
)

// A Cursor reads committed events in order, as fast as its reader likes. It never holds up a
// writer, and needs no goroutine. One goroutine at a time may use it.
type Cursor struct {
	log  *metaLog
	next int64 // offset of the next event
	// begun is set once the first event was chosen. That is the newest snapshot, if there is one.
	begun bool
	// last is the LeaderChange that was returned last.
	last leadership
	// ahead holds the batches from next on that were read from the file already.
	ahead []byte
}

func newCursor(log *metaLog) *Cursor { return &Cursor{log: log, last: nobody} }

// Next returns the next event, and waits for it until ctx ends. After Close it returns ErrClosed.
// If the log cannot be read, the error names the damaged file.
func (c *Cursor) Next(ctx context.Context) (Event, error) {
	for {
		v := c.log.view()
		if v.err != nil {
			return nil, v.err
		}
		event, err := c.take(&v)
		if event != nil || err != nil {
			return event, err
		}
		if err := v.wait(ctx); err != nil {
			return nil, err
		}
	}
}

// take returns the next event of a view; nil if everything in it was returned.
func (c *Cursor) take(v *view) (Event, error) {
	if event := c.leaderChange(v); event != nil {
		return event, nil
	}
	if snapshot, ok := v.newestSnapshot(); ok && (!c.begun || c.next < c.log.log.StartOffset() && c.next < snapshot.EndOffset) {
		return c.snapshot(snapshot)
	}
	c.begun = true
	if c.next >= v.end.Offset {
		return nil, nil
	}
	return c.batch(v)
}

// leaderChange returns the leadership of v, once everything before it was returned.
func (c *Cursor) leaderChange(v *view) Event {
	l := v.leader
	if l.id == c.last.id && l.epoch == c.last.epoch || c.next <= l.offset {
		return nil
	}
	if !c.begun && v.end.Offset > 0 { // the log or a snapshot comes first
		return nil
	}
	c.last = l
	return LeaderChange{ID: l.id, Epoch: l.epoch}
}

func (c *Cursor) snapshot(id SnapshotID) (Event, error) {
	s, err := openSnapshot(c.log.fs, c.log.dir, id)
	if newest, _ := newestOf(c.log); errors.Is(err, fs.ErrNotExist) && newest != id {
		return nil, nil // it was just deleted: the next view has a newer one
	}
	if err != nil {
		return nil, err
	}
	c.begun, c.ahead, c.next = true, nil, id.EndOffset
	return s, nil
}

func (c *Cursor) batch(v *view) (Event, error) {
	if len(c.ahead) == 0 {
		b, err := c.log.batches(c.next, v.end, scanBytes)
		if gone := new(storage.OffsetOutOfRangeError); errors.As(err, &gone) && c.next < c.log.log.StartOffset() {
			if snapshot, ok := v.newestSnapshot(); ok && c.next < snapshot.EndOffset {
				return c.snapshot(snapshot)
			}
			return nil, nil // it was just deleted: the next view has the snapshot that covers it
		}
		if err != nil {
			return nil, err
		}
		c.ahead = b
	}
	h, err := record.ParseHeader(c.ahead)
	if err != nil {
		return nil, err
	}
	batch := c.ahead[:h.Size()]
	if err := c.log.check(&h, batch, c.next); err != nil {
		return nil, err
	}
	event, err := batchEvent(&h, batch)
	if err != nil {
		return nil, fmt.Errorf("%s at offset %d: %w", c.log.dir, c.next, err)
	}
	c.ahead, c.next = c.ahead[len(batch):], h.LastOffset()+1
	return event, nil
}

// batchEvent returns a batch of the metadata log as an event. It copies what it needs of batch.
func batchEvent(h *record.Header, batch []byte) (Batch, error) {
	event := Batch{BaseOffset: h.BaseOffset, LastOffset: h.LastOffset(), Epoch: h.LeaderEpoch,
		Timestamp: h.MaxTimestamp, Bytes: len(batch)}
	var err error
	if !h.Attributes.Control() {
		event.Values, err = values(batch)
	}
	return event, err
}

// stored yields the newest snapshot and all batches behind it up to end, committed or not.
func (m *metaLog) stored(end storage.Position, yield func(Event) error) error {
	v := m.view()
	v.end, v.leader = end, nobody
	c := newCursor(m)
	for {
		event, err := c.take(&v)
		if event == nil && err == nil && c.next < end.Offset { // the next batch was just deleted: a newer snapshot covers it
			v.snapshots = m.view().snapshots
			continue
		}
		if event == nil || err != nil {
			return err
		}
		if err := yield(event); err != nil {
			return err
		}
	}
}

// A logReader has the methods of [Quorum] that are the same on a voter and an observer.
type logReader struct{ log *metaLog }

// Leader implements [Quorum].
func (r logReader) Leader() (id, epoch int32) {
	l := r.log.view().leader
	return l.id, l.epoch
}

// VoterEndpoint implements [Quorum].
func (r logReader) VoterEndpoint(id int32, listener string) (Endpoint, bool) {
	view := r.log.view()
	return view.endpoint(id, listener)
}

// Cursor implements [Quorum].
func (r logReader) Cursor() *Cursor { return newCursor(r.log) }

// HighWatermark returns the offset below which everything is committed and can be read here.
func (r logReader) HighWatermark() int64 { return r.log.view().end.Offset }
