package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/base/quote"
	"ottla/internal/base/topicpartition"
)

func (a *app) mirrors() *cobra.Command {
	return plural(group("mirror", "Copy topics from another cluster continuously, with the same offsets, and switch over to the copy.",
		a.mirrorCreate(), a.mirrorUpdate(), a.mirrorList(), a.mirrorDescribe(), a.mirrorPause(), a.mirrorResume(), a.mirrorDelete(),
		a.mirrorVerify(), a.mirrorPromote(), a.mirrorFailover(), a.mirrorReverse()))
}

// withMirrors returns the run function of a command that administers mirrors. A refusal gets the
// exit code of a condition, since the same command succeeds once its cause has gone.
func (a *app) withMirrors(run func(ctx context.Context, c *mirrors.Client, args []string) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		client, err := a.dial(ctx, kgo.MetadataMinAge(retryPause))
		if err != nil {
			return err
		}
		defer client.Close()
		err = run(ctx, mirrors.New(client, a.timeout), args)
		if refused, ok := errors.AsType[*mirrors.RefusedError](err); ok {
			return &conditionError{refused.Error()}
		}
		return err
	}
}

func (a *app) completeMirrors(ctx context.Context, prefix string) []string {
	return a.complete(ctx, prefix, func(client *kgo.Client) (names []string, err error) {
		all, err := mirrors.New(client, a.timeout).List(ctx)
		for _, m := range all {
			names = append(names, m.Name)
		}
		return names, err
	})
}

// A MirrorChanged is a mirror that was paused, resumed or deleted.
type MirrorChanged struct {
	Name    string              `json:"name"`
	Skipped []mirrors.Partition `json:"skipped,omitempty" doc:"with resume --skip-deleted, the partitions that have discarded their logs"`
	DryRun  bool                `json:"dry_run,omitempty"`
}

func (a *app) mirrorPause() *cobra.Command {
	return a.leaf(leaf{
		use: "pause NAME", short: "Pause a mirror; its topics stay read-only.", example: "ottla mirror pause old",
		args: cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorChanged{},
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			if err := c.Pause(ctx, args[0]); err != nil {
				return err
			}
			return a.showLine(MirrorChanged{Name: args[0]}, args[0], "paused mirror "+args[0]+"; resume it before the source's retention deletes what is not copied")
		}),
	})
}

func (a *app) mirrorResume() *cobra.Command {
	var skipDeleted bool
	return a.leaf(leaf{
		use: "resume NAME", short: "Resume a paused mirror, or partitions whose source has deleted records before they were copied.",
		example: "ottla mirror resume old\nottla mirror resume old --skip-deleted --dry-run",
		args:    cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorChanged{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&skipDeleted, "skip-deleted", false, "have partitions with the problem source_deleted discard their records, and continue at the source's log start")
			a.changes(f)
		},
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			plan := func() (*admin.Plan[[]mirrors.Partition], error) { return c.Resumption(ctx, args[0], skipDeleted) }
			return carryOut(ctx, a, plan, nil, func(p *admin.Preview, skipped []mirrors.Partition) error {
				return a.showLine(MirrorChanged{args[0], skipped, a.dryRun}, args[0], a.summary(p))
			})
		}),
	})
}

func (a *app) mirrorDelete() *cobra.Command {
	return a.leaf(leaf{
		use: "delete NAME", short: "Delete a mirror and keep its topics as ordinary ones; a mirror that still copies fails over first.",
		example: "ottla mirror delete old\nottla mirror delete old --dry-run",
		args:    cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorChanged{}, flags: a.changes,
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			plan := func() (*admin.Plan[mirrors.Deletion], error) { return c.Deletion(ctx, args[0], a.noteWaiting()) }
			return carryOut(ctx, a, plan, nil, func(p *admin.Preview, d mirrors.Deletion) error {
				if d.Failover != nil && !a.quiet {
					a.writeLosses(quote.Lines(a.err), *d.Failover)
				}
				if d.Failed {
					return nil
				}
				return a.showLine(MirrorChanged{Name: args[0], DryRun: a.dryRun}, args[0], a.summary(p))
			})
		}),
	})
}

func partitionName(topic string, partition int32) string {
	return topicpartition.ByName{Topic: topic, Partition: partition}.String()
}
