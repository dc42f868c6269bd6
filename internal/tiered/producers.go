package tiered

import (
	"context"
	"fmt"
	"slices"

	replicastate "ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// isSnapshotDue reports whether the remedy of one of a log's ranges is restoreProducers.
func isSnapshotDue(log *storage.Log) bool {
	return slices.ContainsFunc(log.Integrity().All(), func(r integrity.Range) bool {
		s := replicastate.Situation{Range: r, LogStart: log.StartOffset(), FirstSegment: log.FirstSegmentBase(), CanFetchSnapshot: true}
		return replicastate.ChooseRemedy(s) == replicastate.FetchSnapshot
	})
}

// restoreProducers gives a log without an intact producer snapshot the last one in the store.
// Compaction may have removed transaction markers behind an earlier one. So a follower that has yet
// to reach the last one still lacks its producers afterwards, until a later call.
func (t *Tier) restoreProducers(ctx context.Context, log *storage.Log) error {
	path, _ := t.o.RemoteMetadata.path(partitionOf(log), log.LocalStart()-1, log.Epochs())
	for _, s := range slices.Backward(path) {
		next := s.LastOffset + 1
		if s.EndIn(log.Epochs()) < next { // after an unclean election the log has other records there
			continue
		}
		x, err := readIndexes(ctx, t.o.Store, s)
		if err != nil && log.ReadableStart() >= log.LocalStart() { // the remedy below was applied
			break
		}
		if err != nil {
			return fmt.Errorf("restore the producer state, without which this replica refuses idempotent producers "+
				"(if the segment is lost permanently, delete the records before offset %d): %w", log.LocalStart(), &StoreError{s.SegmentName, err})
		}
		return log.RestoreProducers(x.Producers, next)
	}
	log.Producers().DoWithoutSnapshot()
	return nil
}
