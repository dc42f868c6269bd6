package declare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// topics is the section of topics, by name.
type topics map[string]topic

// A topic is declared. A count of 0 is the cluster's default for a new topic, and leaves an
// existing one as it is.
type topic struct {
	at                            value
	partitions, replicationFactor int
	settings                      settings
	// inherited are the values that the topic had from the brokers of another implementation.
	inherited settings
}

func (s topics) read(v value) {
	for name, entry := range v.mapping().all() {
		m := entry.fields("partitions", "replicationFactor", "config", inheritedKey)
		s.add(name, topic{
			at: entry, partitions: m.get("partitions").count(32), replicationFactor: m.get("replicationFactor").count(16),
			settings:  readSettings(kmsg.ConfigResourceTypeTopic, m.get("config")),
			inherited: readSettings(kmsg.ConfigResourceTypeTopic, m.get(inheritedKey)),
		})
	}
}

func (s topics) add(name string, t topic) {
	if first, ok := s[name]; ok {
		t.at.failTwice("topic "+name, first.at)
	}
	if records.HasReservedName(name) {
		t.at.fail("topic %s cannot be declared: names that begin with __ are left to the brokers", name)
	}
	s[name] = t
}

// An existingTopic is a topic in the cluster.
type existingTopic struct {
	kadm.TopicDetail
	// replicationFactor counts the replicas that reassignments in progress will leave. It is 0 if
	// the partitions differ.
	replicationFactor int
}

// topics returns the topics that are not internal, by name.
func (c *Cluster) topics(ctx context.Context) (map[string]existingTopic, error) {
	details, err := c.kadm.ListTopics(ctx)
	if err == nil {
		err = details.Error()
	}
	if err != nil {
		return nil, admin.Failed("list topics", err, "", "")
	}
	var moving kadm.ListPartitionReassignmentsResponses
	if len(details) > 0 && c.apis.Has(kmsg.ListPartitionReassignments) && !c.admin.IsDeniedDescribe(ctx) {
		moving, err = c.kadm.ListPartitionReassignments(ctx, details.TopicsSet())
	}
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) { // the owner of a few topics may not ask
		return nil, admin.Failed("list the reassignments", err, "", "")
	}
	all := map[string]existingTopic{}
	for name, d := range details {
		if records.HasReservedName(name) {
			continue
		}
		var factors []int
		for id, p := range d.Partitions {
			if m, ok := moving[name][id]; ok {
				factors = append(factors, len(m.Replicas)-len(m.RemovingReplicas))
			} else {
				factors = append(factors, len(p.Replicas))
			}
		}
		t := existingTopic{TopicDetail: d}
		if factors = slices.Compact(factors); len(factors) == 1 {
			t.replicationFactor = factors[0]
		}
		all[name] = t
	}
	return all, nil
}

func (s topics) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	existing, err := p.topics(ctx)
	if err != nil {
		return err
	}
	copies, err := p.mirrored(ctx)
	if err != nil {
		return err
	}
	declared := slices.DeleteFunc(sortedKeys(existing), func(name string) bool { _, ok := s[name]; return !ok })
	actual, err := p.describe(ctx, kmsg.ConfigResourceTypeTopic, declared)
	if err != nil {
		return err
	}
	var errs []error
	copied := map[string]int{}
	for _, name := range sortedKeys(s) {
		switch e, exists := existing[name]; {
		case copies.copiesTopic(name):
			copied[copies.byTopic[name].Name]++
		case !exists:
			p.add(s[name].creation(p, name))
		default:
			errs = append(errs, p.planSettings(ctx, actual[name], p.settingsOf(s[name])), s[name].planLayout(p, e))
		}
	}
	p.noteMirrored("declared topics that stay as they are while mirror %s copies them: %d", copied)
	undeclared := s.undeclared(p, existing, copies)
	p.weigh("topics", len(undeclared), len(undeclared)+len(declared))
	for _, t := range undeclared {
		p.add(Step{Action: Delete, Resource: "topic " + t.Topic, deletions: 1,
			plan: planned(func(ctx context.Context) (*admin.Plan[[]admin.Deleted], error) {
				return p.changes.DeleteTopics(ctx, t.Topic)
			})})
	}
	return errors.Join(errs...)
}

// undeclared returns the topics that pruning deletes.
func (s topics) undeclared(p *planner, existing map[string]existingTopic, copies mirrored) (undeclared []kadm.TopicDetail) {
	promoted := map[string]int{}
	for _, name := range sortedKeys(existing) {
		matches := func(pattern string) bool { ok, err := path.Match(pattern, name); return ok && err == nil }
		_, declared := s[name]
		switch m := copies.byTopic[name]; {
		case declared, records.IsClusterTopic(name), slices.ContainsFunc(p.files.unmanaged, matches), copies.copiesTopic(name):
		case m != nil:
			promoted[m.Name]++
		default:
			undeclared = append(undeclared, existing[name].TopicDetail)
		}
	}
	p.noteMirrored("undeclared topics that --prune spares until mirror %s is deleted: %d (declare them before)", promoted)
	return undeclared
}

func (t topic) creation(p *planner, name string) Step {
	s := Step{Action: Create, Resource: "topic " + name}
	if t.partitions > 0 {
		s.Details = append(s.Details, fmt.Sprint("partitions: ", t.partitions))
	}
	if t.replicationFactor > 0 {
		s.Details = append(s.Details, fmt.Sprint("replicationFactor: ", t.replicationFactor))
	}
	configs, declared := map[string]string{}, p.translate(admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, p.settingsOf(t))
	for _, key := range sortedKeys(declared) {
		configs[key] = declared[key].text
		s.Details = append(s.Details, key+": "+admin.ForPeople(kmsg.ConfigResourceTypeTopic, key, configs[key]))
	}
	s.run = func(ctx context.Context, dryRun bool) error {
		req := admin.CreateRequest([]string{name}, int32(cmp.Or(t.partitions, -1)), int16(cmp.Or(t.replicationFactor, -1)), configs)
		req.ValidateOnly = dryRun
		_, err := p.admin.CreateTopics(ctx, req, false)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return admin.Failed("create topic "+name, kerr.TopicAlreadyExists, "", "a client has just created it; apply again")
		}
		return err
	}
	return s
}

// planLayout adds the steps for the replication factor and the partitions, in this order: new
// partitions get as many replicas as the old ones have.
func (t topic) planLayout(p *planner, e existingTopic) error {
	if t.replicationFactor > 0 && t.replicationFactor != e.replicationFactor {
		p.add(t.replication(p, e))
	}
	switch have := len(e.Partitions); {
	case t.partitions > have, t.partitions > 0 && t.partitions < have && p.onlyAdds(): // which only notes it
		p.add(Step{
			Action: Update, Resource: "topic " + e.Topic, Details: []string{changed("partitions", have, t.partitions)},
			plan: planned(func(ctx context.Context) (*admin.Plan[admin.PartitionsAdded], error) {
				return p.changes.Partitions(ctx, e.Topic, t.partitions)
			}),
		})
	case t.partitions > 0 && t.partitions < have:
		return t.at.errorf("topic %s has %d partitions, and cannot shrink to %d; declare %[2]d, or copy it to a new topic", e.Topic, have, t.partitions)
	}
	return nil
}

func (t topic) replication(p *planner, e existingTopic) Step {
	from := "(mixed)"
	if e.replicationFactor > 0 {
		from = strconv.Itoa(e.replicationFactor)
	}
	s := Step{Action: Update, Resource: "topic " + e.Topic, Details: []string{changed("replicationFactor", from, t.replicationFactor)}}
	moves := func(ctx context.Context) (*admin.Plan[admin.ReassignResult], error) {
		now, err := p.kadm.ListTopics(ctx, e.Topic)
		if err = cmp.Or(err, now.Error()); err != nil {
			return nil, admin.Failed("describe topic "+e.Topic, err, "", "")
		}
		return p.changes.ReplicationFactor(ctx, now.Sorted(), t.replicationFactor, p.opts.Reassign)
	}
	s.plan = planned(func(ctx context.Context) (*admin.Plan[admin.ReassignResult], error) {
		plan, err := moves(ctx)
		if err != nil {
			return nil, err
		}
		// The step names only the factor, and replicas may move during earlier steps.
		plan.Apply = func(ctx context.Context) (admin.ReassignResult, error) {
			current, err := moves(ctx)
			if err != nil {
				return admin.ReassignResult{}, err
			}
			return current.Apply(ctx)
		}
		return plan, nil
	})
	return s
}

func (topics) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	existing, err := c.topics(ctx)
	if err != nil {
		return nil, err
	}
	copies, err := c.mirrored(ctx)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(existing, func(name string, _ existingTopic) bool { return copies.copiesTopic(name) })
	if _, ok := existing[records.SchemasTopic]; ok {
		if running, err := c.registry.Running(ctx); err != nil {
			return nil, err
		} else if running { // it creates the topic itself
			delete(existing, records.SchemasTopic)
		}
	}
	brokers, err := c.kadm.ListBrokers(ctx)
	if err != nil {
		return nil, admin.Failed("list the brokers", err, "", "")
	}
	actual, err := c.describe(ctx, kmsg.ConfigResourceTypeTopic, sortedKeys(existing))
	all := newMapping()
	for _, name := range sortedKeys(existing) {
		node := newMapping()
		put(node, "partitions", plainNode(strconv.Itoa(len(existing[name].Partitions))))
		// A low factor that only reflects a lack of brokers must not bind a larger cluster.
		if factor := existing[name].replicationFactor; factor >= metadata.SafeReplicas || factor > 0 && factor < len(brokers) {
			put(node, "replicationFactor", plainNode(strconv.Itoa(factor)))
		}
		putUnlessEmpty(node, "config", actual[name].export())
		putUnlessEmpty(node, inheritedKey, c.exportInherited(actual[name]))
		put(all, name, node)
	}
	return all, err
}
