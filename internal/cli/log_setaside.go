package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// A SetAsideDir is a partition's directory that a broker set aside, and what became of it.
type SetAsideDir struct {
	Path      string `json:"path"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
}

// A setAsideVerb is what can be done with directories that were set aside.
type setAsideVerb struct {
	name, done string
	do         func(storage.SetAside, vfs.FS) error
	oneEach    bool // only one directory of each partition can have it done
}

func (a *app) logAdopt() *cobra.Command {
	return a.setAside(setAsideVerb{"adopt", "adopted", storage.SetAside.Adopt, true}, leaf{
		use: "adopt DIR…", short: "Restore stray partitions (-stray directories), while the broker is stopped.",
		example: "ottla log adopt ottla-data --dry-run\nottla log adopt ottla-data\n" +
			"ottla log adopt ottla-data/hello-0.5f0c2b9a7d3e4c16a8b97f2e1d0c3b4a-stray",
	})
}

func (a *app) logDiscard() *cobra.Command {
	return a.setAside(setAsideVerb{"discard", "discarded", storage.SetAside.Discard, false}, leaf{
		use: "discard DIR…", short: "Delete stray partitions (-stray directories), with all their records.",
		example: "ottla log discard ottla-data --dry-run\nottla log discard ottla-data --yes",
	})
}

// setAside makes a command that does something with each partition that was set aside in the
// directories named.
func (a *app) setAside(verb setAsideVerb, l leaf) *cobra.Command {
	l.args, l.result, l.flags = cobra.MinimumNArgs(1), []SetAsideDir{}, a.changes
	l.run = func(_ context.Context, args []string) error {
		var found []storage.SetAside
		for _, path := range args {
			some, err := storage.ListSetAside(vfs.OS, path)
			if err != nil {
				return err
			}
			found = append(found, some...)
		}
		if len(found) == 0 {
			a.note("no stray partitions found")
			return lines(a, []SetAsideDir(nil), nil)
		}
		seen := map[topicpartition.ByName]bool{}
		for _, s := range found {
			a.note("%s: %s, %s", s.Path, s.Partition, humanize.Bytes(s.Bytes))
			if seen[s.Partition] && verb.oneEach {
				return usagef("%s has more than one stray directory: specify the one to %s", s.Partition, verb.name)
			}
			seen[s.Partition] = true
		}
		agreed, err := a.confirm(fmt.Sprintf("%s %s", verb.name, humanize.PluralOf(len(found), "directory", "directories")))
		if err != nil || !agreed {
			return err
		}
		var changed []SetAsideDir
		var errs []error
		for _, s := range found {
			if err := verb.do(s, vfs.OS); err != nil {
				errs = append(errs, err)
				continue
			}
			changed = append(changed, SetAsideDir{Path: s.Path, Topic: s.Partition.Topic, Partition: s.Partition.Partition, Bytes: s.Bytes})
		}
		show := func(d SetAsideDir) (string, string) {
			return d.Path, fmt.Sprintf("%s %s-%d", verb.done, d.Topic, d.Partition)
		}
		return errors.Join(append(errs, lines(a, changed, show))...)
	}
	return a.leaf(l)
}
