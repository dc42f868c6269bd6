package rebalance

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"
)

// A group keeps rebalancing if one consumer causes rebalance after rebalance. How many there are in
// all says nothing: a rolling restart of 100 members causes 200, but each consumer leaves once.
//
// A consumer is a succession of members. One that joins succeeds one that has gone, if they have
// the same instance id, client id and host. So the members of one host, which often share a client
// id, are as many consumers as run at a time.

// A consumer's causes add up to its score. At churnScore it is reported: after three timeouts, six
// restarts or twelve requests.
const (
	timeoutScore, leaveScore, requestScore = 4, 2, 1
	churnScore                             = 12
)

const (
	// A score is forgotten after so long without another cause. With the default poll interval,
	// each timeout takes over five minutes, and rolling restarts are rarely less than that apart.
	timeoutMemory, otherMemory = 30 * time.Minute, 5 * time.Minute
	// settleTime is how long after a join or a leave members ask for rebalances in the normal
	// course of things, as they do with a cooperative assignor. It is also the least that a churn
	// lasts.
	settleTime = time.Minute
	// The bounds of a watch. It takes about 500 bytes for each consumer.
	maxConsumers, maxPerGroup = 4096, 64
)

// A Watch finds the groups that keep rebalancing. The zero value is ready for many goroutines.
type Watch struct {
	mu        sync.Mutex
	groups    map[string]*watched
	consumers int // of all groups
}

type watched struct {
	groupType string
	changed   time.Time // when a member last joined or went
	consumers []*consumer
}

type consumer struct {
	member   Member    // the latest, as of its join if that is known: a client may leave by another connection
	joined   time.Time // zero if that was long ago
	gone     time.Time // zero while it is a member
	leftMute bool      // it has left without a reason
	forgetAt time.Time

	score, times int
	last         Cause     // that has scored
	first, seen  time.Time // of the first and the last cause that has scored
}

// A Churn is a consumer that keeps its group rebalancing.
type Churn struct {
	Group, Type string
	Times       int       // that it has caused a rebalance
	Last        Cause     // the latest of those
	Since       time.Time // the first of those
}

// Note takes in a rebalance. It changes a cause of kind [Joined] to [Returned] where that applies.
func (w *Watch) Note(r *Rebalance) {
	w.mu.Lock()
	defer w.mu.Unlock()
	g := w.groups[r.Group]
	if g == nil {
		g = new(watched)
	}
	before := len(g.consumers)
	g.groupType = r.Type
	g.forget(r.Ended)
	for i := range r.Causes {
		g.note(r, &r.Causes[i])
	}
	if room := min(maxPerGroup, maxConsumers-w.consumers+before); len(g.consumers) > room {
		slices.SortStableFunc(g.consumers, func(a, b *consumer) int { return cmp.Or(cmp.Compare(b.score, a.score), b.forgetAt.Compare(a.forgetAt)) })
		g.consumers = slices.Delete(g.consumers, room, len(g.consumers))
	}
	w.store(r.Group, g, before)
}

// store keeps a group that had so many consumers before, unless it has none now.
func (w *Watch) store(name string, g *watched, before int) {
	if w.consumers += len(g.consumers) - before; len(g.consumers) == 0 {
		delete(w.groups, name)
		return
	}
	if w.groups == nil {
		w.groups = map[string]*watched{}
	}
	w.groups[name] = g
}

func (g *watched) forget(now time.Time) {
	g.consumers = slices.DeleteFunc(g.consumers, func(c *consumer) bool { return now.After(c.forgetAt) })
}

func (g *watched) note(r *Rebalance, cause *Cause) {
	var c *consumer
	switch cause.Kind {
	case Joined:
		g.changed, c = r.Ended, g.join(r.Began, cause)
	case Left, PollTimeout, SessionTimeout:
		g.changed, c = r.Ended, g.present(cause.Member)
		c.gone, c.leftMute = r.Began, cause.Kind == Left && cause.Reason == ""
		if cause.Kind != Left {
			c.add(timeoutScore, r.Began, *cause)
		} else if r.Members > 0 { // a job that runs alone, and ends, disturbs no other member
			c.add(leaveScore, r.Began, *cause)
		}
	case Subscription, Requested:
		if cause.Kind == Requested && r.Began.Sub(g.changed) <= settleTime {
			return
		}
		c = g.present(cause.Member)
		c.add(requestScore, r.Began, *cause)
	default:
		return
	}
	c.forgetAt = r.Ended.Add(timeoutMemory)
}

// present returns the consumer whose member this is, and adds one if there is none.
func (g *watched) present(m Member) *consumer {
	i := slices.IndexFunc(g.consumers, func(c *consumer) bool { return c.member.ID == m.ID && c.gone.IsZero() })
	if i < 0 {
		i, g.consumers = len(g.consumers), append(g.consumers, &consumer{member: m})
	}
	return g.consumers[i]
}

// join returns the consumer of a member that joins.
func (g *watched) join(at time.Time, cause *Cause) *consumer {
	m := cause.Member
	i := slices.IndexFunc(g.consumers, func(c *consumer) bool {
		return !c.gone.IsZero() && (c.member.ID == m.ID || m.Connection != nil && c.member.Connection == m.Connection)
	})
	isSameProcess := i >= 0
	if !isSameProcess {
		i = slices.IndexFunc(g.consumers, func(c *consumer) bool {
			return !c.gone.IsZero() && c.member.InstanceID == m.InstanceID && c.member.ClientID == m.ClientID && c.member.Host == m.Host
		})
	}
	if i < 0 {
		c := g.present(m)
		c.joined = at
		return c
	}
	c := g.consumers[i]
	// A member that exceeds its poll interval leaves, and joins at its next poll. Only Java's
	// classic consumer says why. Any other shows it by coming back from the same process, after it
	// had been a member for at least that interval.
	if isSameProcess && c.leftMute && m.PollInterval > 0 && c.gone.Sub(c.joined) >= m.PollInterval {
		if cause.Kind = Returned; c.times > 0 && c.seen.Equal(c.gone) { // the leave is not to score twice
			c.score, c.times = c.score-leaveScore, c.times-1
		}
		c.add(timeoutScore, c.gone, *cause)
	}
	c.member, c.joined, c.gone = m, at, time.Time{}
	return c
}

// add adds a cause to the score. The score starts again if the last cause was too long ago.
func (c *consumer) add(score int, at time.Time, cause Cause) {
	if c.times == 0 || at.Sub(c.seen) > c.memory(cause) {
		c.score, c.times, c.first = 0, 0, at
	}
	c.score, c.times, c.last, c.seen = c.score+score, c.times+1, cause, at
}

// memory returns for how long the score counts towards another cause. A leave without a reason may
// turn out to be a timeout, so it continues a score that timeouts have made.
func (c *consumer) memory(next Cause) time.Duration {
	if c.last.IsFailure() && (next.IsFailure() || next.Kind == Left && next.Reason == "") {
		return timeoutMemory
	}
	return otherMemory
}

// isChurning reports whether the score is high enough, and the causes still come. They have stopped
// after three times their mean distance.
func (c *consumer) isChurning(now time.Time) bool {
	return c.score >= churnScore && now.Sub(c.seen) <= max(settleTime, 3*c.seen.Sub(c.first)/time.Duration(c.times-1))
}

// Churns returns the groups that keep rebalancing, each with its worst consumer, the oldest churn
// first. It also frees what is too old to matter.
func (w *Watch) Churns(now time.Time) (all []Churn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, g := range w.groups {
		before := len(g.consumers)
		g.forget(now)
		w.store(name, g, before)
		var worst *consumer
		for _, c := range g.consumers {
			if c.isChurning(now) && (worst == nil || c.score > worst.score) {
				worst = c
			} else if c.score >= churnScore && !c.isChurning(now) {
				c.score, c.times = 0, 0 // a single later cause is not a new churn
			}
		}
		if worst != nil {
			all = append(all, Churn{name, g.groupType, worst.times, worst.last, worst.first})
		}
	}
	slices.SortFunc(all, func(a, b Churn) int { return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Group, b.Group)) })
	return all
}
