package system

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A coordinator that was replaced must not respond from its memory. These checks hold that.

// checkCurrent fails the run unless a fetched offset may have been in force since its request was
// sent.
func (o *groupOffset) checkCurrent(c *client, value string, sent time.Time) {
	isCurrent := func(a *assignment) bool { return a.value == value && !a.lastInForce(time.Now()).Before(sent) }
	if o.register != nil && get(c.history, func() bool {
		return !c.history.beyondBudget && !o.partition.deleted && o.everHad(value) && !slices.ContainsFunc(o.values, isCurrent)
	}) {
		c.fail("stale-offset", "node %d says that %s is %s, after a later change was acknowledged", c.coordinators[o.group], o.name, value)
	}
}

// checkValid fails the run if the coordinator has refused a request of a transaction, although
// nothing can have fenced its producer.
func (p *transactor) checkValid(txn *openTransaction, err error) {
	mayHaveExpired := time.Since(txn.began) >= transactionTimeout || txn.began.Sub(p.lastBegan) > time.Hour
	mayBeFenced := p.mayBeFenced || p.net.stray != nil || get(p.history, func() bool { return slices.Contains(p.history.fencedIDs, txn.id) })
	if isRefusal(err) && !mayHaveExpired && !mayBeFenced && !p.history.isBeyondBudget() {
		p.fail("fatal", "a valid request of %s with epoch %d is refused: %v", txn.id, p.epoch, err)
	}
}

// standBy has one client commit offsets of partition 0 of a topic, and asks each broker for them,
// as a consumer does that has found its coordinator long ago. Each broker also gets the heartbeats
// of members that have just joined a group, wherever that is. It must not call them unknown.
func standBy(r *run, s step) {
	active, t := r.newClient(), r.topic(s.text("topic"))
	defer active.close()
	o := r.history.newGroupOffset(fmt.Sprint("group-", active.number), t.partition(0))
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, m := range r.machines[:r.brokers] {
		clients.Go(func() {
			c := r.newClient()
			defer c.close()
			r.during(s, 500*time.Millisecond, func() bool {
				c.coordinators[o.group] = m.id
				_, _ = o.fetch(c) // which checks the offset
				return !r.history.isDeleted(o.partition)
			})
		})
		clients.Go(func() {
			r.during(s, time.Second, func() bool {
				member := r.newLoneMember(s, t)
				defer member.close()
				member.visit(m.id)
				return true
			})
		})
	}
	r.during(s, 500*time.Millisecond, func() bool { return active.seek(o) == nil })
}

// newLoneMember returns a member of a new group that subscribes to a topic.
func (r *run) newLoneMember(s step, t *topic) *member {
	g := &consumerGroup{run: r, topics: []string{t.name}}
	m := g.newMember(s, 0, s.rand())
	g.name = fmt.Sprint("lone-", m.number)
	return m
}

// visit joins the group, and sends the next heartbeat to a given broker.
func (m *member) visit(broker int32) {
	began := time.Now()
	if m.consumerHeartbeat() != nil {
		return
	}
	m.coordinators[m.group.name] = broker
	err := m.consumerHeartbeat()
	if isRefusal(err) && time.Since(began) < memberSession && m.net.stray == nil && !m.history.isBeyondBudget() {
		m.fail("fatal", "node %d refuses the heartbeat of a member that has just joined %s: %v", broker, m.group.name, err)
	}
}

// expectGroupsStart fails the run unless, "for" some time, a new consumer of a topic gets its
// group's offsets at the first attempt. With "join" it first has to join the group.
func expectGroupsStart(r *run, s step) {
	t := r.topic(s.text("topic"))
	r.during(s, 500*time.Millisecond, func() bool {
		m := r.newLoneMember(s, t)
		defer m.close()
		var err error
		if m.classic = true; s.bool("join") {
			err = m.classicHeartbeat()
		}
		if err == nil {
			_, err = callGroup[kmsg.Response](m, &kmsg.OffsetFetchRequest{Group: m.group.name})
		}
		if err != nil {
			r.fail("stuck", "the group %s does not start: %v", m.group.name, err)
		}
		return true
	})
}
