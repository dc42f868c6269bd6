//go:build slow

package system

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// An administrator's operations that spread the load over the brokers.

func drawDrain(d *draw) string {
	return when(d.brokers > 1, fmt.Sprintf("node=%s:%s for=%v", pick(d, "leader", "follower"), d.topicName(), d.span())+when(d.chance(50), " remove=true"))
}

// drain does what `ottla broker drain` does, to internal topics too, and undoes it after the time
// "for". Replicas that no other broker can take stay. With "remove", a broker that is empty by then
// is stopped and unregistered, and returns.
func drain(r *run, s step) {
	c, m := r.newClient(), r.target(s)
	defer c.close()
	if c.cordon(m, "*").inDoubt { // the broker may forward that attempt after the cordon was lifted
		defer func() {
			if r.sleep(forwardTimeout) {
				c.cordon(m, "")
			}
		}()
	}
	defer c.cordon(m, "")
	states, _ := c.metadata(m.id) // without it nothing moves
	for id, state := range states {
		var free []int32
		for _, other := range r.machines[:r.brokers] {
			if !slices.Contains(state.replicas, other.id) {
				free = append(free, other.id)
			}
		}
		if at := slices.Index(state.replicas, m.id); at >= 0 && len(free) > 0 {
			replicas := slices.Clone(state.replicas)
			replicas[at] = pick(s.rand(), free...)
			c.admin(reassignment(id.topicName, id.index, replicas))
		}
	}
	if r.sleep(s.duration("for")) && s.bool("remove") {
		c.unregister(m)
	}
}

// forwardTimeout is how long a broker tries to forward a request, also if its client has gone: the
// default of controller.socket.timeout.ms.
const forwardTimeout = 30 * time.Second

// cordon sets the log directories in which a broker takes no new replicas.
func (c *client) cordon(m *machine, dirs string) result {
	res := c.insist(fmt.Sprint("cordon node ", m.id), func() error {
		_, err := call[kmsg.Response](c, m.id, alterConfigs(kmsg.ConfigResourceTypeBroker, fmt.Sprint(m.id), map[string]string{"cordoned.log.dirs": dirs}))
		return err
	})
	c.logf("node %d has cordoned.log.dirs=%s: error %v", m.id, dirs, res.err)
	return res
}

// unregister does what `ottla broker remove` does, if all brokers agree that a broker is empty.
func (c *client) unregister(m *machine) {
	states, err := c.agreedMetadata()
	for id, state := range states {
		if slices.Contains(state.replicas, m.id) {
			err = fmt.Errorf("it has a replica of %v", id)
		}
	}
	if err == nil {
		defer c.beginFault()()
		defer m.count(&m.faults.down)()
		m.stop()
		_, err = call[kmsg.Response](c, m.id%int32(c.brokers)+1, &kmsg.UnregisterBrokerRequest{BrokerID: m.id})
	}
	c.logf("unregister node %d: error %v", m.id, err)
}

func drawThrottle(d *draw) string {
	return when(d.brokers > 1, fmt.Sprintf("%s replicas=%s rate=%d for=%v", drawTopic(d), d.replicas(), pick(d, 500, 5000), d.span()))
}

// throttle moves partition 0 of a topic to other "replicas", at "rate" bytes a second at first.
// After the time "for" it lifts the limit.
func throttle(r *run, s step) {
	c := r.newClient()
	defer c.close()
	set := func(replicas, rate string) {
		c.admin(alterConfigs(kmsg.ConfigResourceTypeTopic, s.text("topic"),
			map[string]string{"leader.replication.throttled.replicas": replicas, "follower.replication.throttled.replicas": replicas}))
		c.admin(alterConfigs(kmsg.ConfigResourceTypeBroker, "",
			map[string]string{"leader.replication.throttled.rate": rate, "follower.replication.throttled.rate": rate}))
	}
	set("*", s.text("rate"))
	defer set("", "1000000000")
	c.admin(reassignment(s.text("topic"), 0, s.ids("replicas")))
	r.sleep(s.duration("for"))
}

// pauseBalancer keeps replicas where they are, for an operation that finds them by their nodes.
func (c *client) pauseBalancer() (resume func()) {
	enable := func(value string) {
		c.admin(alterConfigs(kmsg.ConfigResourceTypeBroker, "", map[string]string{"ottla.balance.enable": value}))
	}
	enable("false")
	return func() { enable("true") }
}

func drawBalance(d *draw) string {
	return when(d.brokers > 1, pick(d, "ottla.balance.enable=false", "ottla.balance.enable=true ottla.balance.dead.after.ms=2000"))
}

// balance changes settings of the balancer, and then does what `ottla balance run` does. With a
// short ottla.balance.dead.after.ms, the balancer itself replaces the replicas of a node that is
// down.
func balance(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.admin(alterConfigs(kmsg.ConfigResourceTypeBroker, "", s.settings()))
	plan, err := callAny[*protocol.DescribeBalanceResponse](c, &protocol.DescribeBalanceRequest{Plan: true})
	if err != nil {
		r.logf("DescribeBalance: error %v", err)
		return
	}
	for _, move := range plan.Planned {
		r.logf("the balancer plans %+v", move)
		if c.admin(reassignment(move.Topic, move.Partition, move.Replicas)).err == nil && move.Leads {
			c.admin(election(preferredElection, move.Topic, move.Partition), kerr.ElectionNotNeeded, kerr.PreferredLeaderNotAvailable)
		}
	}
}
