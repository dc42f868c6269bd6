package balancer

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/controller/balancer/planner"
	"ottla/internal/protocol"
)

// Describe tells what the balancer does, and with Plan set what it would do now, or why there
// is no plan: the load is not known, or partitions are on their way. If this is not the active
// controller, it knows nothing.
func (b *Balancer) Describe(req *protocol.DescribeBalanceRequest) *protocol.DescribeBalanceResponse {
	img, s, now := b.o.Image(), b.snapshot(), time.Now()
	switch { // the setting may have changed since the last look
	case !b.o.Enabled():
		s.verdict = disabled
	case s.verdict == disabled:
		s.verdict = verdict{waiting, "balancing has just been resumed"}
	}
	resp := &protocol.DescribeBalanceResponse{State: s.verdict.state, Why: s.verdict.why, Wanted: int32(s.wish.Brokers), WantedWhy: s.wish.Why}
	for i := range s.moving {
		resp.Moving = append(resp.Moving, s.moving[i].describe())
	}
	for i := range slices.Backward(s.ended) {
		resp.Ended = append(resp.Ended, s.ended[i].describe())
	}
	c := s.cluster(img, now, b.o.DeadAfter())
	unknown := s.unknown(img, now, b.o.DeadAfter())
	produceP99 := map[int32]float64{}
	for id, r := range s.reports {
		if now.Sub(r.at) <= stale {
			produceP99[id] = r.produceP99
		}
	}
	for i, l := range planner.Loads(c.brokers, c.partitions) {
		x := &c.brokers[i]
		resp.Brokers = append(resp.Brokers, protocol.DescribeBalanceResponseBroker{
			BrokerID: l.ID, In: l.Amounts[planner.In], Out: l.Amounts[planner.Out], CPU: x.CPU, Cores: x.Cores, DiskUsed: x.DiskUsed, DiskSize: x.DiskSize,
			InShare: l.Shares[planner.In], OutShare: l.Shares[planner.Out], CPUShare: l.Shares[planner.CPU], StoreShare: l.Shares[planner.Disk], ProduceP99: produceP99[l.ID],
		})
	}
	if !req.Plan {
		return resp
	}
	if why := cmp.Or(s.obstacle(img).why, unknown); why != "" {
		resp.State, resp.Why = waiting, why
		return resp
	}
	for _, m := range c.plan() {
		planned := move{Move: m}
		resp.Planned = append(resp.Planned, planned.describe())
	}
	return resp
}

func (m *move) describe() protocol.DescribeBalanceResponseMove {
	return protocol.DescribeBalanceResponseMove{
		Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, Replicas: m.Replicas, Leads: m.Leads, Bytes: m.Bytes, Why: m.Why.String(),
		BeganMs: milliseconds(m.began), EndedMs: milliseconds(m.ended), Outcome: m.outcome,
	}
}

// milliseconds returns a time as Kafka has it; -1 for none.
func milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}
