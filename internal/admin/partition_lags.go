package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/humanize"
	"ottla/internal/observe/grouplag"
)

// A Backlog is how much a group can still read, in one partition or in several.
type Backlog struct {
	Lag                 int64    `json:"lag" doc:"records that are yet to be read, without transaction markers and aborted or deleted records; partitions without a committed offset do not count; -1 if unknown"`
	LagRecordsEstimated bool     `json:"lag_records_estimated" doc:"lag comes from offsets or from a sample, and is not exact"`
	LagSeconds          *float64 `json:"lag_seconds" doc:"age of the oldest unread record; 0 if all is read, null if unknown"`
	LagEstimated        bool     `json:"lag_estimated" doc:"lag_seconds comes from a record's timestamp, not from when it was appended"`
}

func backlogOf(t grouplag.Total) Backlog {
	b := Backlog{Lag: t.Records, LagRecordsEstimated: t.RecordsEstimated, LagEstimated: t.AgeEstimated}
	if t.Age >= 0 {
		b.LagSeconds = new(t.Age.Seconds())
	}
	return b
}

// TotalBacklog returns the backlog in all of these partitions.
func TotalBacklog(partitions []GroupPartition) Backlog {
	all := grouplag.NoTotal()
	for i := range partitions {
		all.Add(partitions[i].GroupLag().Total())
	}
	return backlogOf(all)
}

// GroupLag returns the lag from which the partition's fields were set.
func (p *GroupPartition) GroupLag() grouplag.Lag {
	l := grouplag.Lag{Records: p.Lag, Age: -1, RecordsEstimated: p.LagRecordsEstimated, AgeEstimated: p.LagEstimated, Next: p.Next, End: p.End, Unattended: p.Unattended}
	if p.LagSeconds != nil {
		l.Age = secondsToDuration(*p.LagSeconds)
	}
	if t := p.WaitsFor; t != nil {
		l.Txn = &grouplag.OpenTxn{ProducerID: t.ProducerID, Age: secondsToDuration(t.OpenSeconds)}
	}
	return l
}

func secondsToDuration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
}

// An AwaitedTxn is an open transaction at whose first record a group stands.
type AwaitedTxn struct {
	TransactionalID string  `json:"transactional_id" doc:"empty if no coordinator knows it, or if you may not describe it"`
	ProducerID      int64   `json:"producer_id" doc:"-1 if unknown"`
	OpenSeconds     float64 `json:"open_seconds" doc:"at least so long ago it wrote its first record in the partition"`
}

// addLags fills in how far the groups are behind.
func (c *Cluster) addLags(ctx context.Context, details []GroupDetail) {
	topics := kadm.TopicsSet{}
	for _, g := range details {
		for _, p := range g.Partitions {
			topics.Add(p.Topic)
		}
	}
	if len(topics) == 0 {
		return
	}
	starts, _ := c.admin.ListStartOffsets(ctx, topics.Topics()...) // a partition without a leader has neither, and so no lag
	ends, _ := c.admin.ListEndOffsets(ctx, topics.Topics()...)
	positions, unread := make([][]grouplag.Position, len(details)), map[string][]*grouplag.Position{}
	for i := range details {
		positions[i] = details[i].positions(starts, ends)
		for j := range positions[i] {
			if p := &positions[i][j]; p.HasUnread() {
				unread[p.Topic] = append(unread[p.Topic], p)
			}
		}
	}
	for leader, topics := range byLeader(ctx, c, unread, func(p *grouplag.Position) int32 { return p.Partition }) {
		grouplag.AskBacklogs(ctx, c.client.Broker(int(leader)), slices.Concat(slices.Collect(maps.Values(topics))...))
	}
	for i := range details {
		details[i].setLags(positions[i])
	}
	c.nameAwaitedTxns(ctx, details)
}

// positions returns where the group stands in each of its partitions. It first adds the partitions
// of the same topics that the group has never committed, such as new ones, and sorts all.
func (g *GroupDetail) positions(starts, ends kadm.ListedOffsets) []grouplag.Position {
	reads := kadm.TopicsSet{}
	for _, p := range g.Partitions {
		reads.Add(p.Topic, p.Partition)
	}
	for topic := range reads {
		for partition := range ends[topic] {
			if partition >= 0 && !reads.Lookup(topic, partition) { // -1: the topic is gone
				g.Partitions = append(g.Partitions, GroupPartition{Topic: topic, Partition: partition, Committed: grouplag.NoCommit})
			}
		}
	}
	slices.SortFunc(g.Partitions, func(a, b GroupPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	positions := make([]grouplag.Position, len(g.Partitions))
	for i := range g.Partitions {
		p := &g.Partitions[i]
		offsetIn := func(listed kadm.ListedOffsets) int64 {
			if o, ok := listed.Lookup(p.Topic, p.Partition); ok && o.Err == nil && (p.Queue == nil || !p.Queue.failed) {
				return o.Offset
			}
			return -1
		}
		positions[i] = grouplag.Position{Topic: p.Topic, Partition: p.Partition, Committed: p.Committed, Start: offsetIn(starts), End: offsetIn(ends),
			NoMembers: len(g.Members) == 0}
	}
	return positions
}

// setLags sets the lags of the group and of its partitions, from the positions in those.
func (g *GroupDetail) setLags(positions []grouplag.Position) {
	for i := range g.Partitions {
		p, lag := &g.Partitions[i], positions[i].Lag()
		if p.Queue != nil && 0 <= p.Queue.lag && p.Queue.lag < lag.Records { // the coordinator knows the finished records
			lag = lag.OfQueue(p.Queue.lag)
		}
		p.Backlog, p.Next, p.End, p.Unattended = backlogOf(lag.Total()), lag.Next, lag.End, lag.Unattended
		if t := lag.Txn; t != nil {
			p.WaitsFor = &AwaitedTxn{ProducerID: t.ProducerID, OpenSeconds: t.Age.Seconds()}
		}
	}
	g.Backlog = TotalBacklog(g.Partitions)
}

// nameAwaitedTxns fills in the transactional ids of the transactions for which groups wait.
func (c *Cluster) nameAwaitedTxns(ctx context.Context, details []GroupDetail) {
	awaited := map[int64][]*AwaitedTxn{}
	for i := range details {
		for _, p := range details[i].Partitions {
			if t := p.WaitsFor; t != nil && t.ProducerID >= 0 {
				awaited[t.ProducerID] = append(awaited[t.ProducerID], t)
			}
		}
	}
	if len(awaited) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	for producer, id := range grouplag.TransactionalIDs(ctx, c.client, slices.Sorted(maps.Keys(awaited))) { // the client asks all brokers
		for _, t := range awaited[producer] {
			t.TransactionalID = id
		}
	}
}

// WaitInWords says for which transaction the group has waited longest, as the predicate of a
// sentence. It is empty if the group waits for none.
func (g *GroupDetail) WaitInWords() string {
	var longest *GroupPartition
	for i := range g.Partitions {
		if p := &g.Partitions[i]; p.WaitsFor != nil && (longest == nil || p.WaitsFor.OpenSeconds > longest.WaitsFor.OpenSeconds) {
			longest = p
		}
	}
	if longest == nil {
		return ""
	}
	t := longest.WaitsFor
	return fmt.Sprintf("waits for %s, which has been open for %s, at offset %d in partition %d of %s", grouplag.TxnName(t.TransactionalID, t.ProducerID),
		humanize.Duration(secondsToDuration(t.OpenSeconds)), longest.Next, longest.Partition, longest.Topic)
}

// byLeader groups things of partitions by leader and topic. It is nil if the leaders are unknown.
func byLeader[T any](ctx context.Context, c *Cluster, byTopic map[string][]T, partitionOf func(T) int32) map[int32]map[string][]T {
	if len(byTopic) == 0 {
		return nil
	}
	metadata, err := c.admin.Metadata(ctx, slices.Sorted(maps.Keys(byTopic))...)
	if err != nil {
		return nil
	}
	leaders := map[int32]map[string][]T{}
	for topic, all := range byTopic {
		for _, one := range all {
			leader := metadata.Topics[topic].Partitions[partitionOf(one)].Leader
			if leaders[leader] == nil {
				leaders[leader] = map[string][]T{}
			}
			leaders[leader][topic] = append(leaders[leader][topic], one)
		}
	}
	return leaders
}
