package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
	"ottla/internal/replica/fetcher"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// A following is the [fetcher.Sink] of a replica that follows in one leader epoch. What to do with
// a response is up to state.Partition.
type following struct {
	follower *follower
	epoch    int32
	source   *leaderSource
	status   *followStatus
	// verified says that the log is known to be a prefix of the leader's, see follower.admit.
	verified bool
	// failingSince is the time of the first error since the last success; zero if there was none.
	failingSince time.Time
}

// Position implements [fetcher.Sink].
func (g *following) Position() (fetcher.Position, bool) {
	return g.follower.position(g.epoch, g.verified)
}

// Handle implements [fetcher.Sink].
func (g *following) Handle(ctx context.Context, told fetcher.Position, rp *kmsg.FetchResponseTopicPartition, syncTo int64) fetcher.Next {
	return g.report(g.handle(ctx, told, rp, syncTo))
}

// HandleSteady implements [fetcher.SteadySink]. The leader sends a steady partition only after a
// response that has settled all but the records, see [Feed]. So it needs no check but that such a
// response was admitted.
func (g *following) HandleSteady(ctx context.Context, told fetcher.Position, sp *protocol.SteadyPartition) fetcher.Next {
	if !g.verified || g.follower.LogEndOffset() != told.Offset {
		return g.report(g.after(errFetchAgain))
	}
	g.received(len(sp.Records), sp.SyncTo)
	err := g.follower.appendAsFollower(&g.source.group, g.epoch, sp.Records, sp.HighWatermark, sp.LogStartOffset)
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
	action := g.follower.next(g.epoch, err, rp.DivergingEpoch.EndOffset >= 0)
	if g.follower.probing.Load() && action != state.Rest && action != state.Stop {
		return g.after(g.endProbe(ctx, rp))
	}
	switch action {
	case state.Append:
		if err = g.follower.appendFetched(g, told, rp); err != nil {
			err = g.requestVerification(ctx, told.Offset, len(rp.RecordBatches), err)
		}
		if err == nil {
			return g.appended(len(rp.RecordBatches), rp.HighWatermark, syncTo)
		}
	case state.Truncate:
		err = g.follower.truncate(g.epoch, told, EpochEnd{Epoch: rp.DivergingEpoch.Epoch, Offset: rp.DivergingEpoch.EndOffset}, rp.LogStartOffset)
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
	if syncTo == 0 && bytes > 0 && g.follower.config.Load().syncsEachBatch() {
		f.flushing = append(f.flushing, g)
	}
}

// appended follows up on so many bytes from a leader with the high watermark hw, which may be none.
// The leader waits until the log is durable up to syncTo, unless that is 0.
func (g *following) appended(bytes int, hw, syncTo int64) (next fetcher.Next) {
	f := g.source
	if log := g.follower.view.Load().log; syncTo > 0 && log != nil {
		f.group.SyncTo(log, syncTo)
		f.syncing = append(f.syncing, awaitedSync{g.follower, log, syncTo})
	}
	if g.failingSince = (time.Time{}); bytes > 0 {
		f.appended = append(f.appended, g.follower)
		next = g.throttle(bytes, hw)
	}
	to := f.kind.next(g.follower.LogEndOffset() < hw, f.rates.add(g.follower.topicID, bytes, f.group.Now()))
	if to != f.kind && next.Hold == nil {
		f.rerouted = append(f.rerouted, reroute{g, to})
	}
	return next
}

// throttle counts bytes that were fetched from a leader with the high watermark hw, and holds the
// replica back for as long as a throttle wants.
func (g *following) throttle(bytes int, hw int64) (next fetcher.Next) {
	t := g.follower.throttleAt(hw)
	if t == nil {
		return next
	}
	now := time.Now()
	if t.Add(bytes, now); holdFor(t, now) > 0 {
		next.Hold = func(now time.Time) time.Duration {
			if t := g.follower.throttleAt(hw); t != nil {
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
	s := g.follower.set
	g.source.countError()
	g.status.failure.Set(err)
	log := s.logger.Warn
	if time.Since(g.failingSince) < 2*s.o.Fetch.Backoff {
		log = s.logger.Debug // the leader may not know yet that it leads
	}
	log("following a leader", "topic", g.follower.topic, "partition", g.follower.id, "leader", g.source.leader, "leaderEpoch", g.epoch, "error", err)
	return fetcher.Next{Retry: true}
}

// isOver reports whether a replica no longer follows in the leader epoch of its fetch. The metadata
// says how it goes on.
func isOver(err error) bool {
	isGone := errors.As(err, new(*OfflineError)) || errors.Is(err, ErrClosed) || errors.Is(err, storage.ErrClosed) || isRemoved(err)
	return isGone || errors.As(err, new(*LeaderEpochError)) || errors.Is(err, ErrOpening)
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
	return g.follower.realign(g.epoch, told, start.Offset, end.Offset)
}

// listOffset requests the offset of a timestamp from the leader.
func (g *following) listOffset(ctx context.Context, timestamp int64) (FoundOffset, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 9, g.follower.set.nodeID
	if timestamp == EarliestPendingTimestamp {
		req.Version = 11
	}
	topic, partition := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp, partition.CurrentLeaderEpoch = g.follower.id, timestamp, g.epoch
	topic.Topic, topic.Partitions = g.follower.topic, append(topic.Partitions, partition)
	req.Topics = append(req.Topics, topic)
	answer, err := g.follower.set.o.Fetch.Call(ctx, g.source.leader, g.source.purpose, req)
	if err != nil {
		return nothingFound, err
	}
	resp := answer.(*kmsg.ListOffsetsResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nothingFound, fmt.Errorf("broker %d's response to ListOffsets names %d topics instead of one partition", g.source.leader, len(resp.Topics))
	}
	found := resp.Topics[0].Partitions[0]
	return FoundOffset{found.Offset, found.Timestamp, found.LeaderEpoch}, kerr.ErrorForCode(found.ErrorCode)
}

// startBehind has a follower's log begin behind what the leader has in remote storage only. That is
// read there, which may take long, so other replicas are followed meanwhile. told is what the
// leader was told of the log.
func (g *following) startBehind(ctx context.Context, told fetcher.Position, reason truncationReason) {
	f := g.source
	f.set.start(func() {
		backoff := sleep.Backoff{Min: fetcher.FirstBackoff, Max: f.set.o.Fetch.Backoff}
		for {
			err := g.takeUp(ctx, told, reason)
			if err == nil {
				// The leader epoch may have changed by now. Only the worker knows the latest.
				g.follower.dir.Load().do(func() { f.set.fetchers.follow(g.follower) })
				return
			}
			if isOver(err) {
				return
			}
			f.countError()
			g.status.failure.Set(err)
			f.set.logger.Warn("rebuilding a follower's log from remote storage", "topic", g.follower.topic, "partition", g.follower.id, "leader", f.leader, "error", err)
			if backoff.Wait(ctx) != nil {
				return
			}
		}
	})
}

// takeUp asks the leader where its local log begins, and remote storage for what was known by then.
// Source: Kafka's TierStateMachine.
func (g *following) takeUp(ctx context.Context, told fetcher.Position, reason truncationReason) error {
	f := g.source
	log, err := g.follower.logIn(g.epoch)
	if err != nil {
		return err
	}
	if f.set.o.Remote == nil {
		return errNoRemote
	}
	start, err := g.listOffset(ctx, EarliestTimestamp)
	if err != nil {
		return err
	}
	here, err := g.listOffset(ctx, EarliestLocalTimestamp)
	if err != nil {
		return err
	}
	if f.set.o.Fetch.BehindCopied() {
		if pending, err := g.listOffset(ctx, EarliestPendingTimestamp); err == nil && pending.Offset > here.Offset {
			here = pending
		}
	}
	withoutPast := truncation{reason: reason, offset: here.Offset, restart: true}
	if here.Offset <= start.Offset { // nothing is in remote storage only, by now
		return g.follower.restart(g.epoch, told, withoutPast)
	}
	epoch, err := g.epochBefore(ctx, here)
	if err != nil {
		return err
	}
	past, next, err := f.set.o.Remote.Past(ctx, log, here.Offset-1, epoch)
	if err == nil && past.Epochs == nil {
		return g.follower.restart(g.epoch, told, withoutPast)
	}
	if err == nil && g.follower.missesMarker(past, next) {
		past, next, err = g.pastAtRemoteEnd(ctx, log)
	}
	if err != nil {
		return err
	}
	past.Start = start.Offset
	f.set.logger.Info("rebuilding a follower's log from remote storage", "topic", g.follower.topic, "partition", g.follower.id, "offset", next, "logStartOffset", past.Start)
	return g.follower.restart(g.epoch, told, truncation{reason: reason, offset: next, restart: true, past: &past})
}

// pastAtRemoteEnd returns what remote storage knows as of its end, and that offset. Compaction
// removes no marker from there on, unless it did before the topic had remote storage.
func (g *following) pastAtRemoteEnd(ctx context.Context, log *storage.Log) (past storage.Past, next int64, err error) {
	f := g.source
	last, err := g.listOffset(ctx, LatestTieredTimestamp)
	if err != nil {
		return past, 0, err
	}
	if last.Offset >= 0 { // else the leader has yet to learn what is there
		if past, next, err = f.set.o.Remote.Past(ctx, log, last.Offset, last.LeaderEpoch); err != nil || !g.follower.missesMarker(past, next) {
			return past, next, err
		}
	}
	return past, 0, errors.New("remote storage ends within a transaction whose marker the leader may have removed: " +
		"waiting until the leader has copied more, which needs remote.log.copy.disable=false")
}

// epochBefore returns the leader epoch of the record before one that the leader has found.
func (g *following) epochBefore(ctx context.Context, found FoundOffset) (int32, error) {
	f := g.source
	if found.LeaderEpoch <= 0 {
		return found.LeaderEpoch, nil
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version, req.ReplicaID = 4, f.set.nodeID
	topic, partition := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	partition.Partition, partition.CurrentLeaderEpoch, partition.LeaderEpoch = g.follower.id, g.epoch, found.LeaderEpoch-1
	topic.Topic, topic.Partitions = g.follower.topic, append(topic.Partitions, partition)
	req.Topics = append(req.Topics, topic)
	answer, err := f.set.o.Fetch.Call(ctx, f.leader, f.purpose, req)
	if err != nil {
		return 0, err
	}
	resp := answer.(*kmsg.OffsetForLeaderEpochResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("the leader's response to OffsetForLeaderEpoch names %d topics instead of one partition", len(resp.Topics))
	}
	end := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(end.ErrorCode); err != nil {
		return 0, err
	}
	if end.EndOffset == found.Offset {
		return end.LeaderEpoch, nil
	}
	return found.LeaderEpoch, nil
}
