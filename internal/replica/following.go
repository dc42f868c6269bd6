package replica

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/replica/fetcher"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// A following is the [fetcher.Sink] of a replica that follows in one leader epoch. What to do with
// a response is up to state.Partition.
type following struct {
	p      *Partition
	epoch  int32
	source *leaderSource
	status *followStatus
	// verified says that the log is known to be a prefix of the leader's, see Partition.admit.
	verified bool
	// failingSince is the time of the first error since the last success; zero if there was none.
	failingSince time.Time
}

// Position implements [fetcher.Sink].
func (g *following) Position() (fetcher.Position, bool) { return g.p.position(g.epoch, g.verified) }

// Handle implements [fetcher.Sink].
func (g *following) Handle(ctx context.Context, told fetcher.Position, rp *kmsg.FetchResponseTopicPartition, syncTo int64) fetcher.Next {
	return g.report(g.handle(ctx, told, rp, syncTo))
}

// HandleSteady implements [fetcher.SteadySink]. The leader sends a steady partition only after a
// response that has settled all but the records, see [Feed]. So it needs no check but that such a
// response was admitted.
func (g *following) HandleSteady(ctx context.Context, told fetcher.Position, sp *protocol.SteadyPartition) fetcher.Next {
	if !g.verified || g.p.LogEndOffset() != told.Offset {
		return g.report(g.after(errFetchAgain))
	}
	g.received(len(sp.Records), sp.SyncTo)
	err := g.p.appendAsFollower(&g.source.group, g.epoch, sp.Records, sp.HighWatermark, sp.LogStartOffset)
	if err != nil {
		return g.report(g.after(g.requestVerification(ctx, told.Offset, len(sp.Records), err)))
	}
	return g.report(g.appended(len(sp.Records), sp.HighWatermark, sp.SyncTo))
}

// report notes for health what follows from a response, and returns that.
func (g *following) report(next fetcher.Next) fetcher.Next {
	if next.Stop {
		g.status.stopped.Store(true)
	} else if !next.Retry {
		g.status.failure.Set(nil)
	}
	return next
}

func (g *following) handle(ctx context.Context, told fetcher.Position, rp *kmsg.FetchResponseTopicPartition, syncTo int64) fetcher.Next {
	g.received(len(rp.RecordBatches), syncTo)
	err := kerr.ErrorForCode(rp.ErrorCode)
	action := g.p.next(g.epoch, err, rp.DivergingEpoch.EndOffset >= 0)
	if g.p.probing.Load() && action != state.Rest && action != state.Stop {
		return g.after(g.endProbe(ctx, rp))
	}
	switch action {
	case state.Append:
		if err = g.p.appendFetched(g, told, rp); err != nil {
			err = g.requestVerification(ctx, told.Offset, len(rp.RecordBatches), err)
		}
		if err == nil {
			return g.appended(len(rp.RecordBatches), rp.HighWatermark, syncTo)
		}
	case state.Truncate:
		err = g.p.truncate(g.epoch, told, EpochEnd{Epoch: rp.DivergingEpoch.Epoch, Offset: rp.DivergingEpoch.EndOffset}, rp.LogStartOffset)
	case state.Realign:
		err = g.realign(ctx, told)
	case state.StartBehind:
		g.startBehind(ctx, told, startMoved)
		return fetcher.Next{Stop: true}
	case state.Stop:
		return fetcher.Next{Stop: true}
	}
	if errors.Is(err, storage.ErrRemote) { // the logs diverge before the first local segment
		g.startBehind(ctx, told, leaderDiffers)
		return fetcher.Next{Stop: true}
	}
	return g.after(err)
}

// received counts bytes of a response, before they are appended. syncTo is that of the response.
func (g *following) received(bytes int, syncTo int64) {
	f := g.source
	f.bytes += bytes
	if syncTo == 0 && bytes > 0 && g.p.config.Load().syncsEachBatch() {
		f.flushing = append(f.flushing, g)
	}
}

// appended follows up on so many bytes from a leader with the high watermark hw, which may be none.
// The leader waits until the log is durable up to syncTo, unless that is 0.
func (g *following) appended(bytes int, hw, syncTo int64) (next fetcher.Next) {
	f := g.source
	if log := g.p.view.Load().log; syncTo > 0 && log != nil {
		f.group.SyncTo(log, syncTo)
		f.syncing = append(f.syncing, awaitedSync{g.p, log, syncTo})
	}
	if g.failingSince = (time.Time{}); bytes > 0 {
		f.appended = append(f.appended, g.p)
		next = g.throttle(bytes, hw)
	}
	to := f.kind.next(g.p.LogEndOffset() < hw, f.rates.add(g.p.topicID, bytes, f.group.Now()))
	if to != f.kind && next.Hold == nil {
		f.rerouted = append(f.rerouted, reroute{g, to})
	}
	return next
}

// throttle counts bytes that were fetched from a leader with the high watermark hw, and holds the
// replica back for as long as a throttle wants.
func (g *following) throttle(bytes int, hw int64) (next fetcher.Next) {
	t := g.p.throttleAt(hw)
	if t == nil {
		return next
	}
	now := time.Now()
	if t.Add(bytes, now); holdFor(t, now) > 0 {
		next.Hold = func(now time.Time) time.Duration {
			if t := g.p.throttleAt(hw); t != nil {
				return holdFor(t, now)
			}
			return 0
		}
	}
	return next
}

// after decides when to fetch again, after an error or none.
func (g *following) after(err error) fetcher.Next {
	switch {
	case err == nil:
		g.failingSince = time.Time{}
		return fetcher.Next{}
	case isOver(err):
		return fetcher.Next{Stop: true}
	case errors.Is(err, errFetchAgain):
		return fetcher.Next{Retry: true}
	}
	if g.failingSince.IsZero() {
		g.failingSince = time.Now()
	}
	s := g.p.set
	g.source.countError()
	g.status.failure.Set(err)
	log := s.logger.Warn
	if time.Since(g.failingSince) < 2*s.o.Fetch.Backoff {
		log = s.logger.Debug // the leader may not know yet that it leads
	}
	log("following a leader", "topic", g.p.topic, "partition", g.p.id, "leader", g.source.leader, "leaderEpoch", g.epoch, "error", err)
	return fetcher.Next{Retry: true}
}

// isOver reports whether a replica no longer follows in the leader epoch of its fetch. The metadata
// says how it goes on.
func isOver(err error) bool {
	var epoch *LeaderEpochError
	var offline *OfflineError
	return errors.As(err, &epoch) || errors.As(err, &offline) || errors.Is(err, ErrClosed) || errors.Is(err, storage.ErrClosed) ||
		isRemoved(err) || errors.Is(err, ErrOpening)
}

// realign makes the log of a follower fit its leader's, which does not have the offset where it
// ends. It goes by the leader's log start, not by what is on the leader's disk: else the follower
// would take the records in remote storage for deleted.
func (g *following) realign(ctx context.Context, told fetcher.Position) error {
	end, err := g.listOffset(ctx, LatestTimestamp)
	if err != nil {
		return err
	}
	start, err := g.listOffset(ctx, EarliestTimestamp)
	if err != nil {
		return err
	}
	return g.p.realign(g.epoch, told, start.Offset, end.Offset)
}

// listOffset asks the leader for an end of its log.
func (g *following) listOffset(ctx context.Context, timestamp int64) (FoundOffset, error) {
	return g.p.askOffset(ctx, g.source.leader, g.source.purpose, g.p.set.nodeID, g.epoch, timestamp)
}
