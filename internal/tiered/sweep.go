package tiered

import (
	"context"
	"errors"
	"slices"

	"ottla/internal/base/topicpartition"
)

// sweep deletes the segments of topics that were deleted. Apache Kafka leaves them if no leader was
// there at that moment. It takes part in the barrier of a pass, since a deleted topic may have been
// restored.
func (t *Tier) sweep(ctx context.Context, pass *pass) error {
	chosen, err := t.chooseOrphaned(ctx)
	if !pass.confirm(ctx, len(chosen) > 0) {
		return err
	}
	if err := t.claim.verify(ctx); err != nil {
		return err
	}
	for p, segments := range chosen {
		if t.begin(p) {
			err = errors.Join(err, t.clear(ctx, segments))
			t.end(p)
		}
	}
	return err
}

// chooseOrphaned returns the segments of deleted topics that this broker is to delete. After an
// error there may be more.
func (t *Tier) chooseOrphaned(ctx context.Context) (map[topicpartition.ByID][]*Segment, error) {
	l, led := t.o.Ledger, t.o.LedgerLed()
	for _, n := range led {
		if err := l.awaitAll(ctx, n); err != nil {
			return nil, err
		}
	}
	var errs []error
	chosen := map[topicpartition.ByID][]*Segment{}
	for _, p := range l.Partitions() {
		if n, err := l.partitionFor(ctx, p); err != nil || !slices.Contains(led, n) {
			errs = append(errs, err)
			continue
		}
		segments := l.Segments(p) // others may have deleted the last one meanwhile
		if len(segments) > 0 && t.o.Deleted(p.TopicID, segments[0].Changed) {
			chosen[p] = segments
		}
	}
	return chosen, errors.Join(errs...)
}

// clear deletes the segments of a deleted topic's partition, until the topic is restored.
func (t *Tier) clear(ctx context.Context, segments []*Segment) error {
	for _, s := range segments {
		if !t.o.Deleted(s.TopicID, segments[0].Changed) {
			return nil
		}
		if err := t.delete(ctx, *s); err != nil {
			return err
		}
	}
	return nil
}
