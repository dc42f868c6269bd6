package tiered

import (
	"context"

	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// A writer writes the records of one partition in one leader epoch. Errors are those of
// [RemoteMetadata.write], or state.ErrFenced.
type writer struct {
	metadata *RemoteMetadata
	name     SegmentName // of the partition
	epoch    int32
	fencing  bool // records about segments carry the epoch too
}

func (t *Tier) writerOf(log *storage.Log, epoch int32) writer {
	return writer{t.o.RemoteMetadata, nameOf(log), epoch, t.o.Fencing()}
}

// check fails if a later leader is known.
func (w writer) check() error {
	if query(w.metadata.Catalog, w.name.Key(), (*state.Partition).Epoch) > w.epoch {
		return state.ErrFenced
	}
	return nil
}

// lead fences all earlier leaders, and records whether this one serves, unless that was done.
func (w writer) lead(ctx context.Context, serving bool) error {
	if query(w.metadata.Catalog, w.name.Key(), func(p *state.Partition) bool { return p.NeedsLead(w.epoch, serving) }) {
		if err := w.metadata.write(ctx, state.Record{Kind: state.Lead, Epoch: w.epoch, Serving: serving, Segment: Segment{SegmentName: w.name}}); err != nil {
			return err
		}
	}
	return w.check()
}

// move proposes bounds. Another move may have come first: see bounds.
func (w writer) move(ctx context.Context, b state.Bounds) error {
	if err := w.metadata.write(ctx, state.Record{Kind: state.Move, Epoch: w.epoch, Segment: Segment{SegmentName: w.name}, Bounds: b}); err != nil {
		return err
	}
	return w.check()
}

func (w writer) bounds() (b state.Bounds) {
	w.metadata.view(w.name.Key(), func(p *state.Partition) { b, _ = p.Bounds() })
	return b
}

// record proposes a new state of a segment. [Catalog.stateOf] tells whether it has that then.
func (w writer) record(ctx context.Context, s *Segment, to state.SegmentState) error {
	r := state.Record{Kind: state.Update, Epoch: state.NoEpoch, Segment: *s}
	if r.Segment.State = to; to == state.Copying {
		r.Kind = state.Announce
	}
	if w.fencing {
		r.Epoch = w.epoch
	}
	return w.metadata.write(ctx, r)
}
