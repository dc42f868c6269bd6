package pages

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/observe/health"
)

// Reassignments are those of a topic that are in progress.
type Reassignments struct {
	Running []admin.RunningReassignment `json:"running"`
}

// Reassignments lists the partitions of a topic that are moving. It needs Describe on the cluster.
func (p *Pages) Reassignments(ctx context.Context, topic string) (Reassignments, error) {
	o, err := p.Overview(ctx)
	if err != nil {
		return Reassignments{}, err
	}
	if o.Controller < 0 { // the request would wait, and so would all others on its connection
		return Reassignments{}, errors.New("there is no active controller to ask")
	}
	t, err := p.Topic(ctx, topic)
	if err != nil {
		return Reassignments{}, err
	}
	return remember(ctx, &p.memory, "reassignments "+topic, func(ctx context.Context) (Reassignments, error) {
		set := kadm.TopicsSet{}
		for _, partition := range t.Partitions {
			set.Add(topic, partition.Partition)
		}
		running, err := p.ask().RunningReassignments(ctx, set)
		return Reassignments{running}, err
	})
}

// NewReplicas say where the replicas of partitions are to be.
type NewReplicas struct {
	Partitions []int32 `json:"partitions"`
	Brokers    []int32 `json:"brokers,omitempty"` // the preferred leader first
	Cancel     bool    `json:"cancel,omitempty"`  // instead of brokers: end the reassignments in progress
}

// Reassign starts to move partitions of a topic to other brokers, or cancels that. The brokers have
// no preview of a reassignment, so the partitions and brokers are checked here.
func (p *Pages) Reassign(ctx context.Context, topic string, wanted NewReplicas, dryRun bool) (Change, error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	t, err := p.Topic(ctx, topic)
	if err != nil {
		return Change{}, err
	}
	moves, err := wanted.plan(t.TopicDetail)
	if err != nil {
		return Change{}, err
	}
	c := newChange(dryRun, wanted.command(topic))
	if wanted.Cancel {
		err = p.explainCancel(ctx, &c, moves)
	} else {
		err = p.explainMoves(ctx, &c, moves)
	}
	if err != nil || dryRun {
		return c, err
	}
	result, err := admin.Reassign(ctx, p.ask(), moves, admin.ReassignOptions{NoWait: true})
	c.Result = result.Partitions
	return c, err
}

// plan returns a reassignment for each partition.
func (n NewReplicas) plan(t admin.TopicDetail) ([]admin.Reassignment, error) {
	switch {
	case len(n.Partitions) == 0:
		return nil, wrong("name a partition")
	case n.Cancel == (len(n.Brokers) > 0):
		return nil, wrong("either name the brokers, or cancel")
	case len(slices.Compact(slices.Sorted(slices.Values(n.Brokers)))) < len(n.Brokers):
		return nil, wrong("a broker can have only one replica of a partition; name each broker once")
	}
	var moves []admin.Reassignment
	for _, id := range slices.Compact(slices.Sorted(slices.Values(n.Partitions))) {
		if id < 0 || int(id) >= len(t.Partitions) {
			return nil, &NotFoundError{"partition", fmt.Sprintf("%s-%d", t.Name, id)}
		}
		move := admin.Reassignment{Topic: t.Name, Partition: id, From: t.Partitions[id].Replicas}
		if !n.Cancel { // on the wire, only a null list cancels
			move.To = n.Brokers
		}
		moves = append(moves, move)
	}
	return moves, nil
}

func (n NewReplicas) command(topic string) string {
	flags := "--cancel"
	if !n.Cancel {
		flags = "--to " + humanize.JoinIDs(n.Brokers, ",") + " --no-wait"
	}
	return quote.Command("ottla partition move", flags, topic+":"+humanize.JoinIDs(n.Partitions, ","))
}

func partitionsOf(moves []admin.Reassignment) string {
	if len(moves) == 1 {
		return fmt.Sprintf("partition %d of %s", moves[0].Partition, moves[0].Topic)
	}
	return fmt.Sprintf("%d partitions of %s", len(moves), moves[0].Topic)
}

// explainCancel checks that the partitions are moving, and says what a cancellation does.
func (p *Pages) explainCancel(ctx context.Context, c *Change, moves []admin.Reassignment) error {
	r, err := p.Reassignments(ctx, moves[0].Topic)
	if err != nil {
		return err
	}
	for _, m := range moves {
		if !slices.ContainsFunc(r.Running, func(running admin.RunningReassignment) bool { return running.Partition == m.Partition }) {
			return wrong("partition %d of %s is not being reassigned; its reassignment may have ended", m.Partition, m.Topic)
		}
	}
	c.say("", fmt.Sprintf("Cancels the reassignment of %s. The replicas stay where they were.", partitionsOf(moves)), fmt.Sprintf("Cancelled the reassignment of %s.", partitionsOf(moves)))
	return nil
}

// explainMoves checks that the target brokers exist, and says what the moves do.
func (p *Pages) explainMoves(ctx context.Context, c *Change, moves []admin.Reassignment) error {
	page, err := p.Brokers(ctx)
	if err != nil {
		return err
	}
	to, severity := moves[0].To, health.Severity("")
	for _, id := range to {
		switch i := slices.IndexFunc(page.Brokers, func(b admin.Broker) bool { return b.ID == id }); {
		case i < 0:
			return &NotFoundError{"broker", fmt.Sprint(id)}
		case page.Brokers[i].State != "up":
			severity = health.Warning
			c.note("Broker %d is out of service. The reassignment may not end until it is back.", id)
		}
	}
	copies := 0
	for _, m := range moves {
		copies += len(only(to, func(id int32) bool { return !slices.Contains(m.From, id) }))
	}
	if i := slices.IndexFunc(moves, admin.Reassignment.Shrinks); i >= 0 {
		severity = health.Warning
		c.note("The replication factor falls from %d to %d, so the records survive fewer failures.", len(moves[i].From), len(to))
	}
	if copies > 0 {
		c.note("%s %s copied without a throttle; the command has --throttle. Clients go on meanwhile.", humanize.Plural(copies, "replica"), humanize.Word(copies, "is", "are"))
	}
	c.note("Automatic balancing may move the partitions again, unless it is paused.")
	what := fmt.Sprintf("%s to %s %s", partitionsOf(moves), humanize.Word(len(to), "broker", "brokers"), humanize.JoinIDs(to, ", "))
	c.say(severity, fmt.Sprintf("Moves %s. The preferred leader is broker %d.", what, to[0]), fmt.Sprintf("Started to move %s.", what))
	return nil
}
