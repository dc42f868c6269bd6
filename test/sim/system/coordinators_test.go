//go:build slow

package system

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/records"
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

func drawStandBy(d *draw) string {
	return fmt.Sprintf("topic=%s for=%v every=%s", d.topicName(), d.length, pick(d, "1s", "5s"))
}

// standBy commits an offset of partition 0 of a topic "every" so often, and has a member join a new
// group. It then asks each broker for the offset and sends it the member's heartbeat, as clients do
// that have found their coordinator long ago.
//
// A replaced coordinator responds to nothing after a record that it cannot replicate. So standBy
// writes only to the newest leader, and leaves no member whose session could end.
func standBy(r *run, s step) {
	active, t := r.newClient(), r.topic(s.text("topic"))
	defer active.close()
	o := r.history.newGroupOffset(fmt.Sprint("group-", active.number), t.partition(0))
	r.during(s, s.duration("every"), func() bool {
		active.coordinators[o.group] = r.newestGroupCoordinator()
		if active.seek(o) != nil {
			return false
		}
		m, joined := r.newLoneMember(s, t), time.Now()
		defer m.close()
		m.coordinators[m.group.name] = active.coordinators[o.group]
		if m.consumerHeartbeat() != nil {
			return true
		}
		r.atEachBroker(func(c *client, broker int32) {
			c.checkMemberKnown(broker, m, joined)
			c.coordinators[o.group] = broker
			_, _ = o.fetch(c) // which checks the offset
		})
		_ = m.leave() // else its session ends
		return true
	})
}

// atEachBroker calls ask for all brokers at once, each time with a new client.
func (r *run) atEachBroker(ask func(c *client, broker int32)) {
	var clients sync.WaitGroup
	for _, m := range r.machines[:r.brokers] {
		clients.Go(func() {
			c := r.newClient()
			defer c.close()
			ask(c, m.id)
		})
	}
	clients.Wait()
}

// newestGroupCoordinator returns the leader of the offsets topic with the highest epoch that any
// broker knows.
func (r *run) newestGroupCoordinator() int32 {
	r.atEachBroker(func(c *client, broker int32) { _, _ = c.metadata(broker) }) // the history keeps it
	return r.leaderOf(records.GroupTopic).id
}

// newLoneMember returns a member of a new group that subscribes to a topic.
func (r *run) newLoneMember(s step, t *topic) *member {
	g := &consumerGroup{run: r, topics: []string{t.name}}
	m := g.newMember(s, 0, s.rand())
	g.name = fmt.Sprint("lone-", m.number)
	return m
}

// checkMemberKnown sends a broker the heartbeat of a member that began to join at some time, and
// fails the run if that is refused within the member's session.
func (c *client) checkMemberKnown(broker int32, m *member, joined time.Time) {
	_, err := call[kmsg.Response](c, broker, &kmsg.ConsumerGroupHeartbeatRequest{Group: m.group.name, MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: -1})
	isUnknown := errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.GroupIDNotFound)
	if isUnknown && time.Since(joined) < memberSession && !c.history.isBeyondBudget() {
		c.fail("fatal", "a member that has just joined %s is refused: %v", m.group.name, err)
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
