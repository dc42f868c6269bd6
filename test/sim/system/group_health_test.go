//go:build slow

package system

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/audit/timeline"
	"ottla/internal/observe/health"
)

// This is the part of the oracle for P5 that is about groups. Only what a consumer fetches says
// what its group can still read:
//
//   - A group that reads all it can get is neither behind nor stuck.
//   - It is said to wait for a transaction if, and only if, its fetches have stood at one for long.
//   - Its lag is the number of records that it would get, unless that is marked as an estimate.
//   - A consumer that keeps dropping out is named, and a rolling restart is no problem.

// groupsLag is how long health may take to follow a change of a group.
const groupsLag = 13 * time.Second

// A follower reads a partition with read_committed, and commits as most applications do by hand:
// the offset after the last record that it got. So its offset stays before markers and aborted
// records.
type follower struct {
	*client
	group           string
	partition       *partition
	next, committed int64
	lastCommit      time.Time
	// blocked is since when it has stood at the last stable offset blockedAt, below the high
	// watermark; zero if it does not. lastWait is when it last had for about health.WaitsAfter.
	blocked, lastWait time.Time
	blockedAt         int64
}

// follow has a follower read partition 0 of a topic "every" so often, and judges what health says
// of its group. With "until" it reads for only so long, and then expects all the rest to be
// trimmed.
func follow(r *run, s step) {
	f := &follower{client: r.newClient(), partition: r.topic(s.text("topic")).partition(0), committed: -1}
	defer f.close()
	f.group = fmt.Sprint("follower-", f.number)
	began := time.Now()
	r.during(s, s.duration("every"), func() bool {
		var err error
		if s.text("until") == "" || time.Since(began) < s.duration("until") {
			err = f.catchUp()
		}
		if f.committed >= 0 && time.Since(f.lastCommit) > time.Minute { // a group without members is at work while it commits
			f.commit(f.committed)
		}
		if err == nil {
			f.judgeHealth()
		}
		return !errors.Is(err, errTopicDeleted)
	})
	r.leaveForRest(func() { r.checkLag(f.group, f.partition) })
}

func drawFollow(d *draw) string { return drawConsume(d) + " every=1s" }

// catchUp reads and commits all that it can get.
func (f *follower) catchUp() error {
	for committed := f.committed; ; {
		got, err := f.fetch(f.partition, f.next, 0)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			f.next, _ = f.listOffset(f.partition, earliestOffset) // or 0, which leads here again
		}
		if err != nil {
			return err
		}
		for _, s := range got.sightings {
			if !s.hidden {
				committed = s.at + 1
			}
		}
		if got.to > f.next && got.to < got.lastStable {
			f.next = got.to
			continue
		}
		if f.next = got.to; f.next < got.lastStable || got.lastStable == got.highWatermark {
			f.blocked = time.Time{}
		} else if f.blocked.IsZero() || f.blockedAt != got.lastStable {
			f.blocked, f.blockedAt = time.Now(), got.lastStable
		}
		if committed != f.committed {
			f.commit(committed)
		}
		return nil
	}
}

func (f *follower) commit(offset int64) {
	req := (&groupOffset{group: f.group, partition: f.partition}).commitRequest(offset)
	if _, err := callCoordinator[kmsg.Response](f.client, groupCoordinator, f.group, req); err == nil {
		f.committed, f.lastCommit = offset, time.Now()
	}
}

// judgeHealth fails the run if health says of the group what its fetches do not bear out.
func (f *follower) judgeHealth() {
	waited := time.Duration(0)
	if !f.blocked.IsZero() {
		waited = time.Since(f.blocked)
	}
	if waited > health.WaitsAfter/2 {
		f.lastWait = time.Now()
	}
	if !f.hasHadNoFault() || f.committed < 0 || f.history.isReadOnly(f.partition) {
		return
	}
	problems := f.problemsOfGroup(f.group)
	for _, p := range problems {
		switch off := p.Since.Sub(f.blocked).Abs(); {
		case p.Kind != health.GroupWaits || time.Since(f.lastWait) > groupsLag/2:
			f.fail("group-false-alarm", "%s has read all that it can get of %v, but %v", f.group, f.partition, p)
		case waited > groupsLag && (off > groupsLag/2 || p.TransactionalID == "" || !strings.Contains(p.Means, p.TransactionalID)):
			f.fail("group-unreported", "%s has waited for %v, but since %v %v", f.group, waited, time.Since(p.Since), p)
		}
	}
	if len(problems) == 0 && waited > health.WaitsAfter+groupsLag/2 {
		f.fail("group-unreported", "%s has waited for a transaction in %v for %v", f.group, f.partition, waited)
	}
}

// hasHadNoFault reports whether all that happens in the cluster is the work of its clients.
func (r *run) hasHadNoFault() bool {
	isObstructed := r.isObstructed()
	r.mu.Lock()
	defer r.mu.Unlock()
	return !isObstructed && r.obstacles == 0 && r.lastObstacle.IsZero() && len(r.runs) == 1
}

func (r *run) problemsOfGroup(group string) []finding {
	return slices.DeleteFunc(r.clusterHealth(), func(f finding) bool { return f.Group != group })
}

// checkLag compares the lag of a group, as `ottla group describe` has it, with what a consumer gets
// from its offset on. Retention and compaction may run meanwhile, so it repeats a mismatch.
func (r *run) checkLag(group string, p *partition) {
	c := r.newClient()
	defer c.close()
	_ = r.retry("have the lag of "+group+" be right", func() error {
		var described []admin.GroupDetail
		whole, err := c.readWhole(p)
		if r.history.isDeleted(p) || r.history.isLossy(p) || r.history.isReadOnly(p) {
			return nil
		}
		err = errors.Join(err, r.adminCommand(func(c *admin.Cluster) (err error) {
			described, err = c.DescribeGroups(r.ctx, []kadm.ListedGroup{{Group: group}})
			return err
		}))
		if err != nil || len(described) == 0 || len(described[0].Partitions) == 0 || described[0].Partitions[0].Committed < 0 {
			return err
		}
		row := described[0].Partitions[0]
		unread := slices.DeleteFunc(whole.sightings, func(s sighting) bool { return s.hidden || s.at < row.Committed })
		// Compaction may have removed the first records of the next batch.
		if row.LagRecordsEstimated || row.Lag == int64(len(unread)) && (len(unread) == 0 || row.Committed <= row.Next && row.Next <= unread[0].at) {
			return nil
		}
		return fmt.Errorf("it is %d from offset %d, and a consumer gets %d records from offset %d on", row.Lag, row.Next, len(unread), row.Committed)
	})
}

// holdTransaction keeps a transaction in a topic open "for" some time, and then aborts it.
func holdTransaction(r *run, s step) {
	t := r.topic(s.text("topic"))
	p := &transactor{producer: r.newTransactionalProducer(s), topics: []*topic{t, t}}
	defer p.close()
	p.txnTimeout = 2 * s.duration("for")
	if txn, err := p.begin(); err == nil && r.sleep(s.duration("for")) {
		_ = p.end(txn, false) // the transaction has the outcome
	}
}

// quietTransactions has no fault. A topic is written in transactions, goes quiet and may be
// trimmed, while a group that commits by hand watches for longer than it takes to be behind.
func (s stallDraw) quietTransactions() (time.Duration, bool) {
	s.addStep(0, "transact", "topic=a for=8s every=500ms open="+pick(s, "20ms", "3s")+when(s.chance(30), " abandon=true"))
	if s.chance(50) {
		s.addStep(s.at, "trim", "topic=a keep=0 for=3s")
	}
	if s.chance(50) {
		s.addStep(30*time.Second, "hold-transaction", "topic=a for=40s")
	}
	s.addStep(0, "follow", fmt.Sprint("topic=a every=2s for=", backgroundStall))
	return backgroundStall, true
}

// cycleMembers starts a consumer group of so many "members", all with one client id and host. Each
// is then restarted in turn. Then the first exceeds its poll interval three times. Health must
// object only to that, and the events must have each rebalance once, also after later faults.
func cycleMembers(r *run, s step) {
	const pollInterval = 2 * time.Second
	c := r.newClient()
	defer c.close()
	group, epochs := fmt.Sprint("cycling-", c.number), map[string]int32{}
	// A member owns nothing, so it gives partitions back at once.
	beat := func(c *client, member string, epoch int32) {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = group, member, epoch, int32(pollInterval.Milliseconds())
		req.SubscribedTopicNames, req.Topics = []string{s.text("topic")}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		_ = r.retry("send a heartbeat", func() error {
			resp, err := callCoordinator[*kmsg.ConsumerGroupHeartbeatResponse](c, groupCoordinator, group, req)
			if delete(epochs, member); err == nil && epoch >= 0 {
				epochs[member] = resp.MemberEpoch
			}
			return err
		})
	}
	// change lets a member join or leave, from a process of its own, and the group settle.
	change := func(member string, epoch int32) {
		process := r.newClient()
		beat(process, member, epoch)
		process.close()
		for range 3 {
			r.sleep(time.Second)
			for _, id := range slices.Sorted(maps.Keys(epochs)) {
				beat(c, id, epochs[id])
			}
		}
	}
	for i := range s.int("members") {
		change(fmt.Sprint("old-", i), 0)
	}
	for i := range s.int("members") {
		change(fmt.Sprint("old-", i), -1)
		change(fmt.Sprint("new-", i), 0)
		if problems := r.problemsOfGroup(group); len(problems) > 0 {
			r.fail("group-false-alarm", "in a rolling restart %v", problems)
		}
	}
	for range 3 {
		change("new-0", -1)
		change("new-0", 0)
	}
	if all := r.problemsOfGroup(group); len(all) != 1 || all[0].Kind != health.GroupRebalancing || !strings.Contains(all[0].Means, "Raise max.poll.interval.ms") {
		r.fail("group-unreported", "a member of %s has exceeded its poll interval three times, and health has %v", group, all)
	}
	for _, id := range slices.Sorted(maps.Keys(epochs)) {
		change(id, -1)
	}
	r.leaveForRest(func() { r.checkRebalances(group, 4*s.int("members")+6) })
}

// checkRebalances checks that the events have so many rebalances of a group.
func (r *run) checkRebalances(group string, want int) {
	_ = r.retry("have the rebalances of "+group, func() error {
		return r.adminCommand(func(c *admin.Cluster) error {
			page, err := c.Events(r.ctx, timeline.Filter{Group: group, Kinds: []timeline.Kind{timeline.Rebalance}}, 0)
			got := 0
			for _, e := range page.Events {
				got += 1 + e.Further
			}
			if err == nil && got != want {
				err = fmt.Errorf("the events have %d, not %d", got, want)
			}
			return err
		})
	})
}
