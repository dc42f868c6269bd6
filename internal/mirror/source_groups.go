package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator"
	"ottla/internal/protocol/coordinators"
	"ottla/internal/protocol/records"
)

// A commit is a group's position in a partition.
type commit = coordinator.Committed

// commits are a group's positions.
type commits map[topicpartition.ByName]commit

// A listedGroup is a group of either cluster, as ListGroups has it.
type listedGroup kmsg.ListGroupsResponseGroup

func (g *listedGroup) isShare() bool { return g.ProtocolType == "share" }

// hasMembers is false for a source before Kafka 2.6, which does not list the state.
func (g *listedGroup) hasMembers() bool {
	return g.GroupState != "" && g.GroupState != "Empty" && g.GroupState != "Dead"
}

// groups returns the groups that the mirror's user may describe. After an error of some brokers it
// returns those of the others too.
func (s *source) groups(ctx context.Context) (groups []listedGroup, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var errs errorList
	for _, shard := range s.client.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		err := shard.Err
		if resp, ok := shard.Resp.(*kmsg.ListGroupsResponse); ok && err == nil {
			err = explain(kerr.ErrorForCode(resp.ErrorCode), "Describe on the groups")
			for _, g := range resp.Groups {
				groups = append(groups, listedGroup(g))
			}
		}
		if err != nil {
			errs.add(fmt.Errorf("list the groups: %w", err))
		}
	}
	return groups, errs.err()
}

// allGroups is groups before a promotion. It fails if a coordinator is offline or moving. confirmed
// is false if the source does not show that to the mirror's user.
func (s *source) allGroups(ctx context.Context) (groups []listedGroup, confirmed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	listed, confirmed, err := coordinators.GroupsOrUnconfirmed(ctx, s.client)
	if err != nil {
		return nil, false, fmt.Errorf("list the groups: %w", explain(err, "Describe on the groups"))
	}
	for _, g := range listed {
		groups = append(groups, listedGroup(g))
	}
	return groups, confirmed, nil
}

// groupsPerRequest bounds the groups in a request to either cluster.
const groupsPerRequest = 500

// commits returns the positions of groups in the topics that wanted selects, by group. After an
// error of some groups it returns those of the others too.
func (s *source) commits(ctx context.Context, groups []listedGroup, wanted func(topic string) bool) (map[string]commits, error) {
	all := map[string]commits{}
	var errs errorList
	var consumers []string
	for _, g := range groups {
		if !g.isShare() {
			consumers = append(consumers, g.Group)
			continue
		}
		asking, cancel := context.WithTimeout(ctx, requestTimeout)
		found, err := shareCommits(asking, s.client.Request, g.Group)
		cancel()
		errs.add(err)
		all[g.Group] = found
	}
	for names := range slices.Chunk(consumers, groupsPerRequest) {
		asking, cancel := context.WithTimeout(ctx, requestTimeout)
		for name, resp := range kadm.NewClient(s.client).FetchManyOffsets(asking, names...) {
			found, err := commits{}, resp.Err
			resp.Fetched.Each(func(o kadm.OffsetResponse) {
				if o.Err != nil && wanted(o.Topic) {
					err = o.Err
				} else if o.Err == nil {
					found[topicpartition.ByName{Topic: o.Topic, Partition: o.Partition}] = commit{Offset: o.At, Metadata: o.Metadata}
				}
			})
			if all[name] = found; err != nil {
				errs.add(fmt.Errorf("group %s: %w", name, explain(err, "Describe on the group")))
			}
		}
		cancel()
	}
	for name, found := range all {
		for tp := range found {
			if !wanted(tp.Topic) {
				delete(found, tp)
			}
		}
		if len(found) == 0 {
			delete(all, name)
		}
	}
	return all, errs.err()
}

// maxNamed bounds the pairs of a group and a partition that pending asks for by name.
const maxNamed = 100_000

// pending returns the groups with an offset that an open transaction is about to commit, in some
// topics. A source before Kafka 2.5 shows none. A group's first offset in a partition shows only if
// the request names that partition, which it does for as many groups as maxNamed allows.
// complete says that these were all.
func (s *source) pending(ctx context.Context, groups []string, topics map[string]*sourceTopic) (_ map[string]bool, complete bool, _ error) {
	var named []kmsg.OffsetFetchRequestGroupTopic
	partitions := 0
	for name, t := range topics {
		rt := kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: t.id}
		for id := range int32(len(t.partitions)) {
			rt.Partitions = append(rt.Partitions, id)
		}
		named, partitions = append(named, rt), partitions+len(t.partitions)
	}
	found, left := map[string]bool{}, maxNamed
	for names := range slices.Chunk(groups, groupsPerRequest) {
		req := &kmsg.OffsetFetchRequest{RequireStable: true}
		for _, name := range names {
			g := kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1}
			if left -= partitions; left >= 0 {
				g.Topics = named
			}
			req.Groups = append(req.Groups, g)
		}
		asking, cancel := context.WithTimeout(ctx, requestTimeout)
		resp, err := req.RequestWith(asking, s.client)
		if cancel(); err != nil {
			return nil, false, err
		}
		for _, g := range resp.Groups {
			if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
				return nil, false, fmt.Errorf("group %s: %w", g.Group, explain(err, "Describe on the group"))
			}
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == kerr.UnstableOffsetCommit.Code && topics[t.Topic] != nil {
						found[g.Group] = true
					}
				}
			}
		}
	}
	return found, left >= 0, nil
}

// hasNoPending reports whether the source shows that no open transaction has an offset of any
// group. Such a transaction holds a last stable offset of __consumer_offsets.
func (s *source) hasNoPending(ctx context.Context) bool {
	found, err := s.survey(ctx, []string{records.GroupTopic})
	if err != nil {
		return false
	}
	s.addOffsets(ctx, found, func(string, int32) bool { return true }, logEnd, lastStable)
	t := found.topics[records.GroupTopic]
	return t != nil && t.err == nil && !slices.ContainsFunc(t.partitions, func(p sourcePartition) bool { return p.err != nil || p.lastStable < p.end })
}

// shareCommits returns the start offsets of a share group, in either cluster.
func shareCommits(ctx context.Context, call Call, group string) (commits, error) {
	answer, err := call(ctx, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}})
	if err != nil {
		return nil, fmt.Errorf("share group %s: %w", group, err)
	}
	found := commits{}
	var errs errorList
	for _, g := range answer.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
		errs.add(kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if errs.add(kerr.ErrorForCode(p.ErrorCode)); p.ErrorCode == 0 && p.StartOffset >= 0 {
					found[topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}] = commit{Offset: p.StartOffset}
				}
			}
		}
	}
	if err := errs.err(); err != nil {
		return found, fmt.Errorf("share group %s: %w", group, err)
	}
	return found, nil
}

// readers returns the groups that have members, and whether one of these is assigned to a topic
// that wanted selects.
func (s *source) readers(ctx context.Context, groups []listedGroup, wanted func(topic string) bool) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	assigned := map[string]bool{}
	var classic, consumer []string
	for _, g := range groups {
		switch {
		case g.GroupState == "" || g.hasMembers() && (g.GroupType == "" || g.GroupType == "classic" || g.GroupType == "Classic"):
			classic = append(classic, g.Group)
		case g.hasMembers() && (g.GroupType == "consumer" || g.GroupType == "Consumer"):
			consumer = append(consumer, g.Group)
		case g.hasMembers():
			assigned[g.Group] = false
		}
	}
	client := kadm.NewClient(s.client)
	if len(classic) > 0 {
		described, err := client.DescribeGroups(ctx, classic...)
		if err != nil {
			return nil, err
		}
		for name, g := range described {
			if len(g.Members) > 0 {
				assigned[name] = slices.ContainsFunc(g.JoinTopics(), wanted) || slices.ContainsFunc(g.AssignedPartitions().Topics(), wanted)
			}
		}
	}
	if len(consumer) > 0 {
		described, err := client.DescribeConsumerGroups(ctx, consumer...)
		if err != nil {
			return nil, err
		}
		for name, g := range described {
			assigned[name] = slices.ContainsFunc(g.AssignedPartitions().Topics(), wanted)
		}
	}
	return assigned, nil
}
