package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"ottla/internal/base/humanize"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// An AcceptedLoss is records that a replica lacks, and whose loss `ottla log accept-loss` has
// accepted.
type AcceptedLoss struct {
	Path       string `json:"path" doc:"of the partition's directory"`
	FromOffset int64  `json:"from_offset"`
	ToOffset   int64  `json:"to_offset" doc:"the first offset after the records; equal to from_offset if later records have taken their offsets"`
}

func (l AcceptedLoss) summary() string {
	if l.FromOffset == l.ToOffset {
		return fmt.Sprintf("%s: records at offset %d", l.Path, l.FromOffset)
	}
	return fmt.Sprintf("%s: offsets %d to %d", l.Path, l.FromOffset, l.ToOffset-1)
}

func acceptedLosses(of storage.Losses) (all []AcceptedLoss) {
	for _, span := range of.Spans {
		all = append(all, AcceptedLoss{of.Path, span.From, span.To})
	}
	return all
}

func (a *app) logAcceptLoss() *cobra.Command {
	return a.leaf(leaf{
		use: "accept-loss DIR…", short: "Accept that the missing and corrupt records of log directories or partitions are lost, and clear their health problem. The broker may be running.",
		example: "ottla log accept-loss ottla-data --dry-run\nottla log accept-loss ottla-data/hello-0 --yes",
		args:    cobra.MinimumNArgs(1), result: []AcceptedLoss{}, flags: a.changes,
		run: func(_ context.Context, args []string) error {
			var found []storage.Losses
			for _, path := range args {
				some, err := storage.ListLosses(vfs.OS, path)
				if err != nil {
					return err
				}
				found = append(found, some...)
			}
			return a.acceptLosses(found)
		},
	})
}

// acceptLosses shows the losses, asks, and accepts them.
func (a *app) acceptLosses(found []storage.Losses) error {
	if len(found) == 0 {
		a.note("no losses found")
		return lines(a, []AcceptedLoss(nil), nil)
	}
	for _, partition := range found {
		for _, l := range acceptedLosses(partition) {
			a.note("%s", l.summary())
		}
	}
	a.note("readers will skip these records, even if a replica that is away has them; transactions whose marker is among them count as committed, unless they are indexed as aborted")
	if agreed, err := a.confirm("accept the losses of " + humanize.Plural(len(found), "partition")); err != nil || !agreed {
		return err
	}
	var done []AcceptedLoss
	var errs []error
	for _, partition := range found {
		if err := partition.Accept(vfs.OS); err != nil {
			errs = append(errs, err)
			continue
		}
		done = append(done, acceptedLosses(partition)...)
	}
	show := func(l AcceptedLoss) (string, string) { return l.Path, "accepted the loss in " + l.summary() }
	return errors.Join(append(errs, lines(a, done, show))...)
}
