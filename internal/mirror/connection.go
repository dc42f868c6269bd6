package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// A connection is a link's use of the source for one version of the mirror. Any change of the
// mirror replaces it.
type connection struct {
	link   *link
	o      *Options
	mirror *metadata.Mirror
	ctx    context.Context
	cancel context.CancelFunc
	// source is nil if the mirror does not connect to it. unusable says why.
	source   *source
	unusable error

	// failures end with the connection, so a late one of its goroutines is not its successor's.
	failures failures
	watcher  *watcher
	follower *follower
	lanes    *laneSet
	// rate is this broker's share of the mirror's throttle, bytes a second.
	rate     atomic.Int64
	throttle *ratelimit.Limiter
}

// newConnection starts what a mirror's state needs of the source. It does not wait for that.
func newConnection(l *link, m *metadata.Mirror) *connection {
	c := &connection{link: l, o: l.o, mirror: m}
	c.ctx, c.cancel = context.WithCancel(l.ctx)
	c.rate.Store(ratelimit.Unlimited)
	c.throttle = ratelimit.New(c.rate.Load)
	c.watcher, c.follower, c.lanes = newWatcher(c), newFollower(c), newLaneSet(c)
	c.failures.logger = l.logger
	if m.State == protocol.FailedOver {
		c.unusable = errors.New("it has failed over")
		return c
	}
	c.source, c.unusable = openSource(&m.MirrorSpec, l.o)
	if !m.State.IsStopped() {
		l.service.tasks.Go(c.follower.run)
	}
	if c.unusable != nil {
		c.failures.note("the client properties for the source cannot be used", c.unusable)
		return c
	}
	l.service.tasks.Go(func() {
		defer c.source.close()
		c.watcher.run()
	})
	return c
}

// interval returns the time between two looks at the source.
func (c *connection) interval() time.Duration {
	return time.Duration(cmp.Or(c.mirror.SyncMs, protocol.DefaultMirrorSyncMs)) * time.Millisecond
}

// shareThrottle gives this broker the share of the throttle that it leads of the partitions.
func (c *connection) shareThrottle(led, total int) {
	if c.mirror.Rate > 0 && led > 0 {
		c.rate.Store(max(1, int64(float64(c.mirror.Rate)*float64(led)/float64(total))))
	}
}

// sourceEpoch returns the highest leader epoch that a partition is known to have at the source, or
// -1.
func (c *connection) sourceEpoch(p *partition) int32 {
	p.mu.Lock()
	epoch := p.mu.batchEpoch
	p.mu.Unlock()
	if _, sp, err := c.watcher.survey().find(p.topic, p.key.Partition, p.state.Load().Mirrored); err == nil {
		return max(epoch, sp.epoch)
	}
	return epoch
}

// goneAfter is for how long the surveys must lack a partition, or have another topic id for it,
// before that is believed. A survey may be older than the partition, or from a broker that lags.
const goneAfter = 3 * time.Second

// The remedies for a partition whose source does not continue its log.
const (
	recopyRemedy = "Nothing was removed here. Delete the topic here to copy it again, or fail over to keep it."
	skipRemedy   = "Nothing was removed here. `ottla mirror resume %s --skip-deleted` discards this log, and continues at the source's log start."
)

// copy makes sure that a partition has a copier for the source's current leader, unless the source
// does not continue its log. The error says why it has to wait.
func (c *connection) copy(p *partition, leader replica.MirrorLeader, sourceEpoch int32) error {
	state, old, seen := p.state.Load(), p.copier.Load(), c.watcher.survey()
	t, sp, err := seen.find(p.topic, p.key.Partition, state.Mirrored)
	if err == nil && !t.id.IsZero() { // without an id, the topic may have been recreated
		err = checkSourceEpoch(leader, old, sp.epoch)
	}
	gone := errors.Is(err, errNoTopic) || errors.Is(err, errRecreated)
	if !gone {
		p.goneSince = time.Time{}
	} else if p.goneSince.IsZero() {
		p.goneSince = time.Now()
	}
	switch {
	case c.source == nil:
		return c.unusable
	case errors.Is(err, errNotSurveyed), gone && seen.at.Sub(p.goneSince) < goneAfter:
		c.watcher.lookSoon()
		return nil // the failures have a source that does not respond
	case errors.Is(err, errNoTopic):
		p.stopCopying()
		p.halt(protocol.SourceDeleted, "The source no longer has the topic. Delete it here too, or fail over to keep it.")
		return nil
	case gone:
		p.stopCopying()
		p.halt(protocol.SourceRecreated, "The source has deleted the topic and created another with its name. %s", recopyRemedy)
		return nil
	case err != nil:
		c.watcher.lookSoon()
		if old != nil && old.isCopying() { // it has its own errors
			return nil
		}
		return err
	}
	dir, _ := state.Directory(c.o.View.NodeID)
	key := c.lanes.keyFor(route{address: sp.address, dir: dir, byID: !t.id.IsZero()}, p)
	withoutEpoch := false
	if old != nil && old.lane.connection == c {
		ended := old.ended.Load()
		switch {
		case ended == nil && old.leader == leader && old.sourceEpoch == sp.epoch && old.lane.key == key:
			return nil
		case ended != nil && ended.needsSurvey && !seen.at.After(ended.at):
			return nil
		case ended == nil || !ended.outOfRange || ended.offset < sp.start:
		case ended.offset <= sp.end && !ended.again:
			withoutEpoch = true
		default:
			p.halt(protocol.SourceTruncated, "The source's log ends at offset %d, and does not continue this one at offset %d: it was truncated or recreated. %s",
				sp.end, ended.offset, recopyRemedy)
		}
	}
	p.stopCopying()
	tail, err := leader.Tail()
	m := state.Mirrored
	switch {
	case err != nil:
		return err
	case sourceEpoch > leader.Epoch:
		return fmt.Errorf("waiting for the controller to raise the leader epoch above the source's, %d", sourceEpoch)
	case tail.End < sp.start && (sp.start > m.Begin || tail.End > 0 && !m.Skip):
		p.halt(protocol.SourceDeleted, "The source has deleted offsets %d to %d before they were copied. "+skipRemedy, tail.End, sp.start-1, c.mirror.Name)
		return nil
	}
	next := &copier{p: p, leader: leader, key: topicpartition.ByID{TopicID: cmp.Or(t.id, p.key.TopicID), Partition: p.key.Partition}, sourceEpoch: sp.epoch, sourceStart: sp.start, withoutEpoch: withoutEpoch}
	if next.lane, err = c.lanes.get(key); err != nil {
		return err
	}
	p.forgetFailure()
	p.copier.Store(next)
	next.lane.add(next)
	return nil
}

// checkSourceEpoch fails if a survey names a source's leader that was replaced before it had the
// log's last batch. That leader would respond as if it had been truncated. The batches of a source
// that is a mirror itself do not show its elections, but the last copier does; it may be nil.
func checkSourceEpoch(leader replica.MirrorLeader, last *copier, surveyed int32) error {
	known := int32(-1)
	if tail, err := leader.Tail(); err == nil {
		known = tail.Epoch
	}
	if last != nil {
		known = max(known, last.sourceEpoch)
	}
	if 0 <= surveyed && surveyed < known {
		return fmt.Errorf("the source's metadata has leader epoch %d, after %d: a broker of the source is cut off from its controller, or the source has lost metadata",
			surveyed, known)
	}
	return nil
}
