package admin

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// A BalanceStatus says how evenly the brokers are loaded, and what happens because of that.
type BalanceStatus struct {
	State     string       `json:"state" doc:"even; moving: reassignments are in progress; waiting: a move is blocked for now; paused"`
	Why       string       `json:"why"`
	Wanted    int32        `json:"wanted" doc:"number of brokers that the load requires; 0 if unknown"`
	WantedWhy string       `json:"wanted_why"`
	Brokers   []BrokerLoad `json:"brokers"`
	Moving    []Move       `json:"moving"`
}

// A BrokerLoad is what a broker bears. The shares are parts of what it should bear.
type BrokerLoad struct {
	ID        int32   `json:"id"`
	In        float64 `json:"in" doc:"bytes per second that the broker receives from clients and leaders"`
	InShare   float64 `json:"in_share" doc:"load relative to the broker's fair share, which is 1; 0 if the cluster's load is negligible"`
	Out       float64 `json:"out" doc:"bytes per second that the broker sends to clients and followers"`
	OutShare  float64 `json:"out_share"`
	CPU       float64 `json:"cpu" doc:"cores that it uses"`
	Cores     float64 `json:"cores" doc:"that it may use"`
	CPUShare  float64 `json:"cpu_share"`
	DiskUsed  int64   `json:"disk_used"`
	DiskSize  int64   `json:"disk_size"`
	DiskShare float64 `json:"disk_share"`
	P99       float64 `json:"produce_p99_ms" doc:"p99 latency of Produce requests, in milliseconds; 0 if there were no recent requests"`
}

// A Move is a partition that gets another replica or leader, so that the load is even.
type Move struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	From      int32      `json:"from" doc:"the source broker"`
	To        int32      `json:"to" doc:"the target broker"`
	Leads     bool       `json:"leads" doc:"the target broker becomes the leader"`
	Replicas  []int32    `json:"replicas" doc:"the target replicas, the preferred leader first"`
	Bytes     int64      `json:"bytes" doc:"that are copied; 0 if only the leader changes"`
	Why       string     `json:"why"`
	Began     *time.Time `json:"began,omitempty"`
	Ended     *time.Time `json:"ended,omitempty"`
	Outcome   string     `json:"outcome,omitempty"`
}

// Balance asks how evenly the brokers are loaded, and what happens because of that.
func (c *Cluster) Balance(ctx context.Context) (BalanceStatus, error) {
	is, err := c.balance(ctx, false)
	if err != nil {
		return BalanceStatus{}, err
	}
	s := BalanceStatus{State: is.State, Why: is.Why, Wanted: is.Wanted, WantedWhy: is.WantedWhy, Brokers: []BrokerLoad{}, Moving: movesOf(is.Moving)}
	for _, b := range is.Brokers {
		s.Brokers = append(s.Brokers, BrokerLoad{ID: b.BrokerID, In: b.In, InShare: b.InShare, Out: b.Out, OutShare: b.OutShare, CPU: b.CPU, Cores: b.Cores,
			CPUShare: b.CPUShare, DiskUsed: b.DiskUsed, DiskSize: b.DiskSize, DiskShare: b.StoreShare, P99: b.ProduceP99 * 1000})
	}
	return s, nil
}

// Plan asks what would move now to even the load out. If there can be no plan now, unknown says
// why.
func (c *Cluster) Plan(ctx context.Context) (plan []Move, unknown string, err error) {
	is, err := c.balance(ctx, true)
	if err != nil {
		return nil, "", err
	}
	if is.State == "waiting" && len(is.Planned) == 0 {
		unknown = is.Why
	}
	return movesOf(is.Planned), unknown, nil
}

// Moved asks what has moved to even the load out, the last first.
func (c *Cluster) Moved(ctx context.Context) ([]Move, error) {
	is, err := c.balance(ctx, false)
	if err != nil {
		return nil, err
	}
	return movesOf(is.Ended), nil
}

// PauseBalance has the cluster leave all partitions where they are, or, without pause, even out the
// load by itself again. What is on its way arrives.
func (c *Cluster) PauseBalance(ctx context.Context, pause, dryRun bool) error {
	const key = "ottla.balance.enable"
	cluster := Resource{Kind: kmsg.ConfigResourceTypeBroker}
	set, drop := map[string]string{key: "false"}, []string(nil)
	if !pause {
		set, drop = nil, []string{key}
	}
	_, _, err := c.Alter(ctx, cluster, set, drop, dryRun)
	return err
}

// balance has any broker ask the active controller.
func (c *Cluster) balance(ctx context.Context, plan bool) (*protocol.DescribeBalanceResponse, error) {
	answer, err := c.client.Request(ctx, &protocol.DescribeBalanceRequest{Plan: plan})
	if err == nil {
		err = kerr.ErrorForCode(answer.(*protocol.DescribeBalanceResponse).ErrorCode)
	}
	if errors.Is(err, kerr.UnsupportedVersion) {
		return nil, Failed("get the balance status", err, "", "automatic rebalancing needs ottla's controllers, and this cluster has Apache Kafka's")
	}
	if err != nil {
		return nil, Failed("get the balance status", err, "", "")
	}
	return answer.(*protocol.DescribeBalanceResponse), nil
}

func movesOf(moves []protocol.DescribeBalanceResponseMove) []Move {
	out := make([]Move, 0, len(moves))
	for _, m := range moves {
		out = append(out, Move{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, Leads: m.Leads, Replicas: m.Replicas, Bytes: m.Bytes, Why: m.Why,
			Began: timeOf(m.BeganMs), Ended: timeOf(m.EndedMs), Outcome: m.Outcome})
	}
	return out
}
