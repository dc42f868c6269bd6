package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/mirrors"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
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
			m, err := c.Describe(ctx, args[0])
			if err != nil {
				return err
			}
			result := MirrorChanged{Name: m.Name}
			if skipDeleted {
				if result.Skipped = m.Skippable(); len(result.Skipped) == 0 {
					a.note("no partition is known to lack records that the source has deleted")
				}
			}
			if len(result.Skipped) > 0 || a.dryRun {
				if agreed, err := a.confirmSkip(result.Skipped); err != nil || !agreed {
					return err
				}
			}
			if err := c.Resume(ctx, m.Name, result.Skipped); err != nil {
				return err
			}
			return a.showLine(result, m.Name, "resumed mirror "+m.Name)
		}),
	})
}

func (a *app) confirmSkip(partitions []mirrors.Partition) (bool, error) {
	var offsets int64
	for i, p := range partitions {
		if offsets += p.End - p.Start; i < listedRows {
			a.note("%s discards %s, and continues at the source's log start", partitionName(p.Topic, p.Partition), offsetRange(p.Start, p.End))
		}
	}
	return a.confirm(fmt.Sprintf("discard up to %s in %s here", humanize.Plural(offsets, "record"), humanize.Plural(len(partitions), "partition")))
}

func (a *app) mirrorDelete() *cobra.Command {
	return a.leaf(leaf{
		use: "delete NAME", short: "Delete a mirror and keep its topics as ordinary ones; a mirror that still copies fails over first.",
		example: "ottla mirror delete old\nottla mirror delete old --dry-run",
		args:    cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorChanged{}, flags: a.changes,
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			plan, err := c.PlanFailover(ctx, args[0])
			if err != nil {
				return err
			}
			question := "delete mirror " + plan.Mirror
			if !plan.Stopped && len(plan.Partitions) > 0 {
				a.note("mirror %s still copies, so it fails over first: %s", plan.Mirror, failoverCost(plan))
				a.note("its topics become writable, and cannot follow the source again; the planned switch is: %s", quote.Command("ottla mirror promote", "", plan.Mirror))
				question = "fail over and " + question
			}
			if agreed, err := a.confirm(question); err != nil || !agreed {
				return err
			}
			if slices.ContainsFunc(plan.Partitions, func(p mirrors.Partition) bool { return p.Phase != protocol.PhaseStopped }) {
				done, err := c.FailOver(ctx, plan, a.noteWaiting())
				if err != nil {
					return err
				}
				if !a.quiet {
					a.writeLosses(quote.Lines(a.err), done)
				}
			}
			if err := c.Delete(ctx, plan.Mirror); err != nil {
				return err
			}
			return a.showLine(MirrorChanged{Name: plan.Mirror}, plan.Mirror, "deleted mirror "+plan.Mirror+"; its topics stay")
		}),
	})
}

func partitionName(topic string, partition int32) string {
	return topicpartition.ByName{Topic: topic, Partition: partition}.String()
}

// offsetRange names the offsets from first up to end.
func offsetRange(first, end int64) string {
	switch end - first {
	case 0:
		return "no offsets"
	case 1:
		return "offset " + offset(first)
	}
	return "offsets " + offset(first) + " to " + offset(end-1)
}
