package admin

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/policy"
	"ottla/internal/protocol"
)

// Rules are the topic policies and the quotas that a user may see.
type Rules struct {
	Policies   policy.Rules
	Quotas     []protocol.Quota
	Violations []protocol.PolicyViolation
}

// ErrNoRules says that no broker has the API of [Cluster.Rules]. With DescribeConfigs on the
// cluster, [Policies] and [Cluster.Quotas] work nevertheless.
var ErrNoRules = errors.New("the brokers run Apache Kafka")

// Rules asks the first broker that can tell. It needs no permission.
func (c *Cluster) Rules(ctx context.Context, req protocol.DescribeRulesRequest) (Rules, error) {
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return Rules{}, Failed("list brokers", err, "", "")
	}
	var failure error
	for _, id := range brokers.NodeIDs() {
		rules, err := c.rulesAt(ctx, id, &req)
		if err == nil {
			return rules, nil
		}
		if !errors.Is(err, ErrNoRules) {
			failure = Failed("describe the policies and quotas", err, "", "")
		}
	}
	return Rules{}, cmp.Or(failure, ErrNoRules)
}

func (c *Cluster) rulesAt(ctx context.Context, id int32, req *protocol.DescribeRulesRequest) (Rules, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	broker := c.client.Broker(int(id))
	answer, err := broker.RetriableRequest(ctx, req)
	if err != nil && LacksAPI(ctx, c.client, broker, req.Key()) {
		return Rules{}, ErrNoRules
	}
	if err != nil {
		return Rules{}, err
	}
	resp, settings := answer.(*protocol.DescribeRulesResponse), map[string]string{}
	for _, r := range resp.Policies {
		settings[r.Key] = r.Value
	}
	return Rules{policy.FromSettings(settings), resp.Quotas, resp.Violations}, kerr.ErrorForCode(resp.ErrorCode)
}

// A Policy is a rule of a topic policy, with the topics that violate it.
type Policy struct {
	Prefix     string      `json:"prefix" doc:"of the topics' names; empty for all topics"`
	Property   string      `json:"property" doc:"replicas, partitions, total.partitions or a topic setting"`
	Allowed    string      `json:"allowed" doc:"MIN..MAX with optional bounds, one number, or values separated by commas; without units"`
	Violations []Violation `json:"violations,omitempty" doc:"of existing topics whose settings the user may describe; all rules together have at most 10,000"`

	Rule policy.Rule `json:"-"`
}

// A Violation is an existing topic that a rule would refuse.
type Violation struct {
	Topic  string `json:"topic" doc:"for total.partitions, the prefix and *"`
	Reason string `json:"reason" doc:"the topic's value, and the rule"`
}

// JoinViolations returns the rules, each with its own among the violations.
func JoinViolations(rules policy.Rules, violations []protocol.PolicyViolation) []Policy {
	byRule := map[string][]Violation{}
	for _, v := range violations {
		byRule[v.Rule] = append(byRule[v.Rule], Violation{v.Topic, v.Reason})
	}
	rows := []Policy{}
	for _, r := range rules {
		rows = append(rows, Policy{r.Prefix, r.Property, r.Allowed, byRule[r.Key()], r})
	}
	return rows
}
