package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// reported checks the rebalances that were reported since its last call, one in each string.
func (w *world) reported(want ...string) {
	w.t.Helper()
	var got []string
	for _, r := range w.rebalances {
		text := fmt.Sprintf("%s, %d members, %v", r.Type, r.Members, r.Ended.Sub(r.Began))
		for _, c := range r.Causes {
			text += ": " + c.String()
		}
		got = append(got, strings.ReplaceAll(text, " on 10.0.0.1", "@"))
	}
	if w.rebalances = nil; strings.Join(got, "\n") != strings.Join(want, "\n") {
		w.t.Fatalf("the reports are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A classicClients is the members of classic group g, by client id. Each has a session timeout of
// 10 s and a poll interval of a minute.
type classicClients struct {
	*world
	ids map[string]string
}

func (c classicClients) join(client, reason string, topics ...string) {
	req := &kmsg.JoinGroupRequest{Version: 9, Group: "g", MemberID: c.ids[client], SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: consumerProtocol, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription(topics...)}}, Reason: &reason}
	if _, answers := c.do(req, client); req.MemberID == "" {
		c.ids[client] = answers[0].Response.(*kmsg.JoinGroupResponse).MemberID
		c.join(client, reason, topics...)
	}
}

func (c classicClients) sync() {
	g := c.machine.classic("g")
	for _, mem := range g.order {
		c.do(&kmsg.SyncGroupRequest{Version: 5, Group: "g", MemberID: mem.id, Generation: g.generation}, mem.clientID)
	}
}

// pass lets time pass, in which these clients send heartbeats.
func (c classicClients) pass(d time.Duration, clients ...string) {
	for range d / time.Second {
		for _, client := range clients {
			c.do(&kmsg.HeartbeatRequest{Version: 4, Group: "g", MemberID: c.ids[client], Generation: c.machine.classic("g").generation}, client)
		}
		c.advance(time.Second)
	}
}

func (c classicClients) leave(client, reason string) {
	c.do(&kmsg.LeaveGroupRequest{Version: 5, Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: c.ids[client], Reason: &reason}}}, client)
	delete(c.ids, client)
}

func TestRebalancesOfClassicGroup(t *testing.T) {
	c := classicClients{newWorld(t, "group.initial.rebalance.delay.ms=3000"), map[string]string{}}
	c.topic("t", 2)
	c.join("a", "", "t")
	c.join("b", "starting", "t")
	c.pass(6 * time.Second)
	c.reported()
	c.sync()
	c.reported("classic, 2 members, 6s: member a@ joined: member b@ joined, saying “starting”")

	c.restart()
	c.reported() // replay repeats nothing

	c.topic("t", 3)
	c.join("a", "cached metadata has changed", "t")
	c.join("b", "group is already rebalancing", "t")
	c.sync()
	c.reported("classic, 2 members, 0s: its topics have new partitions, or a topic was created or deleted")

	c.join("a", "enforced", "t")
	c.join("b", "", "t", "u")
	c.sync()
	c.reported("classic, 2 members, 0s: member a@ asked for a rebalance, saying “enforced”: member b@ changed its subscription")

	c.leave("b", "consumer poll timeout has expired.")
	c.pass(2*time.Second, "a")
	c.join("a", "", "t")
	c.sync()
	c.reported("classic, 1 members, 2s: member b@ exceeded max.poll.interval.ms (1m), saying “consumer poll timeout has expired.”")

	c.join("b", "", "t")
	c.pass(time.Minute, "a") // it sends heartbeats, and does not join again
	c.sync()
	c.reported("classic, 1 members, 1m0s: member b@ joined: member a@ exceeded max.poll.interval.ms (1m)")

	c.pass(10 * time.Second)
	c.reported("classic, 0 members, 0s: member b@ sent no heartbeat within its session timeout (10s)")

	c.join("c", "", "t")
	c.pass(3 * time.Second)
	c.leave("c", "closing\x1b[2J")
	c.reported(`classic, 0 members, 3s: member c@ joined: member c@ left, saying “closing\x1b[2J”`)
}

// beatAll lets members of consumer group g send heartbeats each second. They own what they are
// told.
func (w *world) beatAll(seconds int, ids ...string) {
	for range seconds {
		w.advance(time.Second)
		for _, id := range ids {
			mem := w.machine.consumer("g").members[id]
			req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			req.Version, req.Group, req.MemberID, req.MemberEpoch, req.Topics = 1, "g", id, mem.epoch, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			for topic, partitions := range mem.assigned.assignment() {
				req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic, Partitions: partitions})
			}
			w.do(req, id)
		}
	}
}

func (w *world) consumerBeat(id string, epoch int32, topics ...string) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = 1, "g", id, epoch, topics
	if epoch == 0 {
		req.RebalanceTimeoutMillis, req.Topics = 20_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	w.do(req, id)
}

func TestRebalancesOfConsumerGroup(t *testing.T) {
	w := newWorld(t, "group.consumer.assignment.interval.ms=0")
	epochOf := func(id string) int32 { return w.machine.consumer("g").members[id].epoch }
	w.topic("t", 2)
	w.consumerBeat("a", 0, "t")
	w.reported("consumer, 1 members, 0s: member a@ joined")
	w.consumerBeat("b", 0, "t")
	w.beatAll(3, "a", "b")
	w.reported("consumer, 2 members, 2s: member b@ joined")

	w.restart()
	w.beatAll(1, "a", "b")
	w.reported()

	w.topic("t", 4)
	w.beatAll(3, "a", "b")
	w.reported("consumer, 2 members, 0s: its topics have new partitions, or a topic was created or deleted")
	w.consumerBeat("b", epochOf("b"), "t", "u")
	w.beatAll(3, "a", "b")
	w.reported("consumer, 2 members, 1s: member b@ changed its subscription")
	w.consumerBeat("b", leaveEpoch)
	w.beatAll(1, "a")
	w.reported("consumer, 1 members, 1s: member b@ left")

	w.consumerBeat("c", 0, "t")
	w.consumerBeat("a", epochOf("a")) // it is told to give partitions back, and does not
	w.beatAll(20, "c")
	w.reported("consumer, 1 members, 20s: member c@ joined: member a@ exceeded max.poll.interval.ms (20s)")
	w.advance(time.Minute)
	w.reported("consumer, 0 members, 0s: member c@ sent no heartbeat within its session timeout (45s)")
}

// TestEndlessRebalance: a group that never becomes stable is reported each minute.
func TestEndlessRebalance(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 2)
	w.consumerBeat("a", 0, "t")
	w.rebalances = nil
	for i := range 130 {
		w.consumerBeat(fmt.Sprint(i), 0, "t")
		w.beatAll(1, "a")
		if i > 0 {
			w.consumerBeat(fmt.Sprint(i-1), leaveEpoch)
		}
	}
	if all := w.rebalances; len(all) != 2 || !all[1].Unfinished || len(all[1].Causes)+all[1].MoreCauses != 120 {
		t.Errorf("%+v", all)
	}
}

func TestRebalancesOfShareGroup(t *testing.T) {
	w := newShareWorld(t)
	w.topic("t", 2)
	w.beat("a", 0, "t")
	w.converge()
	w.reported("share, 1 members, 1s: member c@ joined")
	w.restart()
	w.topic("t", 3)
	w.converge()
	w.reported("share, 1 members, 1s: its topics have new partitions, or a topic was created or deleted")
	w.beat("a", w.group().epoch, "t", "u")
	w.converge()
	w.reported("share, 1 members, 0s: member c@ changed its subscription")
	w.beat("b", 0, "t")
	w.beat("a", leaveEpoch)
	w.converge()
	w.reported("share, 1 members, 1s: member c@ joined: member c@ left")
	w.advance(time.Minute)
	w.reported("share, 0 members, 0s: member c@ sent no heartbeat within its session timeout (45s)")
}

func TestRebalancesOfStreamsGroup(t *testing.T) {
	w := newWorld(t)
	beat := func(seconds int, threads ...*thread) {
		for range seconds {
			for _, c := range threads {
				c.take(w.streamsBeat(c.request()))
				c.has = c.told
			}
			w.advance(time.Second)
		}
	}
	w.topic("t", 2)
	w.topic("log", 2)
	a, b := &thread{id: "a", process: "p"}, &thread{id: "b", process: "q"}
	beat(5, a, b)
	w.reported("streams, 2 members, 3s: member c@ joined: member c@ joined")
	w.restart()
	b.epoch = leaveEpoch
	w.streamsBeat(b.request())
	beat(3, a)
	w.reported("streams, 1 members, 0s: member c@ left")
	w.topic("t", 3)
	w.topic("log", 3)
	beat(3, a)
	w.reported("streams, 1 members, 0s: its topics have new partitions, or a topic was created or deleted")

	b = &thread{id: "b", process: "q"}
	beat(1, b)
	w.streamsBeat(a.request()) // it is told to give a task back, and does not
	beat(22, b)
	w.reported("streams, 1 members, 21s: member c@ joined: member c@ exceeded max.poll.interval.ms (20s)")
	w.advance(time.Minute)
	w.reported("streams, 0 members, 0s: member c@ sent no heartbeat within its session timeout (45s)")
}
