package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/topicpartition"
)

// A member knows which partitions its group has assigned to this `consume`. The nil member belongs
// to a `consume` without a group.
type member struct {
	mu struct {
		sync.Mutex
		joined   bool
		assigned map[topicpartition.ByName]bool
	}
}

// consumeInGroup reads from the offsets that the group committed, and commits those of the records
// that it has written out.
func (a *app) consumeInGroup(ctx context.Context, c consumeFlags, start admin.StartRule, opts []kgo.Opt, out recordPrinter) error {
	first, err := c.groupStart(start)
	if err != nil {
		return err
	}
	planner, err := a.dial(ctx)
	if err != nil {
		return err
	}
	defer planner.Close()
	adm := a.adminOf(planner)
	plan, err := a.awaitPlan(ctx, planner, c, start)
	if err != nil {
		return err
	}
	if err := a.planFromGroup(ctx, adm, c.group, plan); err != nil {
		if errors.Is(err, kerr.GroupIDNotFound) {
			queues, _ := adm.ListGroupsByType(ctx, []string{"share"}) // without them, err has to do
			if _, taken := queues[c.group]; taken {
				return fmt.Errorf("group %s is a share group (choose another name for --group, or read with --queue)", c.group)
			}
		}
		return err
	}
	m := new(member)
	m.mu.assigned = map[topicpartition.ByName]bool{}
	// If retention has passed a committed offset, --offset end would skip the records that are
	// left.
	opts = append(opts, kgo.ConsumeStartOffset(first), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	client, err := a.dial(ctx, append(opts, kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(topicsOf(plan)...),
		kgo.AutoCommitMarks(), kgo.OnPartitionsAssigned(m.given), kgo.OnPartitionsRevoked(m.taken), kgo.OnPartitionsLost(m.lost))...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = a.follow(ctx, client, newReading(c, client, plan, out), m)
	committing, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.timeout) // also after Ctrl-C
	defer cancel()
	return errors.Join(err, admin.Failed("commit offsets of group "+c.group, client.CommitMarkedOffsets(committing), "", ""))
}

// groupStart returns where to begin in partitions for which the group has committed nothing.
func (c *consumeFlags) groupStart(start admin.StartRule) (kgo.Offset, error) {
	if len(c.partitions) > 0 {
		return kgo.Offset{}, usagef("consume: --partition cannot be combined with --group, because the group assigns the partitions")
	}
	if c.key != "" || c.search != "" {
		return kgo.Offset{}, usagef("consume: --key and --search cannot be combined with --group, because the group would commit the records that they hide; search without --group")
	}
	switch {
	case start.Kind == "start" && start.N == 0:
		return kgo.NewOffset().AtStart(), nil
	case start.Kind == "end" && start.N == 0:
		return kgo.NewOffset().AtEnd(), nil
	case start.Kind == "time":
		return kgo.NewOffset().AfterMilli(start.N), nil
	}
	return kgo.Offset{}, usagef("consume: with --group, --offset is start, end or @TIME (to reset a group's offsets: ottla group seek)")
}

// planFromGroup changes the plan to begin at the offsets that the group has committed.
func (a *app) planFromGroup(ctx context.Context, adm *kadm.Client, group string, plan map[topicpartition.ByName]readRange) error {
	committed, err := admin.CommittedOffsets(ctx, adm, group, false, a.timeout)
	if err != nil {
		return err
	}
	committed.Each(func(o kadm.OffsetResponse) {
		tp := topicpartition.ByName{Topic: o.Topic, Partition: o.Partition}
		if r, ok := plan[tp]; ok && o.At >= 0 {
			r.from = o.At
			plan[tp] = r
		}
	})
	return nil
}

func (m *member) given(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	m.change(partitions, true)
}

// taken is called before partitions go to another member, and commits how far they were read.
func (m *member) taken(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	_ = client.CommitMarkedOffsets(ctx) // if it fails, the next member prints some records again
	m.change(partitions, false)
}

func (m *member) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	m.change(partitions, false)
}

func (m *member) change(partitions map[string][]int32, assigned bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.joined = true
	for topic, list := range partitions {
		for _, partition := range list {
			m.mu.assigned[topicpartition.ByName{Topic: topic, Partition: partition}] = assigned
		}
	}
}

// done reports whether none of the open partitions is assigned to this member.
func (m *member) done(open map[topicpartition.ByName]bool) bool {
	if m == nil {
		return len(open) == 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for tp := range open {
		if m.mu.assigned[tp] {
			return false
		}
	}
	return m.mu.joined
}

// lookAgain is how long a member waits for records at a time. Then it checks whether it has
// partitions left to read: another member may have got them.
const lookAgain = 200 * time.Millisecond

func (m *member) poll(ctx context.Context, client *kgo.Client) kgo.Fetches {
	if m == nil {
		return client.PollFetches(ctx)
	}
	waiting, cancel := context.WithTimeout(ctx, lookAgain)
	defer cancel()
	fetches := client.PollFetches(waiting)
	if errors.Is(fetches.Err0(), context.DeadlineExceeded) {
		return nil
	}
	return fetches
}

// written marks records for the next commit. They must have left the process.
func (m *member) written(client *kgo.Client, records []*kgo.Record) {
	if m != nil {
		client.MarkCommitRecords(records...)
	}
}
