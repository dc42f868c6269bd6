package pages

import (
	"context"
	"fmt"
	"strings"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// Policies is the page of the rules that concern a visitor.
type Policies struct {
	Answer   Answer   `json:"answer"`
	All      bool     `json:"all" doc:"these are all rules and quotas, since the visitor has DESCRIBE_CONFIGS on the cluster"`
	Policies []Policy `json:"policies"`
	Quotas   []Quota  `json:"quotas"`
}

// A Policy is a rule of a topic policy.
type Policy struct {
	admin.Policy
	Text string `json:"text" doc:"allowed, with units"`
}

// A Quota is a limit of a user, a client id or an address.
type Quota struct {
	admin.Quota
	Text string `json:"text" doc:"value, with its unit"`
}

// Policies has the topic policies and quotas that the commands show to the visitor of that name.
func (p *Pages) Policies(ctx context.Context, user string) (Policies, error) {
	rules, err := remember(ctx, &p.memory, "rules", func(ctx context.Context) (admin.Rules, error) {
		return p.ask().Rules(ctx, protocol.DescribeRulesRequest{Violations: true})
	})
	if err != nil {
		return Policies{}, err
	}
	page := Policies{All: p.mayCluster(auth.DescribeConfigs), Policies: []Policy{}, Quotas: []Quota{}}
	if !page.All {
		topics, err := p.visibleTopics(ctx)
		if err != nil {
			return Policies{}, err
		}
		var names []string
		for _, t := range topics {
			names = append(names, t.Name)
		}
		rules.Policies, rules.Quotas = rules.Policies.Concerning(names, p.seesTopic), protocol.QuotasOf(user, rules.Quotas)
	}
	violations := only(rules.Violations, func(v protocol.PolicyViolation) bool {
		return p.rights.May(auth.DescribeConfigs, auth.Topic, strings.TrimSuffix(v.Topic, "*"))
	})
	for _, r := range admin.JoinViolations(rules.Policies, violations) {
		page.Policies = append(page.Policies, Policy{r, r.Rule.ForPeople()})
	}
	for _, q := range admin.SortQuotas(rules.Quotas) {
		page.Quotas = append(page.Quotas, Quota{q, q.Limit()})
	}
	page.Answer = aboutPolicies(page.Policies)
	return page, nil
}

func aboutPolicies(rules []Policy) Answer {
	var topics []string
	named := map[string]bool{}
	for _, r := range rules {
		for _, v := range r.Violations {
			if !named[v.Topic] {
				named[v.Topic], topics = true, append(topics, v.Topic)
			}
		}
	}
	switch {
	case len(rules) == 0:
		return Answer{Text: "No rule bounds your topics."}
	case len(topics) > 0:
		return Answer{health.Warning, fmt.Sprintf("%s %s a rule.", list(topics), humanize.Word(len(topics), "violates", "violate"))}
	}
	return Answer{Text: fmt.Sprintf("%s, and no topic violates one.", humanize.Plural(len(rules), "rule"))}
}
