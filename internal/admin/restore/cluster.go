package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/admin"
	"ottla/internal/admin/backup"
	"ottla/internal/base/humanize"
)

// A Count says how much of one part of a backup is restored.
type Count struct {
	Part     string `json:"part" doc:"settings, schemas, topics, groups, quotas, acls or users"`
	Restored int    `json:"restored" doc:"with --dry-run, how many would be"`
	Existing int    `json:"existing" doc:"the cluster has them already, and they stay as they are"`
}

// A ClusterPlan says what a cluster lacks of a backup.
type ClusterPlan struct {
	Counts []Count
	Topics Plan     // those to create, with or without records; Refused has the [*LeftOutError]s
	Notes  []string // on what is not restored, each a sentence without a full stop

	steps      []func(context.Context) error // one for each of Counts
	unfinished bool                          // a step has work that Counts do not show
}

// Complete reports whether there is nothing to restore.
func (p *ClusterPlan) Complete() bool {
	return !p.unfinished && !slices.ContainsFunc(p.Counts, func(c Count) bool { return c.Restored > 0 })
}

// A clusterRestore is the restore of one backup.
type clusterRestore struct {
	*Restorer
	backup  *backup.Backup
	reader  *backup.Reader
	cluster *admin.Cluster
	plan    *ClusterPlan
	note    func(string) // for what only the steps find out

	// policies are the cluster settings with the rules of topic policies. They are set after the
	// topics are restored, which may be older than a rule that they violate.
	policies map[string]string
}

// A step restores what the cluster lacks of one part.
type step struct {
	restored, existing int
	apply              func(context.Context) error
}

// PlanCluster compares a backup with the cluster, and changes nothing. If r.Store is nil, all
// topics are created without records. r.Topics must be empty. note receives remarks during
// [ClusterPlan.Apply], each a sentence without a full stop.
//
// A restore only adds: a topic, setting, offset, quota or user that exists stays as it is, except
// for an empty topic that has a lost one's name. So an interrupted restore can be run again, even
// after clients have returned. The caller must report the plan's Topics.Refused as a failure.
func (r *Restorer) PlanCluster(ctx context.Context, b *backup.Backup, skip []backup.Part, note func(string)) (*ClusterPlan, error) {
	c := &clusterRestore{r, b, backup.NewReader(r.Client, r.Timeout), admin.New(r.Client, r.Timeout), new(ClusterPlan), note, map[string]string{}}
	// The users come last: no client can log in before its offsets, quotas and ACLs are in place.
	for _, part := range []struct {
		name backup.Part
		plan func(context.Context) (step, error)
	}{
		{backup.PartSettings, c.planSettings}, {backup.PartSchemas, c.planSchemas}, {backup.PartTopics, c.planTopics},
		{backup.PartGroups, c.planGroups}, {backup.PartQuotas, c.planQuotas}, {backup.PartACLs, c.planACLs}, {backup.PartUsers, c.planUsers},
	} {
		if slices.Contains(skip, part.name) {
			continue
		}
		if slices.Contains(b.Skipped, part.name) {
			c.notef("the backup has no %s: it was taken with --skip %[1]s", part.name)
			continue
		}
		if part.name == backup.PartSchemas && b.Registry == nil {
			continue
		}
		s, err := part.plan(ctx)
		if err != nil {
			return nil, err
		}
		c.plan.Counts = append(c.plan.Counts, Count{string(part.name), s.restored, s.existing})
		c.plan.steps = append(c.plan.steps, s.apply)
	}
	return c.plan, c.noteMirrors(ctx)
}

// noteMirrors tells of the backup's mirrors that the cluster lacks.
func (c *clusterRestore) noteMirrors(ctx context.Context) error {
	if len(c.backup.Mirrors) == 0 {
		return nil
	}
	existing, err := c.reader.Mirrors(ctx)
	for _, m := range c.backup.Mirrors {
		if !slices.ContainsFunc(existing, func(other backup.Mirror) bool { return other.Name == m.Name }) {
			c.notef("mirror %s of %s is not restored, so its %s writable: to go on mirroring, create it before you restore", m.Name, m.Source,
				humanize.PluralOf(len(m.Topics), "topic will be", "topics will be"))
		}
	}
	return err
}

func (c *clusterRestore) notef(format string, args ...any) {
	c.plan.Notes = append(c.plan.Notes, fmt.Sprintf(format, args...))
}

// Apply restores the parts of a plan, and stops at the first that fails. Call it only when
// the store has no other owner.
func (p *ClusterPlan) Apply(ctx context.Context) error {
	for i, apply := range p.steps {
		if err := apply(ctx); err != nil {
			return errors.Join(err, fmt.Errorf("the restore stopped at the %s; run it again to continue", p.Counts[i].Part))
		}
	}
	return nil
}
