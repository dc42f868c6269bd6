package controller

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/policy"
	"ottla/internal/protocol/records"
)

// A policyCheck refuses the changes of one turn that introduce or worsen the violation of a topic
// policy. It keeps what is costly to derive, since a request may have thousands of topics.
type policyCheck struct {
	turn     *turn
	rules    policy.Rules
	defaults []*config.Topic // see allDefaults; nil until needed
	totals   map[string]int  // partitions by prefix, of the prefixes that were needed
}

// policies returns the check of the policies in force.
func (t *turn) policies() *policyCheck {
	if t.policyCheck == nil {
		t.policyCheck = &policyCheck{turn: t, rules: policy.FromSettings(t.image().Config(metadata.ClusterDefaults)), totals: map[string]int{}}
	}
	return t.policyCheck
}

// rulesFor returns the rules that govern a topic; none if it is the cluster's own.
func (p *policyCheck) rulesFor(topic string) policy.Rules {
	if len(p.rules) == 0 || records.IsClusterTopic(topic) {
		return nil
	}
	return p.rules.For(topic)
}

func (p *policyCheck) checkNewTopic(topic string, settings map[string]string, partitions, replicas int) error {
	rules := p.rulesFor(topic)
	if len(rules) == 0 {
		return nil
	}
	found := slices.Concat(rules.CheckCount(policy.Replicas, replicas), rules.CheckCount(policy.Partitions, partitions), p.exceededTotals(rules, partitions))
	for _, defaults := range p.allDefaults() {
		found = append(found, rules.CheckSettings(p.settings(settings, defaults, replicas))...)
	}
	return refuseViolations(topic, found)
}

func (p *policyCheck) checkNewPartitions(topic *metadata.Topic, more, replicas int) error {
	rules, have := p.rulesFor(topic.Name), topic.PartitionCount()
	return refuseViolations(topic.Name, slices.Concat(rules.CheckCount(policy.Replicas, replicas, targetFactor(topic.Partition(0))),
		rules.CheckCount(policy.Partitions, have+more, have), p.exceededTotals(rules, more)))
}

// checkReassignment judges the number of replicas that a reassignment leaves. One that replaces
// another may return to the number from before that, as a cancellation does.
func (p *policyCheck) checkReassignment(topic string, partition *metadata.Partition, replicas int) error {
	rules := p.rulesFor(topic)
	if len(rules) == 0 {
		return nil
	}
	found := rules.CheckCount(policy.Replicas, replicas, partition.Factor(), targetFactor(partition))
	own := p.turn.image().Config(metadata.TopicResource(topic))
	for _, defaults := range p.allDefaults() { // min.insync.replicas may follow the replicas
		found = append(found, rules.CheckSettings(p.settings(own, defaults, replicas), p.settings(own, defaults, partition.Factor()))...)
	}
	return refuseViolations(topic, found)
}

// settings returns the configuration of a topic with a replication factor.
func (p *policyCheck) settings(own map[string]string, defaults *config.Topic, factor int) policy.Settings {
	return policy.Settings{Own: own, Defaults: defaults, DefaultMinISR: p.turn.image().DefaultMinISR(factor)}
}

// targetFactor returns how many replicas a partition has once its reassignment, if any, is over.
func targetFactor(p *metadata.Partition) int { return len(p.Replicas) - len(p.Removing) }

// exceededTotals returns the totals among rules that have no room for more partitions.
func (p *policyCheck) exceededTotals(rules policy.Rules, more int) (found []policy.Violation) {
	for _, r := range rules {
		if r.Property == policy.TotalPartitions {
			found = append(found, policy.Rules{r}.CheckCount(r.Property, p.total(r.Prefix)+more)...)
		}
	}
	return found
}

// total returns the partitions of the topics with a prefix, without the cluster's own.
func (p *policyCheck) total(prefix string) int {
	if _, known := p.totals[prefix]; !known {
		p.totals[prefix] = policy.Total(p.turn.image(), prefix)
	}
	return p.totals[prefix]
}

// countPartitions adds the partitions that the turn has created to the totals.
func (p *policyCheck) countPartitions(topic string, created int) {
	for prefix := range p.totals {
		if strings.HasPrefix(topic, prefix) && !records.IsClusterTopic(topic) {
			p.totals[prefix] += created
		}
	}
}

// checkConfig judges the replacement of a resource's settings by next.
func (p *policyCheck) checkConfig(r metadata.Resource, next map[string]string) error {
	switch r.Type {
	case metadata.TopicConfig:
		return p.checkTopicSettings(r.Name, next)
	case metadata.BrokerConfig:
		if err := p.turn.validateRules(r, next); err != nil {
			return err
		}
		if r == metadata.ClusterDefaults { // one request may change a default and its rule
			p = &policyCheck{turn: p.turn, rules: policy.FromSettings(next)}
		}
		return p.checkDefaults(r, next)
	}
	return nil
}

func (p *policyCheck) checkTopicSettings(topic string, next map[string]string) error {
	rules := p.rulesFor(topic)
	if len(rules) == 0 {
		return nil
	}
	var found []policy.Violation
	old, factor := p.turn.image().Config(metadata.TopicResource(topic)), p.turn.image().TopicByName(topic).Factor()
	for _, defaults := range p.allDefaults() {
		found = append(found, rules.CheckSettings(p.settings(next, defaults, factor), p.settings(old, defaults, factor))...)
	}
	return refuseViolations(topic, found)
}

// checkDefaults judges the new settings of a broker or of the cluster by the topics that inherit
// from them. Any topic may get a replica on any broker.
func (p *policyCheck) checkDefaults(r metadata.Resource, next map[string]string) error {
	img := p.turn.image()
	if len(p.rules) == 0 || maps.Equal(inheritable(p.turn.settingsOf(r)), inheritable(next)) {
		return nil
	}
	cluster := img.ClusterSettings()
	if r != metadata.ClusterDefaults {
		return p.checkInheritance(p.topicDefaults(img.Config(r), cluster), p.topicDefaults(next, cluster))
	}
	for _, broker := range p.brokerOverrides() {
		if err := p.checkInheritance(p.topicDefaults(broker, cluster), p.topicDefaults(broker, next)); err != nil {
			return err
		}
	}
	return nil
}

func (p *policyCheck) checkInheritance(old, next *config.Topic) error {
	img := p.turn.image()
	for topic := range img.Topics() {
		own, factor := img.Config(metadata.TopicResource(topic.Name)), topic.Factor()
		found := p.rulesFor(topic.Name).CheckSettings(p.settings(own, next, factor), p.settings(own, old, factor))
		if len(found) > 0 {
			return refuseViolations(topic.Name, found)
		}
	}
	return nil
}

// allDefaults returns what topics inherit, for each of brokerOverrides.
func (p *policyCheck) allDefaults() []*config.Topic {
	if p.defaults == nil {
		for _, broker := range p.brokerOverrides() {
			p.defaults = append(p.defaults, p.topicDefaults(broker, p.turn.image().ClusterSettings()))
		}
	}
	return p.defaults
}

// topicDefaults returns what topics inherit from these dynamic settings and from this node's file.
func (p *policyCheck) topicDefaults(broker, cluster map[string]string) *config.Topic {
	return p.turn.config.WithDynamic(broker, cluster).Topic(nil)
}

// brokerOverrides returns the inheritable settings of each broker that has some, after nil for the
// other brokers.
func (p *policyCheck) brokerOverrides() []map[string]string {
	img, all := p.turn.image(), []map[string]string{nil}
	for b := range img.Brokers() {
		if own := inheritable(img.Config(metadata.BrokerResource(b.ID))); len(own) > 0 {
			all = append(all, own)
		}
	}
	return all
}

// inheritable returns the broker settings that are defaults of topics.
func inheritable(settings map[string]string) map[string]string {
	settings = maps.Clone(settings)
	maps.DeleteFunc(settings, func(key, _ string) bool { return !config.IsTopicDefault(key) })
	return settings
}

// validateRules refuses the new rules among a broker resource's settings that would not be
// enforced.
func (t *turn) validateRules(r metadata.Resource, next map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(next)) {
		if old, had := t.image().Config(r)[key]; !config.IsPolicyKey(key) || had && old == next[key] {
			continue
		}
		if r != metadata.ClusterDefaults {
			return refuse(kerr.InvalidConfig, "%s can be set only for the cluster, not for one broker.", key)
		}
		if t.image().OttlaVersion() == 0 { // Apache Kafka's brokers forward their requests, and do no harm
			return refuse(kerr.InvalidConfig, "%s", t.image().WhyNotAllOttla("Topic policies"))
		}
		if _, err := policy.ParseSetting(key, next[key]); err != nil {
			return refuse(kerr.InvalidConfig, "Invalid topic policy: %v", err)
		}
	}
	return nil
}

// refuseViolations returns the refusal that names each violation once, or nil if there are none.
func refuseViolations(topic string, violations []policy.Violation) error {
	if len(violations) == 0 {
		return nil
	}
	var clauses []string
	for _, v := range violations {
		if clause := v.String(); !slices.Contains(clauses, clause) {
			clauses = append(clauses, clause)
		}
	}
	return refuse(kerr.PolicyViolation, "Topic '%s' would violate a topic policy: %s.", topic, strings.Join(clauses, "; "))
}
