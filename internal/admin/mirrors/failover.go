package mirrors

import (
	"context"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// A Failover is the switch to this cluster without the source, and what it loses.
type Failover struct {
	Mirror     string      `json:"mirror"`
	Partitions []Partition `json:"partitions" doc:"lag and lag_seconds say what each lacks"`
	Missing    int64       `json:"missing" doc:"records that the source was last seen to have, and this cluster lacks; it may have got more since"`
	Unknown    int         `json:"unknown_partitions" doc:"partitions of which the source's end is not known"`
	// Stopped says that an earlier command has stopped the mirror, so that only its end is awaited.
	Stopped bool `json:"already_stopped" doc:"an earlier command had stopped the mirror"`
	// In a plan, Transactions say whether they are torn only after [Client.FindTorn].
	Transactions []Transaction `json:"transactions" doc:"that are aborted; those that are torn come first"`
	Problems     []string      `json:"problems" doc:"why the transactions are not known completely, each a sentence"`

	seen map[topicpartition.ByName]*producersSeen
}

// PlanFailover returns what a failover would lose now. It does not ask the source.
func (c *Client) PlanFailover(ctx context.Context, name string) (Failover, error) {
	m, err := c.Describe(ctx, name)
	if err != nil {
		return Failover{}, err
	}
	return c.failoverOf(ctx, &m), nil
}

func (c *Client) failoverOf(ctx context.Context, m *Mirror) Failover {
	plan := newFailover(m, m.State.IsStopped())
	c.listOpen(ctx, &plan)
	return plan
}

// FailOver stops the copying, and waits until the open transactions are aborted and the topics are
// writable. It returns what was lost.
func (c *Client) FailOver(ctx context.Context, plan Failover, progress func(Progress)) (Failover, error) {
	m, err := c.stop(ctx, protocol.FailOverMirror, plan.Mirror, progress)
	if err != nil {
		return Failover{}, err
	}
	planned := map[topicpartition.ByName]Partition{}
	for _, p := range plan.Partitions {
		planned[p.key()] = p
	}
	m.Lag = 0
	for i := range m.Partitions {
		p := &m.Partitions[i]
		if before, ok := planned[p.key()]; ok {
			p.LagSeconds = before.LagSeconds                                   // a partition that has stopped no longer knows it
			p.MissedTombstones = p.MissedTombstones || before.MissedTombstones // they are stored only from level 4 on
			p.StaleSource = p.StaleSource || before.StaleSource
			if p.SourceEnd < 0 && before.SourceEnd >= 0 { // its leader has changed since
				p.SourceEnd, p.Lag = before.SourceEnd, max(before.SourceEnd-p.End, 0)
			}
		}
		m.Lag += max(p.Lag, 0)
	}
	f := newFailover(&m, plan.Stopped)
	f.seen = plan.seen
	c.FindTorn(ctx, &f, progress)
	return f, nil
}

func newFailover(m *Mirror, stopped bool) Failover {
	f := Failover{Mirror: m.Name, Partitions: m.Partitions, Missing: m.Lag, Stopped: stopped}
	for _, p := range m.Partitions {
		if p.Lag < 0 {
			f.Unknown++
		}
	}
	return f
}
