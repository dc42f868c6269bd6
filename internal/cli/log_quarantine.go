package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"ottla/internal/base/humanize"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// A QuarantineDir is a partition's directory with bytes that truncations took out of its log.
type QuarantineDir struct {
	Path      string           `json:"path"`
	Bytes     int64            `json:"bytes"`
	Files     []string         `json:"files" doc:"their paths; ottla log dump reads them"`
	Committed []CommittedRange `json:"committed" doc:"truncations below the high watermark, which health reports"`
}

// A CommittedRange names committed records that a truncation removed.
type CommittedRange struct {
	FirstOffset int64     `json:"firstOffset"`
	LastOffset  int64     `json:"lastOffset"`
	Time        time.Time `json:"time" doc:"of the truncation"`
}

func quarantineDir(q storage.Quarantine) QuarantineDir {
	d := QuarantineDir{Path: q.Path, Bytes: q.Bytes(), Files: []string{}, Committed: []CommittedRange{}}
	for _, f := range q.Files {
		d.Files = append(d.Files, f.Path)
	}
	for _, t := range q.Truncations {
		d.Committed = append(d.Committed, CommittedRange{t.From, t.To - 1, t.At.UTC()})
	}
	return d
}

func (d QuarantineDir) summary() string {
	s := fmt.Sprintf("%s: %s, %s", d.Path, humanize.PluralOf(len(d.Files), "file", "files"), humanize.Bytes(d.Bytes))
	for _, c := range d.Committed {
		s += fmt.Sprintf("; committed offsets %d to %d were truncated at %s", c.FirstOffset, c.LastOffset, c.Time.Format(time.RFC3339))
	}
	return s
}

func (a *app) logQuarantine() *cobra.Command {
	return group("quarantine", "Quarantined records that log truncation removed: list, discard.", a.logQuarantineList(), a.logQuarantineDiscard())
}

// findQuarantine lists what is in quarantine in log directories, or in directories of partitions.
func (a *app) findQuarantine(paths []string) (found []storage.Quarantine, err error) {
	for _, path := range paths {
		some, err := storage.ListQuarantine(vfs.OS, path)
		if err != nil {
			return nil, err
		}
		found = append(found, some...)
	}
	if len(found) == 0 {
		a.note("no quarantined files found")
	}
	return found, nil
}

func (a *app) logQuarantineList() *cobra.Command {
	return a.leaf(leaf{
		use: "list DIR…", short: "List the quarantined files of log directories or partitions; ottla log dump reads them.",
		example: "ottla log quarantine list ottla-data\nottla log quarantine list ottla-data/hello-0 -o json",
		args:    cobra.MinimumNArgs(1), result: []QuarantineDir{},
		run: func(_ context.Context, args []string) error {
			found, err := a.findQuarantine(args)
			if err != nil {
				return err
			}
			var dirs []QuarantineDir
			for _, q := range found {
				dirs = append(dirs, quarantineDir(q))
			}
			return blocks(a, dirs, func(d QuarantineDir) string { return d.Path }, func(w io.Writer, d QuarantineDir) {
				fmt.Fprintln(w, d.summary())
				for _, f := range d.Files {
					fmt.Fprintln(w, "  "+filepath.Base(f))
				}
			})
		},
	})
}

func (a *app) logQuarantineDiscard() *cobra.Command {
	return a.leaf(leaf{
		use: "discard DIR…", short: "Delete the quarantined files of log directories or partitions, and clear their health problem. The broker may be running.",
		example: "ottla log quarantine discard ottla-data --dry-run\nottla log quarantine discard ottla-data/hello-0 --yes",
		args:    cobra.MinimumNArgs(1), result: []QuarantineDir{}, flags: a.changes,
		run: func(_ context.Context, args []string) error {
			found, err := a.findQuarantine(args)
			if err != nil {
				return err
			}
			if len(found) == 0 {
				return lines(a, []QuarantineDir(nil), nil)
			}
			for _, q := range found {
				a.note("%s", quarantineDir(q).summary())
			}
			agreed, err := a.confirm("discard the quarantined files of " + humanize.PluralOf(len(found), "partition", "partitions"))
			if err != nil || !agreed {
				return err
			}
			var done []QuarantineDir
			var errs []error
			for _, q := range found {
				if err := q.Discard(vfs.OS); err != nil {
					errs = append(errs, err)
					continue
				}
				done = append(done, quarantineDir(q))
			}
			show := func(d QuarantineDir) (string, string) { return d.Path, "discarded the quarantined files of " + d.Path }
			return errors.Join(append(errs, lines(a, done, show))...)
		},
	})
}
