package broker

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// A follower's session is cheaper than a consumer's in three ways.
//
//   - A partition whose follower keeps up is served by its [replica.Feed], and sent as a
//     [protocol.SteadyPartition].
//   - The next request does not name those partitions. It acknowledges them by their number, and
//     the session advances each as if it had been named.
//   - A high watermark travels with its partition's next records. If there are none, the follower
//     gets it within twice the maximum wait time of its fetches.

// steadyState is what a session remembers of a follower's partition. session.mu guards it.
type steadyState struct {
	feed   *replica.Feed    // nil if the next fetch needs the general path
	sentTo storage.Position // where the records of the last response have ended
}

// A steadyResult is a steady partition of a response.
type steadyResult struct {
	part *fetchPartition
	feed *replica.Feed
	replica.FeedResult
	bytes  int   // of records
	synced int64 // what the follower's acknowledgement means
}

// A steadyWork is the part of a fetchWork for steady partitions.
type steadyWork struct {
	round   replica.Round
	results []steadyResult
	encoded []byte
}

func (w *steadyWork) reset() {
	clear(w.results)
	w.results, w.encoded = w.results[:0], w.encoded[:0]
}

// beginRound reports whether feeds may serve the partitions that are about to be read. If so, the
// round has to be ended.
func (f *fetching) beginRound(now time.Time) bool {
	return f.takesSteady && f.session.kept && f.incremental() && f.img.AllOttla() &&
		f.steady.round.Begin(f.broker.Replicas, f.replica, f.req.ReplicaState.Epoch, now)
}

// lookSteady is look by the partition's feed. It reports whether that could serve the fetch.
func (f *fetching) lookSteady(c *candidate) bool {
	if c.feed == nil || c.want.offset != c.sentTo.Offset {
		return false
	}
	c.part.rearm() // before the read, so that no news is missed
	w, start := &f.steady, len(f.steady.encoded)
	w.encoded = protocol.BeginSteady(w.encoded)
	header := len(w.encoded)
	encoded, r, ok := c.feed.Continue(w.encoded, &w.round, &replica.FeedFetch{
		From: c.sentTo, LeaderEpoch: c.want.leaderEpoch, LastFetchedEpoch: c.want.lastFetchedEpoch,
		LogStartOffset: c.want.logStartOffset, SyncedOffset: c.want.synced, MaxBytes: min(int(c.want.maxBytes), f.left),
	})
	bytes, asksToSync := len(encoded)-header, r.SyncTo > 0 && r.SyncTo != c.sentSyncTo
	tells := r.HighWatermark != c.sentHighWatermark && (f.tellsHighWatermarks || f.broker.rackAware)
	if !ok || bytes == 0 && !asksToSync && !tells {
		w.encoded = encoded[:start]
		return ok
	}
	p := protocol.SteadyPartition{
		TopicID: c.want.topicID, Partition: c.want.partition,
		HighWatermark: r.HighWatermark, LogStartOffset: r.LogStartOffset, SyncTo: r.SyncTo, NextOffset: r.End.Offset,
	}
	p.Finish(encoded[start:])
	w.encoded, w.results = encoded, append(w.results, steadyResult{c.part, c.feed, r, bytes, p.SyncedOffset(c.want.synced)})
	if tells && f.broker.rackAware {
		f.deadline = earlier(f.deadline, f.now.Add(highWatermarkDelay))
	}
	f.urgent = f.urgent || asksToSync
	f.bytes += bytes
	f.left -= bytes
	return true
}

// addSteady adds the steady partitions to the frame, and notes what the follower has to
// acknowledge.
func (f *fetching) addSteady() {
	w, s := &f.steady, f.session
	f.frame.Steady = w.encoded
	for i := range w.results {
		w.results[i].feed.Partition().CountSent(w.results[i].bytes, f.replica)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range w.results {
		r := &w.results[i]
		p := r.part
		p.sentHighWatermark, p.sentSyncTo, p.sentTo, p.unacknowledged = r.HighWatermark, r.SyncTo, r.End, true
		s.mu.steady = append(s.mu.steady, sentSteady{p, r.End.Offset, r.synced})
	}
	if f.tellsHighWatermarks {
		s.mu.toldHighWatermarks = time.Now()
	}
}

// A sentSteady is a steady partition that was sent, with what its acknowledgement means.
type sentSteady struct {
	part           *fetchPartition
	offset, synced int64
}

// errAcknowledged says that leader and follower disagree on what a request acknowledges. The
// follower begins a new session, in which it names all its partitions.
var errAcknowledged = errors.New("a follower's fetch acknowledges other partitions than it was sent")

// acknowledgeLocked advances the steady partitions of the last response that a request has neither
// named nor forgotten. After an error it has advanced none.
func (s *session) acknowledgeLocked(req *kmsg.FetchRequest) error {
	count, _ := protocol.Acknowledged(req)
	implied := 0
	for _, sent := range s.mu.steady {
		if sent.part.unacknowledged {
			implied++
		}
	}
	if implied != count {
		return fmt.Errorf("%w: %d, and not %d: %w", errAcknowledged, count, implied, kerr.InvalidFetchSessionEpoch)
	}
	for _, sent := range s.mu.steady {
		p := sent.part
		if p.unacknowledged && (p.want.offset != sent.offset || p.want.synced != sent.synced) {
			p.want.offset, p.want.synced = sent.offset, sent.synced
			s.advancedLocked(p)
		}
		p.unacknowledged = false
	}
	clear(s.mu.steady)
	s.mu.steady = s.mu.steady[:0]
	return nil
}

// advancedLocked marks a partition of which the client has reported a position.
func (s *session) advancedLocked(p *fetchPartition) {
	s.queueLocked(p)
	if s.privileged && !p.awaitsHighWatermark {
		p.awaitsHighWatermark = true
		s.mu.uncommitted = append(s.mu.uncommitted, p)
	}
}

// markHighWatermarks marks the partitions of a follower whose high watermark may have moved since
// it was sent. It does so only at the deadline of a fetch, or maxWait after a response has had
// them, and reports whether it has.
func (s *session) markHighWatermarks(now, deadline time.Time, maxWait time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Before(deadline) && now.Sub(s.mu.toldHighWatermarks) < maxWait {
		return false
	}
	kept := s.mu.uncommitted[:0]
	for _, p := range s.mu.uncommitted {
		if p.awaitsHighWatermark = !p.gone && p.sentHighWatermark < p.want.offset; p.awaitsHighWatermark {
			s.queueLocked(p)
			kept = append(kept, p)
		}
	}
	clear(s.mu.uncommitted[len(kept):])
	s.mu.uncommitted = kept
	return true
}
