//go:build slow

package system

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// memberSession is the session timeout and the rebalance timeout of all members.
	memberSession = 3 * time.Second
	pollInterval  = 400 * time.Millisecond
)

// A consumerGroup is what the members of one group were assigned, and have committed.
type consumerGroup struct {
	*run
	name    string
	topics  []string
	offsets []*groupOffset // of the partitions that the topics had when the group began

	mu      sync.Mutex
	tenures []*tenure
	lastErr error // of a heartbeat
}

// A tenure is the time for which one member believes without a break that it owns a partition.
type tenure struct {
	*groupOffset
	assigned time.Time // when the member heard of it

	// Guarded by consumerGroup.mu.
	owner    membership // as of its last commit
	accepted []interval // its commits
}

// An interval is the time from a request to its response.
type interval struct{ from, to time.Time }

// A membership is how a member names itself in requests.
type membership struct {
	id       string
	instance *string // nil unless the member is static
	epoch    int32   // or the generation of a classic group
}

// A member is one consumer. It reads no records: consume does that.
type member struct {
	*client
	membership
	group   *consumerGroup
	rng     *rand.Rand
	classic bool // it speaks the protocol before KIP-848
	owned   map[*groupOffset]*tenure
	// assignment is the last one of KIP-848. It may name partitions that were added to a topic.
	assignment []kmsg.ConsumerGroupHeartbeatRequestTopic
	// upToDate is set while a plain heartbeat will do: the member has an assignment, and the
	// coordinator knows that.
	upToDate bool
}

func drawGroup(d *draw) string {
	return fmt.Sprintf("%s also=%s protocol=%s", drawConsume(d), pick(d, d.topics...).text("name"), pick(d, "classic", "consumer", "mixed")) +
		when(d.chance(25), " static=true")
}

// consumeInGroup has members of a new consumer group share a topic and the topic "also". Their
// "protocol" is classic, consumer (KIP-848) or mixed. With "static" they have instance ids. Members
// join, commit, leave, and fall silent for longer than their session. Those that have left or were
// silent commit once more, as if they still owned their partitions.
//
// No partition may have two owners whose commits are both accepted. When the cluster has settled,
// each partition must get an owner, and all earlier owners must be fenced.
func consumeInGroup(r *run, s step) {
	g := &consumerGroup{run: r, name: fmt.Sprint("members-", r.newClient().number)}
	g.topics = slices.Compact([]string{s.text("topic"), cmp.Or(s.text("also"), s.text("topic"))})
	for _, name := range g.topics {
		for _, p := range r.topic(name).allPartitions() {
			g.offsets = append(g.offsets, r.history.newGroupOffset(g.name, p))
		}
	}
	var slots sync.WaitGroup
	for slot := range 3 {
		rng := rand.New(rand.NewPCG(s.rand().Uint64(), uint64(slot)))
		slots.Go(func() {
			end := time.Now().Add(s.duration("for"))
			for r.sleep(upTo(rng, memberSession)) && time.Now().Before(end) && !g.lostTopic() {
				m := g.newMember(s, slot, rng)
				m.live(min(time.Until(end), upTo(rng, 3*memberSession)))
				m.close()
			}
		})
	}
	slots.Wait()
	g.checkOwners()
	r.leaveForRest(func() { g.takeOver(s) })
}

func upTo(rng *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(most) + 1))
}

// lostTopic reports whether a topic was deleted. Commits name a topic, and may reach its successor.
func (g *consumerGroup) lostTopic() bool {
	return slices.ContainsFunc(g.offsets, func(o *groupOffset) bool { return g.history.isDeleted(o.partition) })
}

func (g *consumerGroup) isJudged() bool { return !g.history.isBeyondBudget() && !g.lostTopic() }

func (g *consumerGroup) newMember(s step, slot int, rng *rand.Rand) *member {
	m := &member{client: g.newClient(), group: g, rng: rng, owned: map[*groupOffset]*tenure{}}
	m.classic = s.text("protocol") == "classic" || s.text("protocol") == "mixed" && rng.IntN(2) == 0
	if s.bool("static") {
		m.instance = new(fmt.Sprint("instance-", slot))
	}
	return m
}

// live has the member work for some time, and then leave, fall silent for a while, or vanish.
func (m *member) live(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !m.group.lostTopic() && m.poll(); {
	}
	switch m.rng.IntN(3) {
	case 0:
		left := m.leave() == nil
		// Only the coordinator's memory knows that a classic member has left, as in Apache Kafka.
		if m.commitOwned() > 0 && left && !m.classic && m.group.isJudged() {
			m.fail("fenced", "%s accepts a commit of %s, which has left", m.group.name, m.id)
		}
	case 1:
		m.sleep(memberSession + upTo(m.rng, memberSession))
		m.commitOwned()
	}
}

// poll keeps the member in its group, commits an offset in each partition that it owns, and waits
// for pollInterval. It reports whether the run goes on.
func (m *member) poll() bool {
	heartbeat := m.consumerHeartbeat
	if m.classic {
		heartbeat = m.classicHeartbeat
	}
	if err := heartbeat(); err != nil {
		m.group.mu.Lock()
		m.group.lastErr = err
		m.group.mu.Unlock()
	}
	m.commitOwned()
	return m.sleep(pollInterval)
}

// own replaces the member's partitions. The tenures of those that it keeps go on.
func (m *member) own(assigned func(*partition) bool) {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	for _, o := range m.group.offsets {
		switch {
		case !assigned(o.partition):
			delete(m.owned, o)
		case m.owned[o] == nil:
			m.owned[o] = &tenure{groupOffset: o, owner: m.membership, assigned: time.Now()}
			m.group.tenures = append(m.group.tenures, m.owned[o])
		}
	}
}

// commitOwned returns how many of the commits were accepted.
func (m *member) commitOwned() (accepted int) {
	for _, t := range m.owned {
		if m.group.commit(m.client, t, m.membership) {
			accepted++
		}
	}
	return accepted
}

// commit sends one commit in the name of a tenure's owner.
func (g *consumerGroup) commit(c *client, t *tenure, owner membership) (accepted bool) {
	offset, sent := g.history.nextOffset(), time.Now()
	req := t.commitRequest(offset)
	req.MemberID, req.InstanceID, req.Generation = owner.id, owner.instance, owner.epoch
	settle := g.history.assign(t.register, fmt.Sprint(offset))
	_, err := callCoordinator[kmsg.Response](c, groupCoordinator, g.name, req)
	settle(result{err, err != nil && !errors.Is(err, errNotSent) && !isRefusal(finalIfRefused(err))})
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.owner = owner; err == nil {
		t.accepted = append(t.accepted, interval{sent, time.Now()})
	}
	return err == nil
}

// checkOwners looks for a commit that was accepted in the middle of another member's tenure: after
// that member had the partition, and before it sent a commit that was accepted too. An assignment
// alone proves nothing, since a coordinator that is cut off may repeat an old one. No member runs.
func (g *consumerGroup) checkOwners() {
	for _, t := range g.tenures {
		for _, other := range g.tenures {
			if other.groupOffset != t.groupOffset || other.owner.id == t.owner.id || len(t.accepted) == 0 {
				continue
			}
			last := t.accepted[len(t.accepted)-1].from
			i := slices.IndexFunc(other.accepted, func(c interval) bool { return !c.from.Before(t.assigned) && !c.to.After(last) })
			if i >= 0 && g.isJudged() {
				g.fail("two-owners", "in %s, %s got %v at %v, and its commit at %v was accepted; so was that of %s at %v", g.name, t.owner.id,
					t.partition, t.assigned.Sub(g.began), last.Sub(g.began), other.owner.id, other.accepted[i].from.Sub(g.began))
			}
		}
	}
}

// takeOver has two new members work until each partition has an owner whose commit is accepted.
// Then the earlier owners commit again.
func (g *consumerGroup) takeOver(s step) {
	earlier := slices.Clone(g.tenures)
	var members sync.WaitGroup
	var done atomic.Bool
	for slot := range 2 {
		members.Go(func() {
			m := g.newMember(s, slot, rand.New(rand.NewPCG(s.rand().Uint64(), uint64(slot))))
			defer m.close()
			for !done.Load() && m.poll() {
			}
		})
	}
	_ = g.retry("assign the partitions of "+g.name, func() error {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, o := range g.offsets {
			owned := slices.ContainsFunc(g.tenures[len(earlier):], func(t *tenure) bool { return t.groupOffset == o && len(t.accepted) > 0 })
			if !owned && !g.lostTopic() {
				return errors.Join(fmt.Errorf("%v has no owner", o.partition), g.lastErr)
			}
		}
		return nil
	})
	done.Store(true)
	members.Wait()
	c := g.newClient()
	defer c.close()
	for _, t := range earlier {
		g.commit(c, t, t.owner)
	}
	g.checkOwners()
}
