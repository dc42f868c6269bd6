package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/restore"
	"ottla/internal/base/humanize"
	"ottla/internal/objstore"
)

// restoredRecords has a dash in a dry run, which does not count.
func (a *app) restoredRecords(t restore.Topic) string {
	if a.dryRun {
		return "-"
	}
	return humanize.Count(t.Records)
}

func (a *app) restoredTopics() listing[restore.Topic] {
	return listing[restore.Topic]{
		columns: []column[restore.Topic]{
			{title: "TOPIC", cell: func(t restore.Topic) string { return t.Topic }},
			{title: "PARTITIONS", right: true, cell: func(t restore.Topic) string { return humanize.Count(t.Partitions) }},
			{title: "REPLICAS", right: true, cell: func(t restore.Topic) string { return humanize.Count(t.Replicas) }},
			{title: "RECORDS", right: true, cell: a.restoredRecords},
			{title: "SIZE", right: true, cell: func(t restore.Topic) string { return humanize.Bytes(t.Bytes) }},
			{title: "UP TO", cell: func(t restore.Topic) string { return t.UpTo.UTC().Format(time.RFC3339) }},
		},
		name:  func(t restore.Topic) string { return t.Topic },
		empty: "there is nothing to restore",
	}
}

// restoreFlags are the flags that `restore` and `tier restore` share.
type restoreFlags struct {
	lost     string
	replicas int16
	settings []string
	trustIDs bool
}

// checkSchemaIDs fails if the records of a store's owners may be decoded by this cluster's schemas.
func (r *restoreFlags) checkSchemaIDs(ctx context.Context, restorer *restore.Restorer, owners []string) error {
	if r.trustIDs || len(owners) == 0 {
		return nil
	}
	return restorer.CheckSchemaIDs(ctx)
}

func (r *restoreFlags) add(f *pflag.FlagSet) {
	f.StringVar(&r.lost, "lost-cluster", "", "`id` of the cluster that owned the store; all its brokers must be stopped permanently")
	f.Int16Var(&r.replicas, "replication-factor", -1, "replicas of each partition (default: as stored, at most one for each broker, at least as any new topic)")
	f.StringArrayVarP(&r.settings, "config", "c", nil, "topic setting `key=value` that overrides the stored one, such as retention.ms=-1; may be repeated")
	f.BoolVar(&r.trustIDs, "trust-schema-ids", false, "restore a lost cluster's records although this cluster has schemas: those are the same, or the records have no ids")
}

// restorer opens the store at url, unless that is nil, and connects to the cluster. The caller
// closes the client.
func (a *app) restorer(ctx context.Context, flags restoreFlags, url *string, opts ...kgo.Opt) (r *restore.Restorer, err error) {
	r = &restore.Restorer{Timeout: a.timeout, Replicas: flags.replicas, Waiting: func(topic string, err error) {
		a.note("%s: still waiting for its leaders, which read the store: %s", topic, strings.ReplaceAll(err.Error(), "\n", "; "))
	}}
	if r.Settings, err = parseSettings(kmsg.ConfigResourceTypeTopic, "--config ", flags.settings); err != nil {
		return nil, err
	}
	if url != nil {
		r.URL = *url
		if r.Store, err = objstore.Open(r.URL); err != nil {
			return nil, usagef("restore: %v (%s)", err, storeURLs)
		}
	}
	r.Client, err = a.dial(ctx, opts...)
	return r, err
}

func (a *app) tierRestore() *cobra.Command {
	var flags restoreFlags
	return a.leaf(leaf{
		use: "restore URL [TOPIC…]", short: "Restore topics from tiered storage: those of a lost cluster (disaster recovery), or a deleted one within the grace time.",
		example: "ottla tier restore 's3://logs/cold?region=eu-central-1' --dry-run\nottla tier restore 's3://logs/cold?region=eu-central-1' --lost-cluster 4L6g3nShT-eMCtK--X86sw",
		args:    cobra.MinimumNArgs(1), result: []restore.Topic{},
		flags: func(f *pflag.FlagSet) {
			flags.add(f)
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			r, err := a.restorer(ctx, flags, &args[0])
			if err != nil {
				return err
			}
			defer r.Client.Close()
			r.Topics = args[1:]
			owners, brokers, err := r.Owners(ctx)
			if err != nil {
				return err
			}
			if err := flags.checkSchemaIDs(ctx, r, owners); err != nil {
				return err
			}
			if agreed, err := a.takeOverStore(ctx, r, owners, flags.lost); err != nil || !agreed {
				return err
			}
			return a.restoreTopics(ctx, r, brokers)
		},
	})
}

// takeOverStore takes the store from its other owners, and reports whether the user agrees. Each
// owner must be the cluster that the user has declared lost.
func (a *app) takeOverStore(ctx context.Context, r *restore.Restorer, owners []string, lost string) (bool, error) {
	for _, id := range owners {
		if id != lost {
			refusal := fmt.Sprintf("%s belongs to cluster %s. If that is lost, and none of its brokers runs any more, add --lost-cluster %s", r.URL, id, id)
			if !a.dryRun {
				return false, usagef("%s", refusal)
			}
			a.note("%s", refusal)
		}
		if a.dryRun {
			continue
		}
		if yes, err := a.confirm(fmt.Sprintf("take %s from cluster %s, which is lost", r.URL, id)); err != nil || !yes {
			return false, err
		}
		if err := r.TakeOver(ctx, id); err != nil {
			return false, err
		}
	}
	return true, nil
}

// restoreTopics plans the restore, confirms it, runs it, and prints the topics.
func (a *app) restoreTopics(ctx context.Context, r *restore.Restorer, brokers int) error {
	plan, err := r.Plan(ctx)
	if errors.As(err, new(*restore.NotStoredError)) {
		return usagef("%s (see: ottla tier list)", err)
	}
	if err != nil {
		return err
	}
	for _, o := range plan.Omitted {
		if o.Exists {
			a.note("topic %s already exists, and is skipped", o.Topic)
		} else {
			a.note("topic %s: %s incomplete in the store, and skipped", o.Topic, humanize.PluralOf(o.Unfinished, "segment is", "segments are"))
		}
	}
	if len(plan.Topics) == 0 {
		return a.restoredTopics().showPartial(a, nil, plan.Refused)
	}
	if agreed, err := a.confirmRestore(r, plan, brokers); err != nil || !agreed && !a.dryRun {
		return errors.Join(plan.Refused, err)
	}
	var rows []restore.Topic
	if a.dryRun {
		for _, p := range plan.Topics {
			rows = append(rows, p.Result)
		}
	} else {
		rows, err = r.Apply(ctx, plan)
	}
	if err := a.restoredTopics().show(a, rows); err != nil {
		return err
	}
	if len(rows) > 0 && !a.dryRun {
		a.note("not restored: records that were not yet uploaded when the cluster was lost or the topic deleted, and the committed offsets of consumer groups (ottla restore takes them from a backup)")
	}
	return errors.Join(plan.Refused, err)
}

// confirmRestore says how many replicas the topics get, and reports whether the user agrees.
func (a *app) confirmRestore(r *restore.Restorer, plan restore.Plan, brokers int) (bool, error) {
	var counts []int
	for _, p := range plan.Topics {
		counts = append(counts, p.Result.Replicas)
	}
	a.noteReplaced(plan)
	if r.Replicas < 0 {
		a.noteFewReplicas(plan, brokers)
	}
	replicas := humanize.Plural(slices.Max(counts), "replica")
	if least := slices.Min(counts); least < slices.Max(counts) {
		replicas = fmt.Sprintf("%d to %s", least, replicas)
	}
	return a.confirm(fmt.Sprintf("restore %s from %s, with %s of each partition", humanize.Plural(len(plan.Topics), "topic"), r.URL, replicas))
}

// noteReplaced names the topics that the restore deletes.
func (a *app) noteReplaced(plan restore.Plan) {
	for _, p := range plan.Topics {
		if p.Replaces {
			a.note("topic %s was created again, perhaps by a client, and has never had a record: the restore replaces it", p.Result.Topic)
		}
	}
}

// noteFewReplicas names the topics that get fewer replicas than they had, or may have had.
func (a *app) noteFewReplicas(plan restore.Plan, brokers int) {
	for _, p := range plan.Topics {
		switch t, better := p.Result, min(brokers, 3); {
		case t.Replicas < p.StoredReplicas:
			a.note("topic %s had %d replicas of each partition, and gets %d, one on each running broker: to keep all, start more brokers first",
				t.Topic, p.StoredReplicas, t.Replicas)
		case p.StoredReplicas == 0 && t.Replicas < better:
			a.note("topic %s has no stored replication factor: each partition gets %s, by default.replication.factor, though there are %s: for more, add --replication-factor %d",
				t.Topic, humanize.Plural(t.Replicas, "replica"), humanize.Plural(brokers, "broker"), better)
		}
	}
}
