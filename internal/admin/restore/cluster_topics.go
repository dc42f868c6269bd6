package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ottla/internal/admin"
	"ottla/internal/admin/backup"
	"ottla/internal/base/humanize"
	"ottla/internal/protocol/records"
	"ottla/internal/tiered"
)

// planTopics plans the topics of the backup and of the store. One that has segments in the store
// gets its id and its records back. Any other is created empty.
func (c *clusterRestore) planTopics(ctx context.Context) (step, error) {
	stored, cluster, err := c.list(ctx)
	if err != nil {
		return step{}, err
	}
	if stored, err = c.storedTopics(stored); err != nil {
		return step{}, err
	}
	topics, err := c.reader.WithoutRegistryTopic(ctx, c.backup.Topics)
	if err != nil {
		return step{}, err
	}
	if len(topics) < len(c.backup.Topics) {
		c.notef("topic %s is skipped: the schema registry creates it, and the backup does not have its records", records.SchemasTopic)
	}
	saved := map[string]backup.Topic{}
	for _, t := range topics {
		saved[t.Name] = t
	}
	var s step
	var errs []error
	add := func(p TopicPlan, err error) {
		if leftOut, ok := errors.AsType[*LeftOutError](err); ok {
			leftOut.WithoutRecords = p.id.IsZero()
			c.plan.Topics.Refused = errors.Join(c.plan.Topics.Refused, err)
			return
		}
		c.plan.Topics.Topics, errs = append(c.plan.Topics.Topics, p), append(errs, err)
		s.restored++
	}
	for _, t := range stored {
		var settings tiered.TopicSettings
		if saved[t.Topic].ID == t.TopicID.String() {
			settings = settingsOf(saved[t.Topic])
		}
		delete(saved, t.Topic)
		if cluster.has(t.Topic, t.TopicID.String()) {
			s.existing++
		} else {
			add(c.planStored(ctx, &t, settings, cluster))
		}
	}
	present, err := c.presentTopics(ctx, saved, cluster)
	if err != nil {
		return step{}, err
	}
	withRecords := s.restored
	for _, t := range topics {
		switch _, left := saved[t.Name]; {
		case !left:
		case present[t.Name]:
			s.existing++
		default:
			add(c.validate(ctx, c.newTopicPlan(t.Name, settingsOf(t), cluster.brokers), cluster))
		}
	}
	if empty := s.restored - withRecords; empty > 0 {
		c.notef("%s no records to restore, and will be empty", humanize.PluralOf(empty, "topic has", "topics have"))
	}
	s.apply = func(ctx context.Context) error {
		if _, err := c.Apply(ctx, c.plan.Topics); err != nil {
			return err
		}
		return c.restorePolicies(ctx)
	}
	return s, errors.Join(errs...)
}

// presentTopics returns which of some topics without stored records the cluster has. A restore
// gives those new ids, so it goes by their shape. One that a client has created has fewer
// partitions than the saved one, or no settings of its own.
func (c *clusterRestore) presentTopics(ctx context.Context, saved map[string]backup.Topic, cluster *namesakes) (map[string]bool, error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(saved)), func(name string) bool { return !cluster.topics.Has(name) })
	present := map[string]bool{}
	for some := range slices.Chunk(names, admin.TopicsPerRequest) {
		described, err := c.reader.DescribeTopics(ctx, some)
		if err != nil {
			return nil, err
		}
		for _, t := range described {
			want := saved[t.Name]
			if t.Configs[sizeLimit] == "0" { // an interrupted replacement has set it
				delete(t.Configs, sizeLimit)
			}
			hasShape := len(t.LeaderEpochs) >= len(want.LeaderEpochs) && (len(t.Configs) > 0 || len(want.Configs) == 0)
			present[t.Name] = hasShape || cluster.has(t.Name, want.ID)
		}
	}
	return present, nil
}

func settingsOf(t backup.Topic) tiered.TopicSettings {
	return tiered.TopicSettings{Partitions: len(t.LeaderEpochs), Replicas: t.Replicas, Config: t.Configs}
}

// storedTopics returns the topics of the store that are in the backup, or were written after it.
// The others had been deleted, and only await the end of their grace time.
func (c *clusterRestore) storedTopics(stored []tiered.StoredTopic) ([]tiered.StoredTopic, error) {
	if c.Store == nil {
		return nil, nil
	}
	saved := map[string]bool{}
	for _, t := range c.backup.Topics {
		saved[t.ID] = true
	}
	isSaved := func(t tiered.StoredTopic) bool { return saved[t.TopicID.String()] }
	// A wrong URL, or a directory where nothing is mounted, would restore all topics empty.
	if slices.ContainsFunc(c.backup.Topics, backup.Topic.Tiered) && !slices.ContainsFunc(stored, isSaved) {
		return nil, fmt.Errorf("%s has none of the backup's topics (check the URL; if nothing had been uploaded, use --skip records)", c.URL)
	}
	stored = slices.DeleteFunc(stored, func(t tiered.StoredTopic) bool {
		deleted := !isSaved(t) && t.Newest.Before(c.backup.Time)
		if deleted {
			c.notef("topic %s with id %s was deleted before the backup, and is skipped", t.Topic, t.TopicID)
		}
		return deleted
	})
	chosen, incomplete, err := c.choose(stored, new(namesakes))
	for _, o := range incomplete {
		c.notef("topic %s: %s incomplete in the store, and skipped", o.Topic, humanize.PluralOf(o.Unfinished, "segment is", "segments are"))
	}
	return chosen, err
}
