package declare

import (
	"cmp"
	"context"
	"slices"

	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/policy"
)

// policies is the section of topic policies, by prefix.
type policies map[string]declaredPolicy

type declaredPolicy struct {
	at    value
	rules policy.Rules
}

// allTopics stands for the empty prefix.
const allTopics = "*"

func (s policies) read(v value) {
	for prefix, entry := range v.mapping().all() {
		switch prefix {
		case "": // a template may have left it empty
			entry.fail("a policy needs a prefix; write '%s' for all topics", allTopics)
		case allTopics:
			prefix = ""
		}
		if first, ok := s[prefix]; ok {
			entry.failTwice(policyName(prefix), first.at)
		}
		declared := declaredPolicy{at: entry}
		for property, allowed := range entry.mapping().all() {
			r, err := policy.Parse(prefix, property, commaSeparated(allowed))
			if err != nil {
				allowed.fail("%s", err)
				continue
			}
			declared.rules = append(declared.rules, r)
		}
		s[prefix] = declared
	}
}

func policyName(prefix string) string { return "policy for " + policy.Scope(prefix) }

func (s policies) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	actual, err := admin.Policies(ctx, p.admin)
	if err != nil {
		return err
	}
	for _, prefix := range sortedKeys(s) {
		p.planRules(actual, s[prefix].rules, true)
		p.planRules(actual, s[prefix].rules, false)
	}
	undeclared := 0
	for _, r := range actual {
		if _, declared := findRule(s[r.Prefix].rules, r.Key()); declared {
			continue
		}
		undeclared++
		p.add(Step{
			Action: Update, Resource: policyName(r.Prefix), Details: []string{changed(r.Property, r.ForPeople(), notSet)}, deletions: 1,
			run: func(ctx context.Context, dryRun bool) error {
				return admin.AlterPolicies(ctx, p.admin, nil, policy.Rules{r}, dryRun)
			},
		})
	}
	p.weigh("rules of policies", undeclared, len(actual))
	return nil
}

// planRules adds the step for the changed rules of one prefix that relax a policy, or for the
// others. The former precede the topics that may need them. The latter follow the topics, so that
// an export with topics that are older than their policy can be applied to a new cluster.
func (p *planner) planRules(actual, declared policy.Rules, relaxing bool) {
	var set policy.Rules
	step := Step{Action: Create, relaxesPolicy: relaxing, extends: p.onlyAdds()}
	for _, r := range declared {
		old, exists := findRule(actual, r.Key())
		if old.Allowed == r.Allowed || actual.RelaxedBy(r) != relaxing || exists && p.onlyAdds() {
			continue
		}
		from := notSet
		if exists {
			from = old.ForPeople()
		}
		set, step.Details = append(set, r), append(step.Details, changed(r.Property, from, r.ForPeople()))
	}
	if len(set) == 0 {
		return
	}
	if slices.ContainsFunc(actual, func(r policy.Rule) bool { return r.Prefix == set[0].Prefix }) {
		step.Action = Update
	}
	step.Resource = policyName(set[0].Prefix)
	step.run = func(ctx context.Context, dryRun bool) error {
		return admin.AlterPolicies(ctx, p.admin, set, nil, dryRun)
	}
	p.add(step)
}

func findRule(rules policy.Rules, key string) (policy.Rule, bool) {
	if i := slices.IndexFunc(rules, func(r policy.Rule) bool { return r.Key() == key }); i >= 0 {
		return rules[i], true
	}
	return policy.Rule{}, false
}

func (policies) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	rules, err := admin.Policies(ctx, c.admin)
	all := newMapping()
	var node *yaml.Node
	for i, r := range rules {
		if i == 0 || r.Prefix != rules[i-1].Prefix {
			node = newMapping()
			put(all, cmp.Or(r.Prefix, allTopics), node)
		}
		put(node, r.Property, plainNode(r.ForPeople()))
	}
	return all, err
}
