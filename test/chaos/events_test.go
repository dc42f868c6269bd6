//go:build chaos

package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit/timeline"
	"ottla/internal/cli"
)

const (
	// eventTolerance is how far the time of an event may be from the truth.
	eventTolerance = 10 * time.Second
	// incidentTime is longer, so that no event can stand for both a start and an end.
	incidentTime = 2*eventTolerance + 2*time.Second
)

// An incident is something that the test has caused, and how its events are recognised.
type incident struct {
	name         string
	began, ended time.Time
	begins, ends func(timeline.Event) bool
	repeats      bool // it has many events, of which the first and the last count
}

// TestEventsTellFiveIncidents causes five incidents on nodes with the default settings, restarts
// all nodes, and finds the cause, subject, start and end of each in the output of `ottla events`.
func TestEventsTellFiveIncidents(t *testing.T) {
	if againstApache() {
		t.Skip("Apache Kafka has no events")
	}
	c := startCluster(t, func(n *node) {
		n.own = []string{"process.roles=broker,controller", "controller.listener.names=CONTROLLER"}
	})
	for _, topic := range []string{"orders", "payments"} {
		c.createTopic(topic, rotations())
	}
	c.awaitTopics("orders", "payments")
	stopLoad := c.loadOrders()

	incidents := make([]incident, 3)
	var clients sync.WaitGroup
	clients.Go(func() { incidents[0] = c.overrunPollInterval() })
	clients.Go(func() { incidents[1] = c.holdTransactionOpen() })
	incidents[2] = c.lowerRetention()
	clients.Wait()
	incidents = append(incidents, c.killActiveController(), c.stallADisk())
	pause(t.Context(), eventTolerance) // the last ends are confirmed
	stopLoad()

	for _, n := range c.nodes {
		n.tell(syscall.SIGTERM)
	}
	for _, n := range c.nodes {
		n.awaitExit()
	}
	c.start()

	t.Logf("ottla events:\n%s", c.ottlaEvents("table"))
	var events []timeline.Event
	if err := json.Unmarshal(c.ottlaEvents("json"), &events); err != nil {
		t.Fatal(err)
	}
	for _, in := range incidents {
		in.check(t, events)
	}
	open := map[string]string{}
	for _, e := range events {
		if e.Kind == timeline.ProblemBegan && e.Cause != "group_rebalancing" { // health waits longer for that end
			open[e.Problem] = e.Summary
		} else {
			delete(open, e.Problem)
		}
	}
	if len(open) > 0 {
		t.Errorf("these problems have no end: %v", open)
	}
}

func (c *cluster) ottlaEvents(format string) []byte {
	var out, messages bytes.Buffer
	args := []string{"events", "--since", "12h", "-o", format, "-b", c.nodes[0].ip() + ":9092"}
	if code := cli.Run(c.t.Context(), cli.IO{Args: args, In: strings.NewReader(""), Out: &out, Err: &messages}); code != 0 {
		c.t.Fatalf("ottla events: exit code %d: %s", code, &messages)
	}
	return out.Bytes()
}

// check looks for the incident among all events, which are ordered by time.
func (in *incident) check(t *testing.T, events []timeline.Event) {
	only := func(passes func(timeline.Event) bool) []timeline.Event {
		return slices.DeleteFunc(slices.Clone(events), func(e timeline.Event) bool { return !passes(e) })
	}
	begins, ends := only(in.begins), only(in.ends)
	if len(begins) == 0 || len(ends) == 0 || !in.repeats && len(begins)+len(ends) > 2 {
		t.Errorf("%s: %d events begin it, and %d end it", in.name, len(begins), len(ends))
		return
	}
	start, end := begins[0].Time.Sub(in.began), ends[len(ends)-1].Time.Sub(in.ended)
	t.Logf("%s: the start is off by %v, and the end by %v", in.name, start.Round(time.Millisecond), end.Round(time.Millisecond))
	if start.Abs() > eventTolerance || end.Abs() > eventTolerance {
		t.Errorf("%s: that is more than %v", in.name, eventTolerance)
	}
}

// loadOrders writes and reads the topic orders until stop is called.
func (c *cluster) loadOrders() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	client := c.newClient(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("shipping"))
	var running sync.WaitGroup
	read := 0
	running.Go(func() {
		for ; ctx.Err() == nil; pause(ctx, c.pace) {
			client.Produce(ctx, &kgo.Record{Value: make([]byte, 1000)}, nil)
		}
	})
	running.Go(func() {
		for ctx.Err() == nil {
			read += client.PollFetches(ctx).NumRecords()
		}
	})
	return func() {
		cancel()
		running.Wait()
		if client.Close(); read < 1000 {
			c.t.Errorf("the load was only %d records", read)
		}
	}
}

func (c *cluster) must(what string, err error) {
	if err != nil {
		c.t.Errorf("%s: %v", what, err)
	}
}

// overrunPollInterval sends what Java's consumer does when each batch takes it too long: it joins,
// and leaves with that reason after max.poll.interval.ms. franz-go has no such setting.
func (c *cluster) overrunPollInterval() incident {
	const group, clientID, pollInterval = "billing", "billing-7", 2 * time.Second
	const reason = "consumer poll timeout has expired."
	client, ctx := c.newClient(kgo.ClientID(clientID)), c.t.Context()
	defer client.Close()
	isOverrun := func(e timeline.Event) bool {
		return e.Kind == timeline.Rebalance && e.Cause == "poll_timeout" && e.Group == group && e.Reason == reason &&
			e.Member.ClientID == clientID && e.Member.ID != "" && e.Member.Host != ""
	}
	in := incident{name: "a consumer overruns its poll interval", begins: isOverrun, ends: isOverrun, repeats: true}
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}
	for in.began.IsZero() || in.ended.Sub(in.began) < incidentTime {
		join := &kmsg.JoinGroupRequest{Group: group, SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: int32(pollInterval.Milliseconds()), ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}}
		joined, err := join.RequestWith(ctx, client)
		if err == nil && joined.ErrorCode == kerr.MemberIDRequired.Code {
			join.MemberID = joined.MemberID
			joined, err = join.RequestWith(ctx, client)
		}
		if err == nil {
			err = kerr.ErrorForCode(joined.ErrorCode)
		}
		if c.must("join", err); err != nil {
			break
		}
		synced, err := (&kmsg.SyncGroupRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID,
			ProtocolType: joined.ProtocolType, Protocol: joined.Protocol}).RequestWith(ctx, client)
		if err == nil {
			err = kerr.ErrorForCode(synced.ErrorCode)
		}
		pause(ctx, pollInterval)
		_, leaving := (&kmsg.LeaveGroupRequest{Group: group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: joined.MemberID, Reason: new(reason)}}}).RequestWith(ctx, client)
		c.must("sync and leave", errors.Join(err, leaving))
		if in.ended = time.Now(); in.began.IsZero() {
			in.began = in.ended
		}
	}
	return in
}

// holdTransactionOpen has a group with read_committed wait for a transaction.
func (c *cluster) holdTransactionOpen() incident {
	const group, id = "ledger", "checkout-1"
	ctx := c.t.Context()
	producer := c.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute), kgo.DefaultProduceTopic("payments"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()
	consumer := c.newClient(kgo.ConsumeTopics("payments"), kgo.ConsumerGroup(group), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	write := func() {
		c.must("write in a transaction", errors.Join(producer.BeginTransaction(), producer.ProduceSync(ctx, kgo.StringRecord("paid")).FirstErr()))
	}
	commitAndRead := func() {
		c.must("commit", producer.EndTransaction(ctx, kgo.TryCommit))
		wait, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		c.must("read", errors.Join(consumer.PollFetches(wait).Err(), consumer.CommitUncommittedOffsets(wait)))
	}
	write()
	commitAndRead()

	isWait := func(e timeline.Event, kind timeline.Kind) bool {
		return e.Kind == kind && e.Cause == "group_waits" && e.Group == group && len(e.Topics) == 1 && e.Topics[0].Name == "payments"
	}
	in := incident{name: "an open transaction blocks a group", began: time.Now(),
		begins: func(e timeline.Event) bool {
			return isWait(e, timeline.ProblemBegan) && strings.Contains(e.Details, id)
		},
		ends: func(e timeline.Event) bool { return isWait(e, timeline.ProblemEnded) }}
	write()
	pause(ctx, incidentTime+5*time.Second) // health takes ten seconds for a wait, and looks once in ten
	in.ended = time.Now()
	commitAndRead()
	return in
}

// lowerRetention lowers that of the topic orders, and raises it again.
func (c *cluster) lowerRetention() incident {
	set := func(value string) (time.Time, func(timeline.Event) bool) {
		at := time.Now()
		_, err := c.admin.AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: &value}}, "orders")
		c.must("set the retention", err)
		return at, func(e timeline.Event) bool {
			return e.Change != nil && e.Change.Topic == "orders" && e.Change.Address != "" && len(e.Change.Changes) == 1 &&
				e.Change.Changes[0].Name == "retention.ms" && *e.Change.Changes[0].New == value
		}
	}
	in := incident{name: "a lowered retention"}
	in.began, in.begins = set("5000")
	pause(c.t.Context(), incidentTime)
	in.ended, in.ends = set("604800000")
	return in
}

func (c *cluster) killActiveController() incident {
	n := c.nodes[c.awaitController()-1]
	isAbout := func(e timeline.Event, kind timeline.Kind, cause string) bool {
		return e.Kind == kind && e.Cause == cause && slices.Equal(e.Nodes, []int32{int32(n.host)})
	}
	in := incident{name: fmt.Sprintf("node %d is killed", n.host), began: time.Now(),
		begins: func(e timeline.Event) bool { return isAbout(e, timeline.NodeFenced, "process_ended") },
		ends:   func(e timeline.Event) bool { return isAbout(e, timeline.NodeStarted, "crash") }}
	n.kill()
	pause(c.t.Context(), incidentTime)
	in.ended = time.Now()
	n.start()
	c.awaitBrokers(nodes)
	c.awaitInSync()
	return in
}

// stallADisk stalls that of the active controller, which can then save no event.
func (c *cluster) stallADisk() incident {
	n := c.nodes[c.awaitController()-1]
	isStall := func(e timeline.Event, kind timeline.Kind) bool {
		return e.Kind == kind && e.Cause == "broker_sick" && slices.Equal(e.Nodes, []int32{int32(n.host)}) &&
			strings.Contains(e.Summary, n.data()) && strings.Contains(e.Summary, "stalled")
	}
	in := incident{name: fmt.Sprintf("the disk of node %d stalls", n.host), began: time.Now(),
		begins: func(e timeline.Event) bool { return isStall(e, timeline.ProblemBegan) },
		ends:   func(e timeline.Event) bool { return isStall(e, timeline.ProblemEnded) }}
	thaw := n.stallDisk()
	pause(c.t.Context(), incidentTime)
	in.ended = time.Now()
	thaw()
	c.awaitInSync()
	return in
}
