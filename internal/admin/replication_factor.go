package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/metadata"
)

// PlanReplicationFactor returns the reassignments that give each partition of the topics factor
// replicas, and spread each topic's preferred leaders evenly. No replica is copied unless a
// partition gains one. It fails if there are too few brokers, or if a partition has no leader or is
// being reassigned.
func PlanReplicationFactor(ctx context.Context, c *Cluster, topics []kadm.TopicDetail, factor int) ([]Reassignment, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	set := kadm.TopicsSet{}
	for _, t := range topics {
		set.Add(t.Topic, t.Partitions.Numbers()...)
	}
	moving, err := c.admin.ListPartitionReassignments(ctx, set)
	if err != nil {
		return nil, Failed("list the reassignments", err, "", "")
	}
	var moves []Reassignment
	p := newReplicaPlacer(brokers)
	for _, t := range topics {
		what := "change the replication factor of " + t.Topic
		if len(moving[t.Topic]) > 0 {
			return nil, Failed(what, kerr.ReassignmentInProgress, "", "try again when its partitions have moved")
		}
		more, err := p.place(t.Partitions.Sorted(), factor)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		moves = append(moves, more...)
	}
	return moves, nil
}

// WithFewerReplicas returns the topics with only those partitions that have fewer than factor
// replicas. It leaves out topics that have none.
func WithFewerReplicas(topics []kadm.TopicDetail, factor int) (short []kadm.TopicDetail) {
	for _, t := range topics {
		t.Partitions = maps.Clone(t.Partitions)
		maps.DeleteFunc(t.Partitions, func(_ int32, p kadm.PartitionDetail) bool { return len(p.Replicas) >= factor })
		if len(t.Partitions) > 0 {
			short = append(short, t)
		}
	}
	return short
}

// InheritedFactor returns the replication factor to request for a topic that takes after another
// one. t has that one's factor. request is -1 if that factor is below three and the cluster's
// default is no lower, so that the copy of a single node's topic is as safe as any new topic. gets
// is the number of replicas that results.
func InheritedFactor(ctx context.Context, client kmsg.Requestor, t kmsg.CreateTopicsRequestTopic) (request, gets int16) {
	inherited := t.ReplicationFactor
	if inherited >= metadata.SafeReplicas {
		return inherited, inherited
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	t.ReplicationFactor = -1
	req.ValidateOnly, req.Topics = true, []kmsg.CreateTopicsRequestTopic{t}
	resp, err := req.RequestWith(ctx, client)
	if err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 || resp.Topics[0].ReplicationFactor < inherited {
		return inherited, inherited // the request with this factor reports any error that matters
	}
	return -1, resp.Topics[0].ReplicationFactor
}

// ChangeReplicationFactor carries out a plan of [PlanReplicationFactor] as [Reassign] does. Unless
// opts.NoWait is set, it then elects the preferred leaders.
func ChangeReplicationFactor(ctx context.Context, c *Cluster, moves []Reassignment, opts ReassignOptions) (ReassignResult, error) {
	result, err := Reassign(ctx, c, moves, opts)
	if err != nil || opts.NoWait || len(moves) == 0 {
		return result, err
	}
	set := kadm.TopicsSet{}
	for _, m := range moves {
		set.Add(m.Topic, m.Partition)
	}
	if _, err := ElectPreferred(ctx, c, set); err != nil {
		return result, fmt.Errorf("the replicas are in place, but not all leaders (retry with: ottla partition elect --all): %w", err)
	}
	return result, nil
}

// A replicaPlacer chooses the replicas that partitions gain or keep.
type replicaPlacer struct {
	open      []int32          // brokers that take new replicas, sorted
	racks     map[int32]string // a broker without a rack is missing
	inCluster map[int32]int    // replicas by broker, with those planned so far
	inTopic   map[int32]int    // the same, of the current topic
}

func newReplicaPlacer(brokers []Broker) *replicaPlacer {
	p := &replicaPlacer{racks: map[int32]string{}, inCluster: map[int32]int{}}
	for _, b := range brokers {
		p.inCluster[b.ID] = b.Replicas
		if b.Rack != "" {
			p.racks[b.ID] = b.Rack
		}
		usable := func(d LogDir) bool { return !d.Cordoned && d.Error == "" }
		if b.State == "up" && (len(b.Dirs) == 0 || slices.ContainsFunc(b.Dirs, usable)) { // none are listed without the right to describe them
			p.open = append(p.open, b.ID)
		}
	}
	return p
}

// place returns the reassignments for the partitions of one topic.
func (p *replicaPlacer) place(partitions []kadm.PartitionDetail, factor int) ([]Reassignment, error) {
	p.inTopic = map[int32]int{}
	for _, d := range partitions {
		if d.Leader < 0 {
			return nil, fmt.Errorf("partition %d has no leader (start its brokers; see: ottla partition list --offline)", d.Partition)
		}
		for _, b := range d.Replicas {
			p.inTopic[b]++
		}
	}
	replicas, candidates := make([][]int32, len(partitions)), make([][]int32, len(partitions))
	for i, d := range partitions {
		if replicas[i] = p.grown(d.Replicas, factor); len(replicas[i]) < factor {
			return nil, fmt.Errorf("%s need as many brokers, but only %d are running and not cordoned (see: ottla broker list)",
				humanize.Plural(factor, "replica"), len(p.open))
		}
		// The new replicas are in sync when the reassignment ends.
		candidates[i] = slices.DeleteFunc(slices.Clone(replicas[i]), func(b int32) bool {
			return b != d.Leader && slices.Contains(d.Replicas, b) && !slices.Contains(d.ISR, b)
		})
	}
	var moves []Reassignment
	for i, leader := range evenLeaders(candidates) {
		d := partitions[i]
		followers := slices.DeleteFunc(replicas[i], func(b int32) bool { return b == leader })
		if to := p.shrunk(append([]int32{leader}, followers...), d.ISR, factor); !slices.Equal(to, d.Replicas) {
			moves = append(moves, Reassignment{d.Topic, d.Partition, d.Replicas, to})
		}
	}
	return moves, nil
}

// grown returns a copy of replicas with more brokers, until it has factor or none is left. It
// prefers a rack with few of the replicas, and then a broker with few replicas.
func (p *replicaPlacer) grown(replicas []int32, factor int) []int32 {
	replicas = slices.Clone(replicas)
	for len(replicas) < factor {
		free := slices.DeleteFunc(slices.Clone(p.open), func(b int32) bool { return slices.Contains(replicas, b) })
		if len(free) == 0 {
			break
		}
		best := slices.MinFunc(free, func(x, y int32) int { return p.compareCrowding(replicas, x, y) })
		replicas = append(replicas, best)
		p.inTopic[best]++
		p.inCluster[best]++
	}
	return replicas
}

// shrunk removes followers from replicas until it has factor: first those that are out of sync,
// then the most crowded.
func (p *replicaPlacer) shrunk(replicas, isr []int32, factor int) []int32 {
	for len(replicas) > factor {
		followers := slices.DeleteFunc(slices.Clone(replicas[1:]), func(b int32) bool { return slices.Contains(isr, b) })
		if len(followers) == 0 {
			followers = replicas[1:]
		}
		worst := slices.MaxFunc(followers, func(x, y int32) int { return p.compareCrowding(replicas, x, y) })
		replicas = slices.DeleteFunc(replicas, func(b int32) bool { return b == worst })
		p.inTopic[worst]--
		p.inCluster[worst]--
	}
	return replicas
}

// compareCrowding orders two brokers for a partition with these replicas, the better place first.
func (p *replicaPlacer) compareCrowding(replicas []int32, x, y int32) int {
	neighbours := func(b int32) (n int) {
		for _, other := range replicas {
			if rack, known := p.racks[b]; known && other != b && p.racks[other] == rack {
				n++
			}
		}
		return n
	}
	return cmp.Or(cmp.Compare(neighbours(x), neighbours(y)), cmp.Compare(p.inTopic[x], p.inTopic[y]), cmp.Compare(p.inCluster[x], p.inCluster[y]))
}

// evenLeaders chooses one of each partition's candidates, so that the brokers lead as equal numbers
// as the candidates allow. It starts from each partition's first candidate, so an even topic stays
// as it is.
func evenLeaders(candidates [][]int32) []int32 {
	leaders, counts := make([]int32, len(candidates)), map[int32]int{}
	var brokers []int32
	for i, c := range candidates {
		leaders[i], brokers = c[0], append(brokers, c...)
		counts[c[0]]++
	}
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	for {
		slices.SortStableFunc(brokers, func(x, y int32) int { return cmp.Compare(counts[y], counts[x]) })
		if !slices.ContainsFunc(brokers, func(b int32) bool { return passLeadership(b, candidates, leaders, counts) }) {
			return leaders
		}
	}
}

// passLeadership takes one leadership from a broker, and gives one to a broker that has at least
// two fewer. The two need not share a partition: each broker of a chain may pass one to the next.
// It reports whether there was such a chain, which it finds by a breadth-first search.
func passLeadership(from int32, candidates [][]int32, leaders []int32, counts map[int32]int) bool {
	via := map[int32]int{from: -1} // the partition that a broker would take over
	for queue := []int32{from}; len(queue) > 0; queue = queue[1:] {
		if b := queue[0]; counts[b] <= counts[from]-2 {
			counts[from]--
			counts[b]++
			for b != from {
				i := via[b]
				b, leaders[i] = leaders[i], b
			}
			return true
		}
		for i, leader := range leaders {
			if leader != queue[0] {
				continue
			}
			for _, b := range candidates[i] {
				if _, seen := via[b]; !seen {
					via[b], queue = i, append(queue, b)
				}
			}
		}
	}
	return false
}
