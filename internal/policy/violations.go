package policy

import (
	"iter"
	"math"
	"slices"
	"strings"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// Violations yields the existing topics that violate a rule, by name, each with its violation.
// Exceeded totals come last, under their prefix and a *. defaults are the settings that topics
// inherit. Topics and prefixes that fail the test wanted are left out, as are the cluster's own.
func (rules Rules) Violations(img *metadata.Image, defaults *config.Topic, wanted func(topic string) bool) iter.Seq2[string, Violation] {
	return func(yield func(string, Violation) bool) {
		if len(rules) == 0 {
			return
		}
		for topic := range img.Topics() {
			if records.IsClusterTopic(topic.Name) || !wanted(topic.Name) {
				continue
			}
			settings := Settings{img.Config(metadata.TopicResource(topic.Name)), defaults, img.DefaultMinISR(topic.Factor())}
			for _, v := range rules.For(topic.Name).checkExisting(topic, settings) {
				if !yield(topic.Name, v) {
					return
				}
			}
		}
		for _, r := range rules {
			if r.Property != TotalPartitions || !wanted(r.Prefix) {
				continue
			}
			for _, v := range (Rules{r}).CheckCount(TotalPartitions, Total(img, r.Prefix)) {
				if !yield(r.Prefix+"*", v) {
					return
				}
			}
		}
	}
}

// checkExisting judges a topic by the rules that govern it, except totals. The replicas of a
// partition that is being reassigned count as they will be.
func (rules Rules) checkExisting(topic *metadata.Topic, s Settings) []Violation {
	fewest, most := math.MaxInt, 0
	for _, p := range topic.Partitions() {
		replicas := len(p.Replicas) - len(p.Removing)
		fewest, most = min(fewest, replicas), max(most, replicas)
	}
	found := rules.CheckCount(Replicas, fewest)
	if len(found) == 0 {
		found = rules.CheckCount(Replicas, most)
	}
	return slices.Concat(found, rules.CheckCount(Partitions, topic.PartitionCount()), rules.CheckSettings(s))
}

// Total returns the partitions of the topics with a prefix, without the cluster's own.
func Total(img *metadata.Image, prefix string) (partitions int) {
	for topic := range img.TopicsFrom(prefix) {
		if !strings.HasPrefix(topic.Name, prefix) {
			break
		}
		if !records.IsClusterTopic(topic.Name) {
			partitions += topic.PartitionCount()
		}
	}
	return partitions
}
