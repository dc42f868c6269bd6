package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/base/topicpartition"
)

// memberMetadataAge is how soon the member of a group notices added partitions.
const memberMetadataAge = 5 * time.Second

// A member knows which partitions its group has assigned to this `consume`.
type member struct {
	mu struct {
		sync.Mutex
		joined   bool
		assigned map[topicpartition.ByName]bool
	}
}

// consumeInGroup reads from the offsets that the group committed, and commits those of the records
// that it has written out.
func (a *app) consumeInGroup(ctx context.Context, c consumeFlags, out *recordOutput) error {
	first, err := c.groupStart()
	if err != nil {
		return err
	}
	p, err := a.planConsume(ctx, c)
	if err != nil {
		return err
	}
	defer p.client.Close()
	adm := a.adminOf(p.client)
	if err := a.planFromGroup(ctx, adm, c, p); err != nil {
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
	opts := []kgo.Opt{kgo.ConsumeStartOffset(first), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords(), kgo.MetadataMaxAge(memberMetadataAge)}
	if c.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client, err := a.dial(ctx, append(opts, kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(p.topics.Names()...),
		kgo.AutoCommitMarks(), kgo.OnPartitionsAssigned(m.given), kgo.OnPartitionsRevoked(m.taken), kgo.OnPartitionsLost(m.lost))...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = a.readAsMember(ctx, client, m, c, p, out)
	committing, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.timeout) // also after Ctrl-C
	defer cancel()
	return errors.Join(err, admin.Failed("commit offsets of group "+c.group, client.CommitMarkedOffsets(committing), "", ""))
}

// groupStart returns where to begin in partitions for which the group has committed nothing.
func (c *consumeFlags) groupStart() (kgo.Offset, error) {
	if len(c.Partitions) > 0 {
		return kgo.Offset{}, usagef("consume: --partition cannot be combined with --group, because the group assigns the partitions")
	}
	if c.HasConditions() {
		return kgo.Offset{}, usagef("consume: --key, --search, --field and --header cannot be combined with --group, because the group would commit the records that they hide; search without --group")
	}
	switch start := c.From; {
	case start.Kind == "", start.Kind == "start" && start.N == 0:
		return kgo.NewOffset().AtStart(), nil
	case start.Kind == "end" && start.N == 0:
		return kgo.NewOffset().AtEnd(), nil
	case start.Kind == "time":
		return kgo.NewOffset().AfterMilli(start.N), nil
	}
	return kgo.Offset{}, usagef("consume: with --group, --offset is start, end or @TIME (to reset a group's offsets: ottla group seek)")
}

// planFromGroup changes the ranges to begin at the offsets that the group has committed.
func (a *app) planFromGroup(ctx context.Context, adm *kadm.Client, c consumeFlags, p consumePlan) error {
	committed, err := admin.CommittedOffsets(ctx, adm, c.group, false, a.timeout)
	if err != nil {
		return err
	}
	for tp, r := range p.ranges {
		if o, ok := committed.Lookup(tp.Topic, tp.Partition); ok && o.At >= 0 {
			r.From = max(o.At, r.Start)
		}
		p.ranges[tp] = r
	}
	return nil
}

// readAsMember prints records until --number or --end is reached, or ctx ends.
func (a *app) readAsMember(ctx context.Context, client *kgo.Client, m *member, c consumeFlags, p consumePlan, out *recordOutput) error {
	a.noteNoRecords(c, p.ranges)
	left := maps.Clone(p.ranges) // to read before --end
	for outages := (outages{}); !c.toEnd || !m.done(left); {
		fetches := m.poll(ctx, client)
		if err := cmp.Or(ctx.Err(), outages.check(fetches, c.group, a.retryTimeout())); err != nil {
			return err
		}
		if c.toEnd && fetches.Empty() {
			maps.Copy(left, p.reader.SkipUndelivered(ctx, m.unfinished(left)))
		}
		var passed []*kgo.Record
		for iter := fetches.RecordIter(); !iter.Done() && !out.isFull(); {
			record := iter.Next()
			tp := topicpartition.ByName{Topic: record.Topic, Partition: record.Partition}
			left[tp] = query.Range{From: record.Offset + 1, To: p.ranges[tp].To}
			if c.toEnd && record.Offset >= p.ranges[tp].To {
				client.PauseFetchPartitions(map[string][]int32{tp.Topic: {tp.Partition}})
			} else if passed = append(passed, record); !record.Attrs.IsControl() {
				if err := out.take(new(p.reader.Decoder.Decode(ctx, record))); err != nil {
					return err
				}
			}
		}
		if err := a.out.Flush(); err != nil {
			return err
		}
		client.MarkCommitRecords(passed...) // only now: a group must not commit what a failed write has lost
		if out.isFull() {
			return nil
		}
	}
	a.noteOpenTransactions(p.ranges)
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

// unfinished returns the ranges that are not empty, and are assigned to this member.
func (m *member) unfinished(left query.Ranges) query.Ranges {
	m.mu.Lock()
	defer m.mu.Unlock()
	own := maps.Clone(left)
	maps.DeleteFunc(own, func(tp topicpartition.ByName, r query.Range) bool { return !m.mu.assigned[tp] || r.From >= r.To })
	return own
}

// done reports whether this member has joined, and has no unfinished range.
func (m *member) done(left query.Ranges) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for tp, r := range left {
		if m.mu.assigned[tp] && r.From < r.To {
			return false
		}
	}
	return m.mu.joined
}

// lookAgain is how long a member waits for records at a time. Then it checks whether it has
// records left to read: another member may have got their partitions, or the rest of a range may
// have none.
const lookAgain = 200 * time.Millisecond

func (m *member) poll(ctx context.Context, client *kgo.Client) kgo.Fetches {
	waiting, cancel := context.WithTimeout(ctx, lookAgain)
	defer cancel()
	fetches := client.PollFetches(waiting)
	if errors.Is(fetches.Err0(), context.DeadlineExceeded) {
		return nil
	}
	return fetches
}

// outages are those of the partitions that are read.
type outages map[topicpartition.ByName]*admin.Outage

// check returns the first error of the fetches that is not worth waiting for any longer.
func (o outages) check(fetches kgo.Fetches, group string, patience time.Duration) error {
	for _, e := range fetches.Errors() {
		if e.Topic == "" {
			return admin.Failed("consume as a member of group "+group, e.Err, "", "")
		}
		tp := topicpartition.ByName{Topic: e.Topic, Partition: e.Partition}
		if o[tp] == nil {
			o[tp] = new(admin.Outage)
		}
		if o[tp].Tolerates(e.Err, patience) {
			continue
		}
		return admin.Failed(fmt.Sprintf("fetch %s-%d", e.Topic, e.Partition), e.Err, "", "")
	}
	return nil
}
