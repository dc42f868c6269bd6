package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/replica/fetcher"
	"ottla/internal/storage"
)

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
