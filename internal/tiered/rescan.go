package tiered

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/tiered/state"
)

// __remote_log_metadata may be lost, alone or with its cluster. This file records again what the
// store itself says of a partition.

// recordStored records the whole segments in the store that the Ledger lacks. It also completes
// those that it has announced before an interruption. restoring says that the log is lost too.
func (t *Tier) recordStored(ctx context.Context, w writer, restoring bool) error {
	known := map[uuid.UUID]*Segment{}
	for _, s := range query(t.o.Ledger.Catalog, w.name.Key(), (*state.Partition).Segments) {
		known[s.ID] = s
	}
	type whole struct {
		*Segment
		indexes int64 // least bytes of the object with them
	}
	var found []whole
	sizes := map[string]int64{}
	for o, err := range t.o.Store.List(ctx, w.name.Folder()) {
		if err != nil {
			return err
		}
		name, suffix, ok := ParseSegmentName(o.Name)
		if !ok {
			continue
		}
		sizes[o.Name] = o.Size
		// The unfinished copy of a fenced leader may have records that its successor never had.
		if s := known[name.ID]; suffix != ManifestSuffix || s != nil && (s.State != state.Copying || s.CopiedIn != state.NoEpoch) {
			continue
		}
		var s *Segment
		m, err := readAgain(ctx, func() (*manifest, error) { return readManifest(ctx, t.o.Store, name) })
		if err == nil {
			s, err = m.segment(name)
		}
		if errors.Is(err, errDamaged) {
			t.o.Logger.Warn("a segment in remote storage is corrupt, and is skipped", "segment", name.String(), "error", err.Error())
			continue
		}
		if err != nil {
			return &StoreError{name, err}
		}
		found = append(found, whole{s, m.Indexes.size()})
	}
	slices.SortFunc(found, func(a, b whole) int { return cmp.Compare(a.Changed, b.Changed) }) // as they were recorded once
	for _, s := range found {
		size, there := sizes[s.String()+LogSuffix]
		indexes, indexed := sizes[s.String()+IndexesSuffix]
		if !there || size != s.Size || !indexed || indexes < s.indexes {
			t.o.Logger.Warn("a segment in remote storage is incomplete, and is skipped", "segment", s.String(), "bytes", size, "of", s.Size,
				"indexBytes", indexes, "ofAtLeast", s.indexes)
			continue
		}
		// The log goes on by the indexes of its last segment, and others may have them from there.
		if _, err := readAgain(ctx, func() (*storedIndexes, error) { return readIndexes(ctx, t.o.Store, s.Segment) }); errors.Is(err, errDamaged) {
			t.o.Logger.Warn("a segment in remote storage is corrupt, and is skipped", "segment", s.String(), "error", err.Error())
			continue
		} else if err != nil {
			return &StoreError{s.SegmentName, err}
		}
		if s.Imported = restoring; known[s.ID] == nil { // without an epoch: this leader has not copied it
			if err := t.o.Ledger.write(ctx, state.Record{Kind: state.Announce, Epoch: state.NoEpoch, Segment: *s.Segment}); err != nil {
				return err
			}
		}
		if err := w.record(ctx, s.Segment, state.Copied); err != nil {
			return err
		}
	}
	return nil
}

// recordStoredStart records the log start offset that is stored with the topic's settings, unless
// the Ledger has one. endOf returns where the log's records up to a leader epoch end.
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
