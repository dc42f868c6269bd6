package protocol

import "slices"

// A DescribeRulesRequest asks a broker for the topic policies and the quotas that concern the
// sender. Kafka's APIs show them only with DescribeConfigs on the cluster.
type DescribeRulesRequest struct {
	own
	Topic string // one that need not exist, and whose rules are wanted too; may be empty
	// Violations asks for the existing topics that violate a rule.
	Violations bool
	// Proposed are taken as set, if the sender has DescribeConfigs on the cluster.
	Proposed []PolicyRule
}

// A DescribeRulesResponse has rules, and their violations.
type DescribeRulesResponse struct {
	own
	ErrorCode int16
	// All says that the sender has DescribeConfigs on the cluster, and gets all rules and quotas.
	All      bool
	Policies []PolicyRule
	Quotas   []Quota
	// Violations are ordered by topic. They are those of topics on which the sender has
	// DescribeConfigs, and at most [MaxViolations].
	Violations []PolicyViolation
}

// MaxViolations bounds the violations in a response.
const MaxViolations = 10_000

// A PolicyRule is a rule of a topic policy, as the cluster setting that holds it.
type PolicyRule struct{ Key, Value string }

// A PolicyViolation is a value of a topic that a rule does not allow.
type PolicyViolation struct {
	Topic  string // for a total, the prefix and *
	Rule   string // the rule's key
	Reason string // a clause with the value and the rule
}

// A Quota is one limit of one entity. A part of the entity is * for the default, and empty if the
// entity does not have it.
type Quota struct {
	User, ClientID, Address string
	Key                     string
	Value                   float64
}

// QuotasOf returns the quotas that a user may see without a permission: its own, and the defaults
// that those do not override. The quotas of named client ids and addresses may be others'.
func QuotasOf(user string, all []Quota) (quotas []Quota) {
	for _, q := range all {
		if q.User == user && user != "" {
			quotas = append(quotas, q)
		}
	}
	own := slices.Clip(quotas)
	for _, q := range all {
		isDefault := q.User == "*" && user != "*" || q.User == "" && (q.ClientID == "*" || q.Address == "*")
		overrides := func(o Quota) bool {
			return o.Key == q.Key && (o.ClientID == "" || o.ClientID == "*" || o.ClientID == q.ClientID)
		}
		if isDefault && !slices.ContainsFunc(own, overrides) {
			quotas = append(quotas, q)
		}
	}
	return quotas
}
