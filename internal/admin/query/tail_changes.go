package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
)

// An Event is a change that a tail has met. It moves the partition's position From an offset To
// another.
type Event struct {
	Kind EventKind
	topicpartition.ByName
	From, To int64
}

// An EventKind says why a position has moved.
type EventKind int

// The kinds of events.
const (
	Added     EventKind = iota // the partition is new
	Recreated                  // another topic has the name now; the event has no partition
	Deleted                    // records were deleted before they were read
	Truncated                  // the log has lost records that were read
	Overrun                    // see TailOptions.MaxLag
)

func (e Event) String() string {
	switch e.Kind {
	case Added:
		return fmt.Sprintf("%s is a new partition; reading it from its start", e.ByName)
	case Recreated:
		return fmt.Sprintf("topic %s was deleted and created again; reading the new one from its start", e.Topic)
	case Truncated:
		return fmt.Sprintf("%s no longer reaches offset %d; reading on at offset %d", e.ByName, e.From, e.To)
	case Deleted:
		return fmt.Sprintf("%s: %s from offset %d on were deleted before they were read", e.ByName, humanize.Plural(e.To-e.From, "offset"), e.From)
	}
	return fmt.Sprintf("%s: skipped %s to catch up", e.ByName, humanize.Plural(e.To-e.From, "offset"))
}

// ErrRecreated is the failure of a range whose topic has been replaced.
var ErrRecreated = errors.New("the topic was deleted and created again")

func (t *Tail) move(c *cursor, to int64, why EventKind) {
	t.options.Notify(Event{why, c.ByName, c.at, to})
	c.at, c.epoch = to, -1
}

// refresh finds new leaders, partitions and topics. If it fails, the fetches tell why.
func (t *Tail) refresh() {
	ctx, cancel := context.WithTimeout(t.ctx, admin.Wait)
	defer cancel()
	adm := kadm.NewClient(t.reader.Fetcher.Client)
	m, _ := adm.Metadata(ctx, t.topics.Names()...)
	t.refreshed, t.stale = time.Now(), false
	for name, now := range m.Topics {
		before := t.topics[name]
		recreated := now.ID != before.ID && before.ID != kadm.TopicID{}
		switch {
		case now.Err != nil, t.past[now.ID], !recreated && len(now.Partitions) < len(before.Partitions): // or the broker lags
			continue
		case recreated:
			t.replace(now)
		default:
			t.topics[name] = now
			t.checkEpochs(ctx, adm, before)
		}
		for _, tp := range t.reader.query.partitionsOf(kadm.TopicDetails{name: now}) {
			if t.options.Follow && t.cursors[tp] == nil {
				if t.add(tp, 0, math.MaxInt64); !recreated {
					t.options.Notify(Event{Kind: Added, ByName: tp})
				}
			}
		}
	}
}

// replace forgets the topic whose name another one has taken.
func (t *Tail) replace(now kadm.TopicDetail) {
	for tp, c := range t.cursors {
		if tp.Topic == now.Topic && t.options.Follow {
			delete(t.cursors, tp)
		} else if tp.Topic == now.Topic {
			t.fail(c, ErrRecreated)
			c.broken = true
		}
	}
	if t.options.Follow {
		t.past[t.topics[now.Topic].ID], t.topics[now.Topic] = true, now
		t.options.Notify(Event{Kind: Recreated, ByName: topicpartition.ByName{Topic: now.Topic}})
	}
}

// checkEpochs asks new leaders whether they have all that was read (KIP-320). After an unclean
// election, other records may have taken those offsets.
func (t *Tail) checkEpochs(ctx context.Context, adm *kadm.Client, before kadm.TopicDetail) {
	var req kadm.OffsetForLeaderEpochRequest
	for partition, p := range before.Partitions {
		if c := t.cursors[topicpartition.ByName{Topic: before.Topic, Partition: partition}]; c != nil && c.epoch >= 0 && t.partition(c).LeaderEpoch > p.LeaderEpoch {
			req.Add(c.Topic, partition, c.epoch)
		}
	}
	if req == nil {
		return
	}
	ends, _ := adm.OffsetForLeaderEpoch(ctx, req) // without a response, locate still notices a log that is too short
	for partition, end := range ends[before.Topic] {
		if c := t.cursors[topicpartition.ByName{Topic: before.Topic, Partition: partition}]; c != nil && end.Err == nil && 0 <= end.EndOffset && end.EndOffset < c.at {
			t.truncate(c, end.EndOffset)
		}
	}
}

// truncate goes back to an offset. A range cannot be completed then, since its end is gone.
func (t *Tail) truncate(c *cursor, to int64) {
	if t.options.Follow {
		t.move(c, to, Truncated)
	} else {
		t.fail(c, fmt.Errorf("the log was truncated below offset %d: %w", c.at, kerr.OffsetOutOfRange))
		c.broken = true
	}
}

// isLost reports whether the cursor needs an offset that the partition has.
func (c *cursor) isLost() bool { return c.at < 0 || c.outOfRange }

// locate finds an offset for the cursors that are lost.
func (t *Tail) locate() {
	var lost []*cursor
	topics := kadm.TopicDetails{}
	for _, c := range t.cursors {
		if c.isLost() && !time.Now().Before(c.retryAt) {
			lost, topics[c.Topic] = append(lost, c), t.topics[c.Topic]
		}
	}
	if lost == nil {
		return
	}
	whole := (&Reader{Source: t.reader.Source}).Ranges(t.ctx, topics)
	for _, c := range lost {
		log := whole[c.ByName]
		switch c.outOfRange = false; {
		case log.Err != nil:
			t.fail(c, log.Err)
		case c.at < 0:
			c.at = log.To
		case c.at < log.Start:
			t.move(c, min(log.Start, c.to), Deleted)
		case c.at > log.End: // it may be another topic, in a cluster without topic ids
			t.truncate(c, log.Start)
		default: // a follower was behind
			c.retryAt = time.Now().Add(retryPause)
		}
		if c.at >= c.to {
			delete(t.cursors, c.ByName)
		}
	}
}
