package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
)

// A Barrier is a read barrier on the metadata log: see [storage.Confirmer] for its use.
//
// It asks the active controller for a block of producer ids, and waits until the broker has applied
// the record of that block. A controller responds only when a majority has committed the record, so
// a deposed controller cannot, and all earlier changes precede the record in the log. Heartbeats
// and fetches show neither: a controller responds to them from its own state.
//
// AllocateProducerIds (KIP-730) is the one request of a broker that always commits a record and
// changes nothing that a client relies on. So the barrier is the same with the controllers of
// Apache Kafka and of every release of ottla. The block's 1,000 ids, out of 2^63, stay unused.
type Barrier struct {
	allocate func(ctx context.Context) (first int64, count int32, err error)
	view     *view.View
	logger   *slog.Logger
	failing  atomic.Bool // the last call failed; only the first failure and the recovery are logged
}

const (
	// barrierTimeout bounds a barrier. It is long enough for an election among the controllers.
	barrierTimeout = 10 * time.Second
	// barrierBackoff is the wait before a failed request is sent again.
	barrierBackoff = 250 * time.Millisecond
)

// NewBarrier returns the barrier of a broker.
func NewBarrier(l *Lifecycle) *Barrier {
	return &Barrier{allocate: l.allocateProducerIDs, view: l.view, logger: l.logger}
}

// Await implements [storage.Confirmer].Barrier.
func (b *Barrier) Await(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	next, err := b.commit(bounded)
	if err == nil {
		// NextProducerID only rises.
		if err = b.view.Await(bounded, func(img *metadata.Image) bool { return img.NextProducerID >= next }); err != nil {
			err = fmt.Errorf("apply the metadata up to a barrier, from offset %d: %w", b.view.Image().Offset, err)
		}
	}
	switch {
	case err == nil && b.failing.Swap(false):
		b.logger.Info("the controllers confirm this broker's metadata again: retention and compaction resume")
	case err != nil && ctx.Err() == nil && !b.failing.Swap(true):
		b.logger.Warn("retention and compaction wait: the controllers do not confirm that this broker's metadata is current "+
			"(check that a majority of them runs and is reachable, and that the disks of the metadata log have free space)", "error", err)
	}
	return err
}

// commit has the controllers commit a record, and returns the NextProducerID that it sets.
func (b *Barrier) commit(ctx context.Context) (next int64, err error) {
	for {
		known := b.view.Image()
		first, count, err := b.allocate(ctx)
		if err == nil && first < known.NextProducerID { // else the barrier would pass on an older record
			err = errors.New("the active controller lacks metadata that this broker has applied")
		}
		if err == nil {
			return first + int64(count), nil
		}
		if sleep.For(ctx, barrierBackoff) != nil {
			return 0, fmt.Errorf("commit a metadata barrier: %w: %w", ctx.Err(), err)
		}
	}
}
