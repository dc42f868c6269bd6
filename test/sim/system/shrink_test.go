//go:build slow

package system

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// shrink returns a plan that is as small as it can make it and for which fails still holds. It
// tries smaller plans until none fails or the deadline has passed.
func shrink(p plan, deadline time.Time, fails func(plan) bool) plan {
	try := func(smaller plan) bool {
		if time.Now().After(deadline) || !fails(smaller) {
			return false
		}
		p = smaller
		return true
	}
	for before := ""; before != p.String(); {
		before = p.String()
		for i := len(p.others) - 1; i >= 0; i-- {
			try(p.withoutCluster(i))
		}
		for i := len(p.topics) - 1; i >= 0 && len(p.topics) > 1; i-- { // a mirror of none would be stuck
			try(p.withoutTopic(i))
		}
		for size := max(len(p.steps)/2, 1); size > 0; size /= 2 {
			for end := len(p.steps); end > 0; end -= size {
				try(p.withoutSteps(max(end-size, 0), end))
			}
		}
		for i := len(p.cluster) - 1; i >= 0; i-- {
			if key, _, _ := strings.Cut(p.cluster[i], "="); !slices.Contains(essential, key) {
				try(plan{slices.Delete(slices.Clone(p.cluster), i, i+1), p.others, p.topics, p.steps})
			}
		}
	}
	return p
}

// essential are the arguments of the cluster that the other lines of a plan depend on.
var essential = []string{"brokers", "controllers", "combined", "min.insync.replicas", "remote.log.storage.system.enable"}

func (p plan) withoutSteps(from, to int) plan {
	p.steps = slices.Delete(slices.Clone(p.steps), from, to)
	return p
}

// withoutTopic also removes the steps that name the topic.
func (p plan) withoutTopic(i int) plan {
	name := p.topics[i].text("name")
	p.topics = slices.Delete(slices.Clone(p.topics), i, i+1)
	return p.withoutStepsNaming(name)
}

// withoutCluster removes one of the further clusters, and the steps that name it.
func (p plan) withoutCluster(i int) plan {
	name := p.others[i].text("name")
	p.others = slices.Delete(slices.Clone(p.others), i, i+1)
	return p.withoutStepsNaming(name)
}

func (p plan) withoutStepsNaming(name string) plan {
	p.steps = slices.DeleteFunc(slices.Clone(p.steps), func(s step) bool { return s.names(name) })
	return p
}

// TestShrink: of a plan that fails because two steps meet, only these and their topic remain.
func TestShrink(t *testing.T) {
	const cause = "topic name=z replicas=1\n1s pause node=leader:z for=9s\n5s configure topic=z retention.ms=-1\n"
	p, err := parsePlan(drawPlan(1).String() + cause)
	if err != nil {
		t.Fatal(err)
	}
	small := shrink(p, time.Now().Add(time.Hour), func(p plan) bool {
		return strings.Contains(p.String(), "pause node=leader:z") && strings.Contains(p.String(), "configure topic=z")
	})
	if _, got, _ := strings.Cut(small.String(), "\n"); got != cause {
		t.Errorf("the plan shrinks to\n%v", small)
	}
}
