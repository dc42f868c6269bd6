package health

import (
	"fmt"
	"strings"

	"ottla/internal/base/humanize"
)

// The conditions of the promises in docs/explain/fault-model.md.
const (
	// CoveredReplicas is the replication factor that a topic needs. A cluster with fewer brokers
	// gets no advice.
	CoveredReplicas = 3
	// CoveredMinISR is the min.insync.replicas that it needs.
	CoveredMinISR = 2
)

// A TopicDurability has the settings that decide whether the fault model covers a topic.
type TopicDurability struct {
	Name             string
	Replicas         int // of the partition with the fewest
	MinISR           int
	DurableAcks      bool // by ottla.acks.durable or flush.messages=1
	UncleanElections bool
}

// conditions are what a topic can lack, with the remedy.
var conditions = []struct {
	lacks        func(TopicDurability) bool
	what, remedy string
}{
	{func(t TopicDurability) bool { return t.Replicas < CoveredReplicas },
		"Fewer than 3 replicas", "`ottla topic set-replication-factor --at-least 3`"},
	{func(t TopicDurability) bool { return t.Replicas >= CoveredReplicas && t.MinISR < CoveredMinISR },
		"min.insync.replicas=1", "`ottla config set cluster min.insync.replicas=2`, unless the topic has its own value"},
	{func(t TopicDurability) bool { return t.UncleanElections },
		"Unclean leader elections", "`ottla topic alter TOPIC -c unclean.leader.election.enable=false`"},
	{func(t TopicDurability) bool { return !t.DurableAcks },
		"No durable acks", "`ottla config set cluster ottla.acks.durable=true`"},
}

// IsCovered reports whether the topic meets all conditions of the fault model.
func (t TopicDurability) IsCovered() bool {
	for _, c := range conditions {
		if c.lacks(t) {
			return false
		}
	}
	return true
}

// ofCoverage returns the advice about [Facts].Uncovered. Those settings may be intended, so it is a
// warning of a kind that has no alert.
func (f *Facts) ofCoverage() []Problem {
	if len(f.Uncovered) == 0 {
		return nil
	}
	means := []string{"A bad disk or a power failure can lose acknowledged records."}
	for _, c := range conditions {
		var names []string
		for _, t := range f.Uncovered {
			if c.lacks(t) {
				names = append(names, t.Name)
			}
		}
		if len(names) > 0 {
			means = append(means, fmt.Sprintf("%s: %s (%s).", c.what, list(names, len(names)), c.remedy))
		}
	}
	return []Problem{{Kind: OutsideFaultModel, Severity: Warning, Path: topicsPage, Means: strings.Join(means, " "),
		What: fmt.Sprintf("The fault model does not cover %s", humanize.Plural(len(f.Uncovered), "topic"))}}
}
