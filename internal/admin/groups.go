package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol/records"
)

// A Group is a group as its coordinator lists it.
type Group struct {
	Name         string `json:"name"`
	Type         string `json:"type" doc:"classic, consumer, share or streams; empty if the broker is too old to tell"`
	State        string `json:"state" doc:"in Kafka's words, such as Stable or Empty"`
	ProtocolType string `json:"protocol_type" doc:"consumer, connect or whatever the members call it; empty if no member ever joined"`
	Coordinator  int32  `json:"coordinator" doc:"broker id of the group coordinator"`
}

// Groups asks every broker for the groups that it coordinates. It returns those of the brokers
// that answer, and an error that names the others, or a partition of the offsets topic that has no
// leader.
func Groups(ctx context.Context, adm *kadm.Client) (kadm.ListedGroups, error) {
	groups, err := adm.ListGroups(ctx)
	if err == nil {
		return groups, offlineCoordinator(ctx, adm, "list groups", records.GroupTopic)
	}
	var silent *kadm.ShardErrors
	if !errors.As(err, &silent) {
		return groups, Failed("list groups", err, "", "")
	}
	var errs []error
	for _, e := range silent.Errs {
		errs = append(errs, Failed(fmt.Sprintf("list groups of broker %d", e.Broker.NodeID), e.Err, "", "see: ottla cluster health"))
	}
	return groups, errors.Join(errs...)
}

// A GroupDetail is a group as `group describe` prints it.
type GroupDetail struct {
	Name         string `json:"name"`
	Type         string `json:"type" doc:"classic, consumer, share or streams; empty if the broker is too old to tell"`
	State        string `json:"state" doc:"in Kafka's words, such as Stable or Empty"`
	ProtocolType string `json:"protocol_type" doc:"consumer, connect or whatever the members call it; empty if no member ever joined"`
	Assignor     string `json:"assignor" doc:"the partition assignor; empty if the group has no members"`
	Epoch        int32  `json:"epoch" doc:"-1 for a classic group"`
	Coordinator  int32  `json:"coordinator" doc:"broker id of the group coordinator"`
	Backlog
	Members    []GroupMember    `json:"members"`
	Partitions []GroupPartition `json:"partitions" doc:"of all topics of which a partition is assigned or has a committed offset"`

	Rebalances []Rebalance `json:"rebalances" doc:"the latest ones, the newest first; null if unknown"`

	MissingTopics []string `json:"missing_topics,omitempty" doc:"that a streams group needs before it can run"`

	DeadLetters        *DeadLetters  `json:"dead_letters,omitempty" doc:"of a share group that has a dead-letter topic"`
	BuiltInDeadLetters []DeadLetters `json:"builtin_dead_letters,omitempty" doc:"the failed jobs of a share group that the cluster keeps, for each topic that they came from"`
	ReplaysOf          string        `json:"replays_of,omitempty" doc:"the share group whose replays keep their progress in this group, which has no lag"`

	Missed []MissedJobs `json:"missed,omitempty" doc:"records that were removed before a share group had finished them"`

	gone bool // the coordinator no longer has the group
}

// A GroupMember is a member of a group.
type GroupMember struct {
	ID         string             `json:"id"`
	InstanceID string             `json:"instance_id,omitempty" doc:"of a static member"`
	ClientID   string             `json:"client_id"`
	Host       string             `json:"host"`
	Epoch      int32              `json:"epoch" doc:"-1 for a member of a classic group"`
	Assigned   map[string][]int32 `json:"assigned" doc:"its partitions by topic"`
	Tasks      *Tasks             `json:"tasks,omitempty" doc:"of a member of a streams group"`
}

// A GroupPartition is a partition as a group reads it.
type GroupPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed" doc:"offset of the first record that is yet to be read; -1 if none was committed; a client may commit other negative values"`
	End       int64  `json:"end_offset" doc:"-1 if unknown"`
	Next      int64  `json:"next_offset" doc:"of the first record that is yet to be read, after any markers and aborted or deleted records; -1 if unknown"`
	Backlog
	WaitsFor *AwaitedTxn `json:"waits_for,omitempty" doc:"the open transaction that the next record belongs to; with read_committed the group cannot continue before it ends"`
	MemberID string      `json:"member_id,omitempty" doc:"the member that the partition is assigned to"`
	ClientID string      `json:"client_id,omitempty"`
	Host     string      `json:"host,omitempty"`
	Metadata string      `json:"metadata,omitempty" doc:"what was committed along with the offset"`
	Queue    *Queue      `json:"queue,omitempty" doc:"of a share group, whose committed is its start offset: the first record that is not finished"`

	Unattended bool `json:"-"` // as in a [grouplag.Lag]
}

// DescribeGroups describes groups, in the order of listed, with how far they are behind in records
// and in time. It leaves out a group that was deleted or has expired since it was listed.
func (c *Cluster) DescribeGroups(ctx context.Context, listed []kadm.ListedGroup) ([]GroupDetail, error) {
	details := make([]GroupDetail, len(listed))
	for i, g := range listed {
		details[i] = GroupDetail{Name: g.Group, Type: g.GroupType, State: g.State, ProtocolType: g.ProtocolType, Coordinator: g.Coordinator,
			Epoch: -1, Backlog: Backlog{Lag: -1}, Members: []GroupMember{}, Partitions: []GroupPartition{}}
	}
	for some := range slices.Chunk(details, GroupsPerRequest) {
		if err := c.askCoordinators(ctx, some); err != nil {
			return nil, err
		}
	}
	c.addLags(ctx, details)
	for i := range details {
		if IsShare(details[i].Type) {
			c.addQueues(ctx, &details[i])
		} else {
			c.markReplays(ctx, &details[i])
		}
	}
	return slices.DeleteFunc(details, func(g GroupDetail) bool { return g.gone }), nil
}

// GroupsPerRequest is how many groups a request names at most. Brokers refuse a request that could
// take too much memory, and clients a response above 100 MiB.
const GroupsPerRequest = 2000

// askCoordinators fills in the members and the committed offsets of groups.
func (c *Cluster) askCoordinators(ctx context.Context, details []GroupDetail) error {
	byName := map[string]*GroupDetail{}
	var classic, consumer, share, streams []string
	for i, g := range details {
		byName[g.Name] = &details[i]
		switch strings.ToLower(g.Type) {
		case "", "classic":
			classic = append(classic, g.Name)
		case "share":
			share = append(share, g.Name)
		case "streams":
			streams = append(streams, g.Name)
		case "consumer":
			consumer = append(consumer, g.Name)
		}
	}
	if err := c.describeClassic(ctx, classic, byName); err != nil {
		return err
	}
	if err := c.describeConsumer(ctx, consumer, byName); err != nil {
		return err
	}
	for _, name := range streams {
		if err := c.describeStreams(ctx, byName[name]); err != nil {
			return err
		}
	}
	if err := c.addOffsets(ctx, slices.Concat(classic, consumer, streams), byName); err != nil {
		return err
	}
	return c.describeShare(ctx, share, byName)
}

// noteGone marks the group as gone if err says that it does not exist, and reports whether it is.
func (g *GroupDetail) noteGone(err error) bool {
	g.gone = g.gone || errors.Is(err, kerr.GroupIDNotFound)
	return g.gone
}

func (c *Cluster) describeClassic(ctx context.Context, names []string, into map[string]*GroupDetail) error {
	if len(names) == 0 {
		return nil // no names would stand for all groups
	}
	described, err := c.admin.DescribeGroups(ctx, names...)
	if err != nil {
		return Failed("describe groups", err, "", "")
	}
	for _, d := range described {
		if into[d.Group].noteGone(d.Err) {
			continue
		}
		if d.Err != nil {
			return Failed("describe group "+d.Group, d.Err, d.ErrMessage, "")
		}
		g := into[d.Group]
		g.State, g.Assignor = d.State, d.Protocol
		for _, m := range d.Members {
			member := GroupMember{ID: m.MemberID, InstanceID: deref(m.InstanceID), ClientID: m.ClientID, Host: host(m.ClientHost), Epoch: -1, Assigned: map[string][]int32{}}
			if assigned, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range assigned.Topics {
					member.Assigned[t.Topic] = t.Partitions
				}
			}
			g.Members = append(g.Members, member)
		}
	}
	return nil
}

func (c *Cluster) describeConsumer(ctx context.Context, names []string, into map[string]*GroupDetail) error {
	if len(names) == 0 {
		return nil // no names would stand for all groups
	}
	described, err := c.admin.DescribeConsumerGroups(ctx, names...)
	if err != nil {
		return Failed("describe groups", err, "", "")
	}
	for _, d := range described {
		if into[d.Group].noteGone(d.Err) {
			continue
		}
		if d.Err != nil {
			return Failed("describe group "+d.Group, d.Err, "", "")
		}
		g := into[d.Group]
		g.State, g.Assignor, g.Epoch = d.State, d.AssignorName, d.Epoch
		for _, m := range d.Members {
			member := GroupMember{ID: m.MemberID, InstanceID: deref(m.InstanceID), ClientID: m.ClientID, Host: host(m.ClientHost), Epoch: m.MemberEpoch, Assigned: map[string][]int32{}}
			for _, t := range m.Assignment.Sorted() {
				member.Assigned[t.Topic] = t.Partitions
			}
			g.Members = append(g.Members, member)
		}
	}
	return nil
}

// host removes the slash that Java prints before an address.
func host(s string) string { return strings.TrimPrefix(s, "/") }

// addOffsets fills in the partitions of groups, with what was committed.
func (c *Cluster) addOffsets(ctx context.Context, names []string, into map[string]*GroupDetail) error {
	if len(names) == 0 {
		return nil
	}
	fetched := c.admin.FetchManyOffsets(ctx, names...)
	for _, name := range names {
		if into[name].noteGone(fetched[name].Err) {
			continue
		}
		if err := fetched[name].Err; err != nil {
			return Failed("offsets of group "+name, err, "", "")
		}
		g := into[name]
		g.Partitions = groupPartitions(g.Members, fetched[name].Fetched)
	}
	return nil
}

// groupPartitions joins what members are assigned with what was committed, by topic and partition.
func groupPartitions(members []GroupMember, committed kadm.OffsetResponses) []GroupPartition {
	rows := []GroupPartition{}
	seen := kadm.TopicsSet{}
	for _, m := range members {
		for topic, list := range m.Assigned {
			for _, partition := range list {
				row := GroupPartition{Topic: topic, Partition: partition, Committed: -1, MemberID: m.ID, ClientID: m.ClientID, Host: m.Host}
				if o, ok := committed.Lookup(topic, partition); ok && o.Err == nil {
					row.Committed, row.Metadata = o.At, o.Metadata
				}
				seen.Add(topic, partition)
				rows = append(rows, row)
			}
		}
	}
	for _, o := range committed.Sorted() {
		if o.Err == nil && o.At != -1 && !seen.Lookup(o.Topic, o.Partition) {
			rows = append(rows, GroupPartition{Topic: o.Topic, Partition: o.Partition, Committed: o.At, Metadata: o.Metadata})
		}
	}
	return rows
}
