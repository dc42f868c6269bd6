package tiered

import (
	"context"

	"ottla/internal/storage"
	"ottla/internal/storage/segment"
)

// CopiedTo returns the first offset of a log that remote storage does not have. loaded is false
// until the remote metadata was read to its end in the given leader epoch or a later one. Before
// that the Catalog may lack segments, and no response may rest on it. The call then has it read
// soon.
func (t *Tier) CopiedTo(log *storage.Log, epoch int32) (offset int64, loaded bool) {
	if t.isLoaded(partitionOf(log), epoch) {
		return t.copiedTo(log), true
	}
	t.hurry()
	return 0, false
}

// Has reports whether all records of a log in the offsets [from, to) can be read from the object
// store. loaded is as for [Tier.CopiedTo].
func (t *Tier) Has(log *storage.Log, epoch int32, from, to int64) (has, loaded bool) {
	_, loaded = t.CopiedTo(log, epoch)
	_, end := t.o.RemoteMetadata.path(partitionOf(log), from, log.Epochs())
	return loaded && end >= to, loaded
}

// MaxTimestamp returns the first record with the highest timestamp among best and the records below
// offset to that only remote storage has. It waits for what it has to fetch. It is a *MissingError
// if no segment is known for some of those offsets.
func (r *Reader) MaxTimestamp(ctx context.Context, log *storage.Log, best storage.TimedOffset, to int64) (storage.TimedOffset, error) {
	var ranges []segment.TimeRange
	for at, end := log.ReadableStart(), min(to, log.LocalStart()); at < end; {
		s, err := r.segmentOf(log, at)
		if err != nil {
			return segment.NoTimedOffset, err
		}
		from, next := at, min(s.EndIn(log.Epochs()), end)
		ranges = append(ranges, segment.TimeRange{Base: from, Ceiling: s.MaxTimestamp, Search: func() (segment.TimedOffset, error) {
			return r.maxTimestampOf(ctx, s, from, next)
		}})
		at = next
	}
	return segment.MaxTimestampOf(best, ranges)
}

// maxTimestampOf searches offsets [from, to) of a copied segment.
func (r *Reader) maxTimestampOf(ctx context.Context, s *Segment, from, to int64) (segment.TimedOffset, error) {
	c, err := r.contentsNow(ctx, s)
	if err != nil {
		return segment.NoTimedOffset, err
	}
	var ranges []segment.TimeRange
	for i, base := c.at(from), from; i < len(c.extents) && base < to; i++ {
		ranges = append(ranges, segment.TimeRange{Base: base, Ceiling: c.extents[i].latest, Search: func() (found segment.TimedOffset, err error) {
			err = r.search(ctx, c, i, func(p *piece) (err error) {
				found, err = p.MaxTimestamp(from, to)
				return err
			})
			return found, err
		}})
		base = max(base, c.extents[i].first) // the next extent begins behind that
	}
	return segment.MaxTimestampOf(segment.NoTimedOffset, ranges)
}
