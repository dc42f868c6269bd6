package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// A Freed is a file, a directory or a segment that `ottla log free` has removed.
type Freed struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	// FromOffset and ToOffset are the offsets of a segment's records, the second exclusive. Both
	// are 0 for what was deleted already.
	FromOffset int64 `json:"from_offset"`
	ToOffset   int64 `json:"to_offset"`
}

func (a *app) logFree() *cobra.Command {
	var segments int
	return a.leaf(leaf{
		use: "free DIR", short: "Free disk space while the broker is stopped: remove files pending deletion, or a partition's oldest segments.",
		example: "ottla log free ottla-data --dry-run\nottla log free ottla-data\nottla log free ottla-data/hello-0 --segments 2",
		args:    cobra.ExactArgs(1), result: []Freed{},
		flags: func(f *pflag.FlagSet) {
			f.IntVar(&segments, "segments", 0, "number of oldest segments to delete, with their records; DIR must be a partition's directory")
			a.changes(f)
		},
		run: func(_ context.Context, args []string) error {
			freer, err := storage.OpenFreer(vfs.OS, args[0])
			if err != nil {
				return err
			}
			return errors.Join(a.free(freer, args[0], segments), freer.Close())
		},
	})
}

// free shows what would be removed, asks, and removes it.
func (a *app) free(freer *storage.Freer, path string, segments int) error {
	found, err := a.chooseToFree(freer, path, segments)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return lines(a, []Freed(nil), nil)
	}
	var bytes int64
	for _, x := range found {
		a.note("%s: %s", x.Path, humanize.Bytes(x.Bytes))
		bytes += x.Bytes
	}
	if agreed, err := a.confirm("delete " + humanize.Bytes(bytes)); err != nil || !agreed {
		return err
	}
	var freed []Freed
	for _, x := range found {
		if err = freer.Remove(x); err != nil {
			break
		}
		freed = append(freed, Freed{x.Path, x.Bytes, x.From, x.To})
	}
	return errors.Join(err, lines(a, freed, func(f Freed) (string, string) { return f.Path, "deleted " + f.Path }))
}

// chooseToFree lists what the command is to remove, and says what follows from that.
func (a *app) chooseToFree(freer *storage.Freer, path string, segments int) ([]storage.Freeable, error) {
	switch {
	case freer.Partition == nil && segments != 0:
		return nil, usagef("--segments needs the directory of one partition, such as %s/TOPIC-0", path)
	case freer.Partition != nil && segments <= 0:
		return nil, usagef("%s is a partition: specify with --segments how many of its oldest segments to delete, 1 or more", path)
	case freer.Partition == nil:
		found, err := freer.Leftovers()
		if len(found) == 0 && err == nil {
			a.note("no files are pending deletion; to delete records: %s", quote.Command("ottla log free", "--segments 1", path+"/TOPIC-0"))
		}
		return found, err
	case records.IsClusterTopic(freer.Partition.Topic):
		return nil, fmt.Errorf("%s is a partition of an internal topic, whose oldest records may still be in force: choose another", freer.Partition)
	}
	found, err := freer.OldestSegments(segments)
	if err != nil {
		return nil, err
	}
	if len(found) < segments {
		a.note("%s has %s that can be deleted: the active segment and segments above the high watermark or the last producer snapshot are kept", freer.Partition, humanize.Plural(len(found), "segment"))
	}
	if len(found) > 0 {
		a.note("this replica of %s loses the records at offsets %d to %d, regardless of retention; they survive only on other replicas or in remote storage",
			freer.Partition, found[0].From, found[len(found)-1].To-1)
	}
	return found, nil
}
