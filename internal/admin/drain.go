package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/humanize"
)

// cordonedLogDirs is the broker setting that keeps new replicas away (KIP-1066).
const cordonedLogDirs = "cordoned.log.dirs"

// A DrainPlan says where the replicas of a broker are to go.
type DrainPlan struct {
	Broker  int32
	Moves   []Reassignment // sorted by topic and partition
	Skipped error          // a [*DrainError] for the offline partitions that Moves lacks, or nil

	running bool // only a running broker can be cordoned
}

// A DrainError reports partitions that keep a drain from finishing.
type DrainError struct {
	Broker       int32
	Partitions   int      // that cannot move
	Topics       []string // of those partitions; sorted
	Offline      bool     // they have no leader; else all other brokers have a replica already
	OtherBrokers int      // running brokers besides Broker and Cordoned; set unless Offline
	Cordoned     []int32  // other running brokers, which take no new replicas; sorted
}

func (e *DrainError) Error() string {
	cause := fmt.Sprintf("without broker %d there are only %s", e.Broker, humanize.Plural(e.OtherBrokers, "broker"))
	remedy := "start another broker first, or lower the replication factor: ottla topic set-replication-factor TOPIC --to N"
	if len(e.Cordoned) > 0 {
		cause += " besides " + humanize.Plural(len(e.Cordoned), "cordoned broker")
		remedy = fmt.Sprintf("start another broker first, or uncordon one: ottla broker drain %d --undo", e.Cordoned[0])
	}
	if e.Offline {
		cause, remedy = "there is no leader to copy from", "start their brokers, and drain again; see: ottla partition list --offline"
	}
	return fmt.Sprintf("drain broker %d: %s cannot move: %s; topics: %s (%s)",
		e.Broker, humanize.Plural(e.Partitions, "partition"), cause, strings.Join(e.Topics, ", "), remedy)
}

// PlanDrain chooses another broker for each replica of broker id, and never a cordoned one. It
// returns a [*DrainError] if there are too few brokers. The plan includes the moves away from the
// broker that have begun, so it resumes a drain that was interrupted.
//
// An offline partition cannot move until it has a leader again. Set includeOffline only for a drain
// with NoWait, which leaves such moves pending in the cluster.
func PlanDrain(ctx context.Context, c *Cluster, id int32, includeOffline bool) (DrainPlan, error) {
	topics, err := c.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return DrainPlan{}, Failed("fetch metadata", err, "", "")
	}
	moving, err := c.admin.ListPartitionReassignments(ctx, topics.TopicsSet())
	if err != nil {
		return DrainPlan{}, Failed("list the reassignments", err, "", "")
	}
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return DrainPlan{}, err
	}
	// Fetched last: older metadata could have both sets of replicas of a move that has just ended.
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return DrainPlan{}, Failed("fetch metadata", err, "", "")
	}
	var cordoned []int32
	for _, b := range brokers {
		if b.Cordoned() && b.ID != id {
			cordoned = append(cordoned, b.ID)
		}
	}
	plan := DrainPlan{Broker: id, running: slices.Contains(m.Brokers.NodeIDs(), id)}
	if plan.Moves, err = drained(id, m, moving, cordoned); err != nil {
		return DrainPlan{}, err
	}
	if len(plan.Moves) == 0 && !slices.ContainsFunc(brokers, func(b Broker) bool { return b.ID == id }) {
		return DrainPlan{}, Failed(fmt.Sprintf("drain broker %d", id), kerr.ResourceNotFound, "there is no such broker", "see: ottla broker list")
	}
	if !includeOffline {
		plan.Moves, plan.Skipped = withoutOffline(id, plan.Moves, m)
	}
	return plan, nil
}

// Drain plans the moves of [PlanDrain]. Those of offline partitions are refused, unless opts.NoWait
// is set.
func (p *Planner) Drain(ctx context.Context, id int32, opts ReassignOptions) (*Plan[ReassignResult], error) {
	drain, err := PlanDrain(ctx, p.c, id, opts.NoWait)
	if err != nil {
		return nil, err
	}
	what := fmt.Sprintf("%s away from broker %d", humanize.Plural(len(drain.Moves), "replica"), id)
	plan := &Plan[ReassignResult]{
		Preview: Preview{Action: "move " + what, Effects: []string{"moves " + what}, Refusal: drain.Skipped,
			Warnings: []string{"the broker gets no new replicas until the drain is undone, and moved replicas do not return"}},
		Apply: func(ctx context.Context) (ReassignResult, error) { return Drain(ctx, p.c, drain, opts) },
	}
	for _, m := range drain.Moves {
		plan.Result.Partitions = append(plan.Result.Partitions, MovedPartition{Topic: m.Topic, Partition: m.Partition, Brokers: m.To, Result: "would move"})
		// The target is left out: it depends on all other replicas of the cluster.
		plan.RestOn("", m.Topic, m.Partition, m.From)
	}
	plan.RestOn("the broker has started or stopped, or its partitions have other replicas", drain.running)
	return plan, nil
}

// Drain cordons the broker, so that it gets no new replicas, and moves its replicas as [Reassign]
// does. The error includes plan.Skipped, because the broker is not empty then.
func Drain(ctx context.Context, c *Cluster, plan DrainPlan, opts ReassignOptions) (ReassignResult, error) {
	if plan.running {
		if err := altered(c.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: cordonedLogDirs, Value: new("*")}}, plan.Broker)); err != nil {
			return ReassignResult{}, err
		}
	}
	result, err := Reassign(ctx, c, plan.Moves, opts)
	return result, errors.Join(err, plan.Skipped)
}

// Uncordon lets a drained broker have new replicas again. It moves no replica back.
func Uncordon(ctx context.Context, c *Cluster, id int32) error {
	return altered(c.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: cordonedLogDirs}}, id))
}

// drained returns where the replicas of a broker are to go. Each goes to the broker with the fewest
// replicas of those in a rack where the partition has no other, if there is one. It keeps its place
// among the replicas, so the leaderships are spread as well.
//
// A partition that is moving counts as having arrived: its metadata lists the old and the new
// replicas, and to keep both would raise its replication factor.
func drained(id int32, m kadm.Metadata, moving kadm.ListPartitionReassignmentsResponses, cordoned []int32) ([]Reassignment, error) {
	open := slices.DeleteFunc(m.Brokers.NodeIDs(), func(b int32) bool { return b == id || slices.Contains(cordoned, b) })
	racks, replicas := map[int32]string{}, map[int32]int{}
	for _, b := range m.Brokers {
		if racks[b.NodeID] = fmt.Sprint(b.NodeID); b.Rack != nil {
			racks[b.NodeID] = "rack " + *b.Rack
		}
	}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		for _, b := range targetReplicas(p, moving) {
			replicas[b]++
		}
	})
	var moves []Reassignment
	var stuck []Reassignment // partitions that no other broker can take
	for _, t := range m.Topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			to := targetReplicas(p, moving)
			at := slices.Index(to, id)
			if at < 0 {
				if slices.Contains(p.Replicas, id) { // it is leaving: wait for that
					moves = append(moves, Reassignment{p.Topic, p.Partition, p.Replicas, to})
				}
				continue
			}
			used := map[string]bool{}
			for _, b := range to {
				used[racks[b]] = used[racks[b]] || b != id
			}
			best := int32(-1)
			for _, b := range open {
				if slices.Contains(to, b) {
					continue
				}
				if best < 0 || used[racks[b]] != used[racks[best]] && !used[racks[b]] || used[racks[b]] == used[racks[best]] && replicas[b] < replicas[best] {
					best = b
				}
			}
			if best < 0 {
				stuck = append(stuck, Reassignment{Topic: p.Topic, Partition: p.Partition})
				continue
			}
			replicas[best]++
			to[at] = best
			moves = append(moves, Reassignment{p.Topic, p.Partition, p.Replicas, to})
		}
	}
	if len(stuck) == 0 {
		return moves, nil
	}
	return nil, &DrainError{Broker: id, Partitions: len(stuck), Topics: topicsMoved(stuck), OtherBrokers: len(open), Cordoned: cordoned}
}

// targetReplicas returns, in a new slice, the replicas that a partition has once it has moved.
func targetReplicas(p kadm.PartitionDetail, moving kadm.ListPartitionReassignmentsResponses) []int32 {
	r, isMoving := moving[p.Topic][p.Partition]
	if !isMoving {
		return slices.Clone(p.Replicas)
	}
	return slices.DeleteFunc(slices.Clone(r.Replicas), func(b int32) bool { return slices.Contains(r.RemovingReplicas, b) })
}

// withoutOffline returns the moves of partitions that have a leader, and an error that names the
// other topics. Their new replicas would have nothing to copy from, and would hold up the rest.
func withoutOffline(id int32, moves []Reassignment, m kadm.Metadata) ([]Reassignment, error) {
	var online, offline []Reassignment
	for _, move := range moves {
		if m.Topics[move.Topic].Partitions[move.Partition].Leader < 0 {
			offline = append(offline, move)
		} else {
			online = append(online, move)
		}
	}
	if len(offline) == 0 {
		return online, nil
	}
	return online, &DrainError{Broker: id, Partitions: len(offline), Topics: topicsMoved(offline), Offline: true}
}

// topicsMoved returns the topics of moves, which are sorted by topic.
func topicsMoved(moves []Reassignment) (topics []string) {
	for _, m := range moves {
		topics = append(topics, m.Topic)
	}
	return slices.Compact(topics)
}
