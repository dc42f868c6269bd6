package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/lists"
	"ottla/internal/base/quote"
	"ottla/internal/base/topicpartition"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/policy"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Moves plans to begin, replace or cancel reassignments. Brokers cannot validate one without
// starting it, so this checks the partitions, the brokers and the topic policies itself.
// Afterwards, replicas move to the log directories of toDirs.
func (p *Planner) Moves(ctx context.Context, moves []Reassignment, opts ReassignOptions, toDirs ...LogDirMove) (*Plan[ReassignResult], error) {
	plan, err := p.moves(ctx, moves, opts, func(ctx context.Context, c *Cluster, moves []Reassignment, opts ReassignOptions) (ReassignResult, error) {
		result, err := Reassign(ctx, c, moves, opts)
		for i := 0; i < len(toDirs) && err == nil; i++ {
			var rows []MovedPartition
			rows, err = MoveToLogDir(ctx, c, toDirs[i])
			result.Partitions = append(result.Partitions, rows...)
		}
		return result, err
	})
	if err != nil {
		return nil, err
	}
	for _, m := range toDirs {
		for _, t := range m.Partitions.Sorted() {
			for _, id := range t.Partitions {
				plan.Result.Partitions = append(plan.Result.Partitions, MovedPartition{t.Topic, id, []int32{m.Broker}, m.Dir, "would move"})
			}
		}
	}
	return plan, nil
}

// ReplicationFactor plans the moves of [PlanReplicationFactor].
func (p *Planner) ReplicationFactor(ctx context.Context, topics []kadm.TopicDetail, factor int, opts ReassignOptions) (*Plan[ReassignResult], error) {
	moves, err := PlanReplicationFactor(ctx, p.c, topics, factor)
	if err != nil {
		return nil, err
	}
	return p.moves(ctx, moves, opts, ChangeReplicationFactor)
}

// A move is a reassignment with the one in progress, if there is one.
type move struct {
	Reassignment
	running *RunningReassignment
}

// original returns the replicas without those that a reassignment in progress adds. They are then
// sorted by id, since only the controller knows the order that a cancellation restores.
func (m move) original() []int32 {
	if m.running == nil {
		return m.From
	}
	return slices.Sorted(slices.Values(without(m.From, m.running.Adding)))
}

// target returns the replicas that the partition ends up with if nothing is changed.
func (m move) target() []int32 {
	if m.running == nil {
		return m.From
	}
	return without(m.From, m.running.Removing)
}

func without(ids, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(others, id) })
}

func (p *Planner) moves(ctx context.Context, wanted []Reassignment, opts ReassignOptions,
	run func(context.Context, *Cluster, []Reassignment, ReassignOptions) (ReassignResult, error),
) (*Plan[ReassignResult], error) {
	plan := &Plan[ReassignResult]{Result: ReassignResult{Partitions: []MovedPartition{}}}
	moves, refused, err := p.checkMoves(ctx, &plan.Preview, wanted)
	if err != nil || len(moves) == 0 && plan.Refusal != nil {
		return nil, errors.Join(err, plan.Refusal)
	}
	var valid []Reassignment
	for _, m := range moves {
		row := MovedPartition{Topic: m.Topic, Partition: m.Partition, Brokers: m.To, Result: "would move"}
		if len(m.To) == 0 || m.running == nil && slices.Equal(m.From, m.To) {
			row.Brokers, row.Result = m.original(), "would stay"
		}
		valid, plan.Result.Partitions = append(valid, m.Reassignment), append(plan.Result.Partitions, row)
		plan.RestOn("the replicas have changed, or a reassignment has begun or ended", m.Reassignment, m.running)
	}
	explainMoves(&plan.Preview, moves, opts)
	plan.Result.Partitions = append(plan.Result.Partitions, refused...)
	plan.Apply = func(ctx context.Context) (ReassignResult, error) {
		result, err := run(ctx, p.c, valid, opts)
		result.Partitions = append(result.Partitions, refused...)
		return result, errors.Join(err, plan.Refusal)
	}
	return plan, nil
}

// checkMoves returns the moves that the controller would accept, and a row for each other.
func (p *Planner) checkMoves(ctx context.Context, plan *Preview, wanted []Reassignment) (moves []move, refused []MovedPartition, err error) {
	if len(wanted) == 0 {
		return nil, nil, nil
	}
	var set kadm.TopicsSet
	for _, r := range wanted {
		set.Add(r.Topic, r.Partition)
	}
	listed, err := p.c.RunningReassignments(ctx, set)
	if err != nil {
		return nil, nil, err
	}
	running := map[topicpartition.ByName]*RunningReassignment{}
	for i, r := range listed {
		running[topicpartition.ByName{Topic: r.Topic, Partition: r.Partition}] = &listed[i]
	}
	brokers, err := p.c.admin.ListBrokers(ctx)
	if err != nil {
		return nil, nil, Failed("list brokers", err, "", "")
	}
	fenced := kadm.BrokerDetails(p.c.fenced(ctx)).NodeIDs()
	rules, err := p.c.Rules(ctx, protocol.DescribeRulesRequest{})
	if err != nil && !errors.Is(err, ErrNoRules) {
		return nil, nil, err
	}
	for _, r := range wanted {
		m := move{r, running[topicpartition.ByName{Topic: r.Topic, Partition: r.Partition}]}
		if err := p.checkMove(ctx, m, append(brokers.NodeIDs(), fenced...), rules.Policies); err != nil {
			plan.Refusal = errors.Join(plan.Refusal, err)
			refused = append(refused, MovedPartition{Topic: m.Topic, Partition: m.Partition, Brokers: m.To, Result: ErrorName(err)})
			continue
		}
		for _, id := range without(without(m.To, m.original()), brokers.NodeIDs()) {
			plan.Notef("broker %d is out of service, so the reassignment may not end until it is back", id)
		}
		moves = append(moves, m)
	}
	return moves, refused, nil
}

func (p *Planner) checkMove(ctx context.Context, m move, registered []int32, rules policy.Rules) error {
	what, missing := fmt.Sprintf("move %s-%d", m.Topic, m.Partition), without(without(m.To, registered), m.From)
	switch {
	case len(m.From) == 0:
		return Failed(what, kerr.UnknownTopicOrPartition, "", "see: ottla partition list")
	case len(m.To) == 0 && m.running == nil:
		return Failed(what, kerr.NoReassignmentInProgress, "it is not being reassigned; its reassignment may have ended", "ottla partition list shows where the replicas are")
	case len(lists.Distinct(m.To)) < len(m.To):
		return Failed(what, kerr.InvalidReplicaAssignment, "a broker can have only one replica of a partition", "name each broker once")
	case len(missing) > 0:
		return Failed(what, kerr.InvalidReplicaAssignment, fmt.Sprintf("there is no broker %d: no such broker is registered", missing[0]), "ottla broker list shows the brokers")
	}
	if rules = rules.For(m.Topic); len(m.To) == 0 || len(rules) == 0 || records.IsClusterTopic(m.Topic) {
		return nil
	}
	found := rules.CheckCount(policy.Replicas, len(m.To), len(m.original()), len(m.target()))
	// The default of min.insync.replicas follows the replicas.
	if e := p.entries(ctx, Resource{kmsg.ConfigResourceTypeTopic, m.Topic})[config.MinISRKey]; e.Source == kmsg.ConfigSourceDefaultConfig && len(m.To) < metadata.SafeReplicas {
		before, _ := strconv.Atoi(deref(e.Value)) // brokers send a number
		defaults := config.Default().Topic(nil)
		found = append(found, rules.CheckSettings(policy.Settings{Defaults: defaults, DefaultMinISR: 1}, policy.Settings{Defaults: defaults, DefaultMinISR: before})...)
	}
	if len(found) > 0 {
		return Failed(what, kerr.PolicyViolation, found[0].String(), "see: ottla policy list")
	}
	return nil
}

// explainMoves says what moves do, together for those of a topic that do the same.
func explainMoves(plan *Preview, moves []move, opts ReassignOptions) {
	type outcome struct{ does, did, flags string } // %s stands for the partitions
	sets, shrunk := map[outcome]kadm.TopicsSet{}, map[[2]int]int{}
	var outcomes []outcome
	copies := 0
	for _, m := range moves {
		brokers := func(ids []int32) string {
			return humanize.Word(len(ids), "broker ", "brokers ") + humanize.JoinIDs(ids, ", ")
		}
		o, added := outcome{flags: "--to " + humanize.JoinIDs(m.To, ",")}, without(m.To, m.original())
		switch {
		case len(m.To) == 0:
			o = outcome{"cancels the reassignment of %s; the replicas stay on " + brokers(m.original()), "cancelled the reassignment of %s", "--cancel"}
		case slices.Equal(m.To, m.target()):
			o.does, o.did = "changes nothing for %s, already assigned to "+brokers(m.To), "left %s assigned to "+brokers(m.To)
			plan.Notef("a move to the brokers that a partition is assigned to has no effect")
			added = nil
		case m.running != nil:
			o.does, o.did = "moves %s to "+brokers(m.To)+", in place of the move in progress to "+brokers(m.target()), "started to move %s to "+brokers(m.To)
		case len(added) == 0 && len(m.To) == len(m.From):
			o.does, o.did = "reorders the replicas of %s to "+brokers(m.To)+", the preferred leader first", "reordered the replicas of %s"
		default:
			o.does, o.did = "moves %s to "+brokers(m.To)+", the preferred leader first", "started to move %s to "+brokers(m.To)
		}
		if sets[o] == nil {
			sets[o], outcomes = kadm.TopicsSet{}, append(outcomes, o)
		}
		set := sets[o]
		set.Add(m.Topic, m.Partition)
		if copies += len(added); len(m.To) > 0 && len(m.To) < len(m.original()) && !slices.Equal(m.To, m.target()) {
			shrunk[[2]int{len(m.original()), len(m.To)}]++
		}
	}
	var commands, done []string
	for _, o := range outcomes {
		words := partitionArguments(sets[o])
		what := humanize.Few(words, namesShown)
		if plan.Effects, done = append(plan.Effects, fmt.Sprintf(o.does, what)), append(done, fmt.Sprintf(o.did, what)); o.flags != "--cancel" && opts.NoWait {
			o.flags += " --no-wait"
		}
		commands = append(commands, quote.Command("ottla partition move", o.flags, words...))
	}
	if copies > 0 && opts.Throttle == 0 {
		plan.Effects = append(plan.Effects, "copies "+humanize.Plural(copies, "replica")+" without a throttle, while clients go on")
	}
	fewer := 0
	for _, factors := range slices.SortedFunc(maps.Keys(shrunk), func(a, b [2]int) int { return slices.Compare(a[:], b[:]) }) {
		fewer += shrunk[factors]
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("the replication factor falls from %d to %d, so the records survive fewer failures", factors[0], factors[1]))
	}
	plan.Action, plan.Done, plan.Command = "lower the replication factor of "+humanize.Plural(fewer, "partition"), strings.Join(done, ", and "), strings.Join(commands, " && ")
}
