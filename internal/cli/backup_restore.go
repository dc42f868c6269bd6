package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/backup"
	"ottla/internal/admin/restore"
	"ottla/internal/base/humanize"
)

var restoredParts = listing[restore.Count]{
	columns: []column[restore.Count]{
		{title: "PART", cell: func(c restore.Count) string { return c.Part }},
		{title: "RESTORED", right: true, cell: func(c restore.Count) string { return humanize.Count(c.Restored) }},
		{title: "EXISTING", right: true, cell: func(c restore.Count) string { return humanize.Count(c.Existing) }},
	},
	name: func(c restore.Count) string { return c.Part },
}

// skipRecords is the value of --skip that restores without an object store.
const skipRecords = "records"

func (a *app) restore() *cobra.Command {
	var flags restoreFlags
	var skip []string
	allowed := append([]string{skipRecords}, skippable...)
	return a.leaf(leaf{
		use: "restore FILE|- [URL]", short: "Restore a lost cluster from a backup and the object store at URL; it only adds what is missing, and can be run again.",
		example: "ottla restore cluster.json 's3://logs/cold?region=eu-central-1' --dry-run\n" +
			"ottla restore cluster.json 's3://logs/cold?region=eu-central-1' --lost-cluster 4L6g3nShT-eMCtK--X86sw\nottla restore cluster.json --skip records",
		args: cobra.RangeArgs(1, 2), result: []restore.Count{},
		flags: func(f *pflag.FlagSet) {
			flags.add(f)
			f.StringSliceVar(&skip, "skip", nil, "`parts` to leave out: "+strings.Join(allowed, ", "))
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			parts, err := parseSkip(skip, allowed)
			if err != nil {
				return err
			}
			b, err := a.readBackup(args[0])
			if err != nil {
				return err
			}
			var url *string
			switch withRecords := !slices.Contains(skip, skipRecords); {
			case withRecords && len(args) > 1:
				url = &args[1]
			case withRecords && b.Summary().TieredTopics > 0:
				return usagef("restore: the backup has topics with tiered storage; add the URL of the object store, or --skip records to create them empty")
			}
			// The restore asks for topics that it has just created.
			r, err := a.restorer(ctx, flags, url, kgo.MetadataMinAge(retryPause))
			if err != nil {
				return err
			}
			defer r.Client.Close()
			return a.restoreCluster(ctx, r, b, parts, flags)
		},
	})
}

func (a *app) readBackup(path string) (*backup.Backup, error) {
	read := func() ([]byte, error) { return os.ReadFile(path) }
	if path == "-" {
		path, read = "the input", func() ([]byte, error) { return io.ReadAll(a.In) }
	}
	data, err := read()
	if err != nil {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	return backup.Decode(path, data)
}

// restoreCluster plans the restore, confirms it, runs it, and prints what it has restored.
func (a *app) restoreCluster(ctx context.Context, r *restore.Restorer, b *backup.Backup, skip []backup.Part, flags restoreFlags) error {
	owners, brokers, err := r.Owners(ctx)
	if err != nil {
		return err
	}
	if b.Registry == nil || slices.Contains(skip, backup.PartSchemas) { // else the plan compares the schemas
		if err := flags.checkSchemaIDs(ctx, r, owners); err != nil {
			return err
		}
	}
	plan, err := r.PlanCluster(ctx, b, skip, func(note string) { a.note("%s", note) })
	if err != nil {
		return err
	}
	for _, note := range plan.Notes {
		a.note("%s", note)
	}
	a.noteReplaced(plan.Topics)
	if r.Replicas < 0 {
		a.noteFewReplicas(plan.Topics, brokers)
	}
	if plan.Complete() {
		if plan.Topics.Refused == nil {
			a.note("the cluster has all that is in the backup")
		}
		return errors.Join(restoredParts.show(a, plan.Counts), plan.Topics.Refused)
	}
	agreed, err := a.confirm(fmt.Sprintf("restore the backup of cluster %s from %s", b.ClusterID, b.Time.Format(time.RFC3339)))
	if err != nil || !agreed && !a.dryRun {
		return err
	}
	if agreed, err := a.takeOverStore(ctx, r, owners, flags.lost); err != nil || !agreed {
		return err
	}
	if !a.dryRun {
		if err := plan.Apply(ctx); err != nil {
			return errors.Join(plan.Topics.Refused, err)
		}
	}
	return errors.Join(restoredParts.show(a, plan.Counts), plan.Topics.Refused)
}
