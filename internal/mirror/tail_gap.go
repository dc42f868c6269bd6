package mirror

import (
	"context"
	"strings"
	"time"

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
// throttled, or has not waited for tiered storage. Only the absence of all these is a proof.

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
		case !cleanups[c.p.topic].mayEndInGap:
		case c.sourceLacks(ctx, t.end-1):
			delete(g.behind, key)
			revise(key, c.skipTo(t.end))
		default:
			g.doubt()
		}
	}
}

// sourceLacks reports whether the source has no batch from an offset on. A source that repairs its
// log may have batches behind a range for which its responses are empty.
func (c *copier) sourceLacks(ctx context.Context, offset int64) bool {
	conn := c.lane.connection
	t, p, err := conn.watcher.survey().find(c.p.topic, c.key.Partition, c.p.state.Load().Mirrored)
	if err != nil {
		return false
	}
	batches, throttled, err := conn.source.fetchOnce(ctx, &protocol.FetchMirrorSourceRequest{Topic: c.p.topic, Partition: c.key.Partition, Offset: offset}, t, p, 0)
	return err == nil && !throttled && len(batches) == 0
}

// skipTo has the log end at the source's high watermark, before which that has no more batches.
func (c *copier) skipTo(end int64) fetcher.Next {
	at, ok := c.Position()
	if !ok {
		return fetcher.Next{Stop: true}
	}
	if c.overlap != nil { // the log's last batch is within the gap
		at.Offset++
	}
	var empty []byte
	if at.Offset < end {
		// The epoch of the removed batch is not known. With one that is too low, the next fetch
		// would find that the logs diverge. The source's current epoch ends where its log does.
		empty = record.NewBuilder(nil, record.BatchOptions{BaseOffset: end - 1, LeaderEpoch: c.sourceEpoch}).Bytes()
	}
	return c.append(at, empty, end)
}
