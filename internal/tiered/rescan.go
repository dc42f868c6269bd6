package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// __remote_log_metadata may be lost, alone or with its cluster, and an unclean election costs it
// its last records. This file records again what the store itself says of a partition.

// recordStored records the whole segments in the store that the remote metadata lacks. It also
// completes those that it has only announced. restoring says that the log is lost too.
func (t *Tier) recordStored(ctx context.Context, log *storage.Log, w writer, restoring bool) error {
	settled := map[uuid.UUID]bool{}
	t.o.RemoteMetadata.view(w.name.Key(), func(p *state.Partition) {
		for _, s := range p.Segments() {
			settled[s.ID] = !p.MayComplete(s, log.Epochs(), log.End().Offset, log.Epochs().Latest())
		}
	})
	var unsettled []SegmentName
	sizes := map[string]int64{}
	for o, err := range segmentObjects(ctx, t.o.Store, w.name.Folder()) {
		if err != nil {
			return err
		}
		if name, suffix, ok := ParseSegmentName(o.Name); ok && !settled[name.ID] {
			if sizes[o.Name] = o.Size; suffix == ManifestSuffix {
				unsettled = append(unsettled, name)
			}
		}
	}
	var found []*Segment
	for _, name := range unsettled {
		switch s, err := readAgain(ctx, func() (*Segment, error) { return t.readWhole(ctx, name, sizes) }); {
		case errors.Is(err, errDamaged):
			t.o.Logger.Warn("a segment in remote storage is corrupt or incomplete, and is skipped", "segment", name.String(), "error", err.Error())
		case err != nil:
			return &StoreError{name, err}
		default:
			found = append(found, s)
		}
	}
	slices.SortFunc(found, func(a, b *Segment) int { return cmp.Compare(a.Changed, b.Changed) }) // as they were recorded once
	for _, s := range found {
		// A restore is an arrival. Else a copy that is older than the retention would be deleted
		// from the store as soon as it is restored.
		if s.Imported, s.Arrived = restoring, s.ArrivedBy(); restoring {
			s.Arrived = time.Now().UnixMilli()
		}
		if _, announced := settled[s.ID]; !announced { // without an epoch: this leader has not copied it
			if err := t.o.RemoteMetadata.write(ctx, state.Record{Kind: state.Announce, Epoch: state.NoEpoch, Segment: *s}); err != nil {
				return err
			}
		}
		if err := w.record(ctx, s, state.Copied); err != nil {
			return err
		}
	}
	return nil
}

// readWhole returns a segment as its manifest describes it. The error is errDamaged unless all its
// objects are there, with these sizes in bytes, and its indexes are intact: a log goes on by those.
func (t *Tier) readWhole(ctx context.Context, name SegmentName, sizes map[string]int64) (*Segment, error) {
	m, err := readManifest(ctx, t.o.Store, name)
	if err != nil {
		return nil, err
	}
	s, err := m.segment(name)
	if err != nil {
		return nil, err
	}
	size, there := sizes[name.String()+LogSuffix]
	indexes, indexed := sizes[name.String()+IndexesSuffix]
	if !there || size != s.Size || !indexed || indexes < m.Indexes.size() {
		return nil, fmt.Errorf("it is %w: the store has %d of %d bytes of records, and %d of %d bytes of indexes", errDamaged, size, s.Size, indexes, m.Indexes.size())
	}
	_, err = readIndexes(ctx, t.o.Store, s)
	return s, err
}

// recordStoredStart records the log start offset that is stored with the topic's settings, unless
// the remote metadata has one. endOf returns where the log's records up to a leader epoch end.
func (t *Tier) recordStoredStart(ctx context.Context, w writer, endOf func(epoch int32) int64) error {
	b := w.bounds()
	if b.Version > 0 {
		return nil
	}
	stored, err := readSettings(ctx, t.o.Store, w.name.Folder()+settingsObject)
	switch {
	case errors.Is(err, errDamaged):
		t.o.Logger.Warn("the log start offset in remote storage is corrupt, so deleted records may be readable again", "topic", w.name.Topic, "partition", w.name.Partition, "error", err.Error())
		return nil
	case errors.Is(err, fs.ErrNotExist): // Apache Kafka stores none
		return nil
	case err != nil || stored.LogStart <= 0:
		return err
	}
	b.Version, b.Start = 1, min(stored.LogStart, endOf(stored.LeaderEpoch))
	return w.move(ctx, b)
}

// readAgain reads something from the store. If that is damaged, it reads twice more: it may have
// been on the way.
func readAgain[T any](ctx context.Context, read func() (T, error)) (v T, err error) {
	for range 3 {
		if v, err = read(); !errors.Is(err, errDamaged) || sleep.For(ctx, time.Second) != nil {
			break
		}
	}
	return v, err
}
