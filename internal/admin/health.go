package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/duty"
	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// A ClusterHealth says whether a cluster is healthy, and what is wrong.
type ClusterHealth struct {
	Healthy  bool             `json:"healthy" doc:"nothing critical is wrong"`
	Headline string           `json:"headline" doc:"summary of the cluster's health, in a sentence or two"`
	Problems []health.Problem `json:"problems" doc:"worst first"`
}

// Health returns the problems of the cluster, one for each cause.
func (c *Cluster) Health(ctx context.Context) (ClusterHealth, error) {
	h, err := c.healthInDetail(ctx)
	if err != nil {
		return h, err
	}
	h.Problems = health.JoinCauses(h.Problems)
	h.add(nil)
	return h, nil
}

// healthInDetail asks every broker what is wrong with it. The first that answers also speaks for
// the cluster.
func (c *Cluster) healthInDetail(ctx context.Context) (ClusterHealth, error) {
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return ClusterHealth{}, Failed("fetch metadata", err, "", "")
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	answers := make([]brokerAnswer, len(m.Brokers))
	var asking sync.WaitGroup
	for i, b := range m.Brokers {
		asking.Go(func() { answers[i] = askHealth(ctx, c.client, b.NodeID) })
	}
	asking.Wait()
	if err := ctx.Err(); errors.Is(err, context.Canceled) {
		return ClusterHealth{}, err
	}
	for _, a := range answers {
		if errors.Is(a.err, kerr.ClusterAuthorizationFailed) { // that says nothing about the broker
			return ClusterHealth{}, Failed("check the cluster's health", a.err, "", "")
		}
	}
	var adding additions
	if !slices.ContainsFunc(answers, func(a brokerAnswer) bool { return a.err == nil }) {
		adding = c.additions(ctx)
	}
	h := judge(m, answers, adding)
	if slices.ContainsFunc(h.Problems, func(p health.Problem) bool { return p.What == health.NobodyLeads }) {
		return h, nil // the quorum would not answer
	}
	ctx, cancel = context.WithTimeout(ctx, c.wait)
	defer cancel()
	if quorum, err := c.Quorum(ctx); err == nil {
		h.add(quorum.problems(time.Now().UTC()))
	}
	if slices.ContainsFunc(answers, func(a brokerAnswer) bool { return a.foreign }) {
		h.add(c.ignoredGroupACLs(ctx))
	}
	return h, nil
}

// A brokerAnswer is what a broker says of its health.
type brokerAnswer struct {
	problems []health.Problem
	err      error // the question was not answered
	foreign  bool  // it is not an ottla broker, and does not know the question
}

func askHealth(ctx context.Context, client *kgo.Client, broker int32) brokerAnswer {
	answer, err := client.Broker(int(broker)).Request(ctx, new(protocol.DescribeHealthRequest))
	if err != nil {
		return brokerAnswer{err: err, foreign: !isSilent(err)}
	}
	resp := answer.(*protocol.DescribeHealthResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return brokerAnswer{err: err}
	}
	out := brokerAnswer{problems: []health.Problem{}}
	for i, p := range resp.Problems {
		out.problems = append(out.problems, health.Problem{Severity: health.Severity(p.Severity), What: p.What, Means: p.Means,
			Since: time.UnixMilli(p.SinceMs).UTC(), Path: p.Path, OfNode: p.OfNode, Broker: broker, Kind: health.Kind(p.Kind), Culprit: p.Culprit})
		if i < len(resp.Duties) {
			out.problems[i].Duty = duty.Name(resp.Duties[i])
		}
	}
	return out
}

// judge joins the answers of all brokers. Apache's brokers have none; then the problems are those
// that the metadata and adding show.
func judge(m kadm.Metadata, answers []brokerAnswer, adding additions) ClusterHealth {
	h := ClusterHealth{Problems: []health.Problem{}}
	told := false // a broker has spoken for the cluster
	for i, a := range answers {
		switch {
		case a.foreign:
		case a.err != nil:
			h.Problems = append(h.Problems, health.Unanswered(m.Brokers[i].NodeID, errors.New(ErrorName(a.err)), time.Now().UTC()))
		default:
			for _, p := range a.problems {
				if p.OfNode || !told {
					h.Problems = append(h.Problems, p)
				} else if p.What == health.TieringUnprotected || p.What == health.GroupACLsIgnored { // the first broker may be one that does not know it
					h.add([]health.Problem{p})
				}
			}
			told = true
		}
	}
	if !told {
		h.Problems = append(h.Problems, health.Problems(health.Facts{Unheard: m.Controller < 0, Partitions: partitionsOf(m, adding)})...)
	}
	h.Problems = health.JoinCertificates(h.Problems)
	h.add(nil)
	return h
}

// add adds the problems that are not listed yet. For example, the active controller has reported
// those of the controllers if it is a broker.
func (h *ClusterHealth) add(problems []health.Problem) {
	for _, p := range problems {
		if !slices.ContainsFunc(h.Problems, func(told health.Problem) bool { return told.What == p.What }) {
			h.Problems = append(h.Problems, p)
		}
	}
	slices.SortStableFunc(h.Problems, func(a, b health.Problem) int { return cmp.Compare(a.Severity, b.Severity) })
	h.Healthy, h.Headline = health.Healthy(h.Problems), health.Headline(h.Problems)
}

// partitionsOf yields the partitions in a cluster's metadata. Their MinISR is unknown, and so 0.
func partitionsOf(m kadm.Metadata, adding additions) func(yield func(health.Partition) bool) {
	return func(yield func(health.Partition) bool) {
		for _, t := range m.Topics.Sorted() {
			for _, p := range t.Partitions.Sorted() {
				lacking := metadata.OutOfSync(p.Replicas, p.ISR, adding[topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}])
				if !yield(health.Partition{Topic: t.Topic, ID: p.Partition, Led: p.Leader >= 0, Replicas: len(p.Replicas), ISR: len(p.ISR), Lacking: lacking}) {
					return
				}
			}
		}
	}
}
