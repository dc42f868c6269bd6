package mirror

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/fetcher"
)

// Compaction may remove a log's last batches. No fetch then reaches the source's high watermark,
// although consumers have committed that offset. The copy must end there too, or new records would
// get offsets that these consumers skip after a promotion. So it gets a batch without records at
// the last offset, as compaction leaves one elsewhere.
//
// No response says that a log ends in a gap. It lacks a partition's batches also if it is full, is
// throttled, or has not waited for tiered storage. So a lane's empty responses only raise the
// question, and fetches for that partition alone settle it.

// gapProof is for how long all responses on a lane must be empty.
const gapProof = 15 * time.Second

// mayEndInGap reports whether an empty response may show a gap in a topic with these settings.
func mayEndInGap(settings map[string]string) bool {
	return strings.Contains(settings["cleanup.policy"], "compact") && settings["remote.storage.enable"] != "true"
}

// tailGaps finds the partitions of a lane that get no more batches, although their logs at the
// source go on. Only the fetcher's goroutine uses it. The zero value is ready.
type tailGaps struct {
	behind map[topicpartition.ByID]target
	since  time.Time // of the first empty response after the last reason for doubt; zero if none
}

// A target is the source's high watermark, which a copier was below when it last got a response.
type target struct {
	copier *copier
	end    int64
}

// doubt begins the proof of all gaps again.
func (g *tailGaps) doubt() { g.since = time.Time{} }

// note takes in a partition's part of a response. A session leaves the partition out of later ones
// until it has news.
func (g *tailGaps) note(c *copier, told fetcher.Position, rp *kmsg.FetchResponseTopicPartition) {
	switch t := (target{c, rp.HighWatermark}); {
	case t.end <= told.Offset || rp.ErrorCode != 0:
		delete(g.behind, c.key)
	case g.behind[c.key] != t:
		if g.behind == nil {
			g.behind = map[topicpartition.ByID]target{}
		}
		g.behind[c.key] = t
		g.doubt()
	}
}

// noteEmpty takes in a response without any batch, and has copiers skip the gaps that are proven
// by then. revise is that of [fetcher.Source].
func (g *tailGaps) noteEmpty(ctx context.Context, revise func(topicpartition.ByID, fetcher.Next)) {
	if g.since.IsZero() {
		g.since = time.Now()
	}
	if time.Since(g.since) < gapProof {
		return
	}
	for key, t := range g.behind {
		c := t.copier
		switch cleanups := *c.lane.connection.watcher.cleanups.Load(); {
		case c.p.copier.Load() != c || c.ended.Load() != nil || c.isCopying() && c.leader.LogEndOffset() >= t.end:
			delete(g.behind, key)
		case cleanups[c.p.topic].mayEndInGap:
			if epoch, ok := c.confirmGap(ctx, t.end); ok {
				delete(g.behind, key)
				revise(key, c.skipTo(t.end, epoch))
			} else {
				g.doubt()
			}
		default: // it is more likely that the source cannot read the records
			c.p.unsent.Store(&unsentRange{c.leader.LogEndOffset(), t.end})
		}
	}
}

// An unsentRange is the offsets at the end of the source's log for which that sends no batch, and
// which cannot be shown to be a gap.
type unsentRange struct{ from, to int64 }

// describeUnsent adds a problem to a row that still lacks just such a range.
func (p *partition) describeUnsent(row *protocol.MirrorPartition) {
	if r := p.unsent.Load(); r != nil && row.End == r.from && row.SourceEnd == r.to {
		row.Problem, row.Message = protocol.MirrorBlocked, fmt.Sprintf("The source sends no batch from offset %d on, although its log ends at %d. "+
			"Check its storage. If an earlier compaction has removed the log's last batches, write a record there.", r.from, r.to)
	}
}

// confirmGap reports whether the source has no batch between the log's end and end, which is still
// its high watermark. epoch is the leader epoch that the gap ends in, or -1 if the source has none.
// It holds up the lane, which has been idle, for tieredWait.
func (c *copier) confirmGap(ctx context.Context, end int64) (epoch int32, ok bool) {
	source := c.lane.connection.source
	t, p, surveyErr := c.lane.connection.watcher.survey().find(c.p.topic, c.key.Partition, c.p.state.Load().Mirrored)
	tail, err := c.leader.Tail()
	if surveyErr != nil || err != nil || p.epoch != c.sourceEpoch {
		return 0, false
	}
	lacks := func(offset int64, wait time.Duration) bool {
		got, err := source.fetchOnce(ctx, &protocol.FetchMirrorSourceRequest{Topic: c.p.topic, Partition: c.key.Partition, Offset: offset}, t, p, wait)
		return err == nil && got.isEmpty() && got.end == end
	}
	// A source that repairs its log may have batches behind a range for which its responses are
	// empty. One that is not Apache Kafka may have tiered storage by settings of its own.
	if !lacks(end-1, 0) || !lacks(min(max(tail.End, c.sourceStart), end-1), tieredWait) {
		return 0, false
	}
	epoch, err = source.epochAt(ctx, topicpartition.ByName{Topic: c.p.topic, Partition: c.key.Partition}, p, end-1, tail.Epoch)
	return epoch, err == nil && c.p.copier.Load() == c
}

// epochAt returns the leader epoch of an offset, which is at least oldest; -1 if the source has
// none. With an earlier epoch the next fetch would find that the logs diverge. With a later one it
// would after the next election, when the source forgets an epoch that has no records.
func (s *source) epochAt(ctx context.Context, tp topicpartition.ByName, p *sourcePartition, offset int64, oldest int32) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	low, high := max(oldest, 0), p.epoch
	for low < high {
		middle := low + (high-low)/2
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.ReplicaID, req.Topics = -1, []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic: tp.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: tp.Partition, CurrentLeaderEpoch: p.epoch, LeaderEpoch: middle}},
		}}
		resp, err := req.RequestWith(ctx, s.client.Broker(int(p.leader)))
		if err != nil {
			return 0, err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return 0, errNotOnePartition
		}
		switch got := &resp.Topics[0].Partitions[0]; {
		case got.ErrorCode != 0:
			return 0, kerr.ErrorForCode(got.ErrorCode)
		case got.EndOffset > offset, got.EndOffset < 0: // the latter is later than all in the log
			high = middle
		default:
			low = middle + 1
		}
	}
	return high, nil
}

// skipTo has the log end at the source's high watermark, before which that has no more batches.
func (c *copier) skipTo(end int64, epoch int32) fetcher.Next {
	c.p.copying <- struct{}{}
	defer func() { <-c.p.copying }()
	at, ok := c.positionLocked()
	if !ok || c.p.copier.Load() != c {
		return fetcher.Next{Stop: true}
	}
	if c.overlap != nil { // the log's last batch is within the gap
		at.Offset++
	}
	var filler []byte
	if at.Offset < end {
		filler = record.NewBuilder(nil, record.BatchOptions{BaseOffset: end - 1, LeaderEpoch: epoch}).Bytes()
	}
	return c.append(at, filler, end)
}

// fills reports whether skipTo may have written filler in place of a batch. Each replica of the
// source compacts by itself, so its next leader may still have that. After a reversal it is the
// source that has the filler.
func fills(filler, batch *record.Header) bool {
	return filler.Count == 0 && filler.LastOffsetDelta == 0 && filler.ProducerID < 0 && filler.NextOffset() == batch.NextOffset()
}
