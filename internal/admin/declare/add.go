package declare

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

// AddTopics declares the topics of ottla.initial.topics as a file would. A topic that the files
// declare too is an error. The zero value of Files may be used.
func (f *Files) AddTopics(list []config.InitialTopic) error {
	in := &file{name: config.InitialTopicsKey}
	for _, t := range list {
		entry := value{file: in, line: 1}
		declared := topic{at: entry, partitions: t.Partitions, replicationFactor: t.Replicas, settings: settings{}}
		if t.CleanupPolicy != "" {
			declared.settings["cleanup.policy"] = setting{entry.child("cleanup.policy", stringNode(t.CleanupPolicy)), t.CleanupPolicy}
		}
		f.section(topicsKey).(topics).add(t.Name, declared)
	}
	return in.err()
}

// An Adder adds to a cluster what files declare and the cluster lacks. Nobody confirms its plans,
// so it changes no value that is set, and takes no step that loses data. Several may work on one
// cluster at once. An Adder is for one goroutine.
type Adder struct {
	Files *Files
	Env   []string // as in [Options]

	// pending has the resources that the last attempt has left; nil before the first valid plan.
	// Later attempts add no others, or they would bring back what was deleted in the meantime.
	pending map[string]bool
}

// Add makes one attempt, and returns its plan, which is empty if the cluster refuses a step in
// advance. After an error the caller may try again: another Adder may have been faster. A topic
// with more replicas than there are brokers is an error that does not hold up the other steps.
func (a *Adder) Add(ctx context.Context, c *Cluster) (*Plan, error) {
	plan, err := NewPlan(ctx, c, a.Files, Options{Env: a.Env, adder: a})
	if err != nil {
		return &Plan{}, err
	}
	plan.Steps = slices.DeleteFunc(plan.Steps, func(s Step) bool {
		for _, loss := range s.Losses {
			plan.Notes = append(plan.Notes, s.Resource+" is left to ottla apply, because data may be lost: "+loss)
		}
		return len(s.Losses) > 0
	})
	err = addSteps(ctx, plan.Steps)
	a.pending = map[string]bool{}
	for _, s := range plan.Steps {
		if !s.Done {
			a.pending[s.Resource] = true
		}
	}
	return plan, err
}

// addSteps is like [Plan.Apply], but continues after an error that may pass, and after a table
// whose topic is missing for that reason.
func addSteps(ctx context.Context, steps []Step) error {
	var waiting error
	for i := range steps {
		switch err := steps[i].run(ctx, false); {
		case err == nil:
			steps[i].Done = true
		case MayPass(err), waiting != nil && errors.Is(err, kerr.UnknownTopicOrPartition):
			waiting = errors.Join(waiting, err)
		default:
			return err
		}
	}
	return waiting
}

// MayPass reports whether an error of an [Adder] is no mistake in the files: a topic has more
// replicas than there are brokers yet, or another Adder has just created the resource.
func MayPass(err error) bool {
	return errors.Is(err, kerr.InvalidReplicationFactor) || errors.Is(err, kerr.TopicAlreadyExists) || errors.Is(err, kerr.DuplicateResource)
}

// onlyAdds reports whether the plan is for an [Adder].
func (p *planner) onlyAdds() bool { return p.opts.adder != nil }

// admits reports whether an [Adder] takes a step. It notes a difference that stays.
func (p *planner) admits(s Step) bool {
	if pending := p.opts.adder.pending; pending != nil && !pending[s.Resource] {
		return false
	}
	if s.Action == Create || s.extends {
		return true
	}
	for _, difference := range s.Details {
		p.notef("%s exists, and only ottla apply makes this change: %s", s.Resource, difference)
	}
	return false
}

// addable returns those of the declared settings that an [Adder] may set, and whether there can be
// any. A topic that exists is complete: its records were written under the settings that it has.
func addable(actual described, declared settings) (unset settings, ok bool) {
	if actual.Kind == kmsg.ConfigResourceTypeTopic {
		return declared, false
	}
	unset = settings{}
	for key, s := range declared {
		if _, isSet := actual.own(key); !isSet {
			unset[key] = s
		}
	}
	return unset, true
}
