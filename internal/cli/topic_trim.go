package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

var trimListing = listing[admin.Trimmed]{
	columns: []column[admin.Trimmed]{
		{title: "TOPIC", cell: func(t admin.Trimmed) string { return t.Topic }},
		{title: "PARTITION", right: true, cell: func(t admin.Trimmed) string { return number(t.Partition) }},
		{title: "START", right: true, cell: func(t admin.Trimmed) string { return offset(t.Before) }},
		{title: "NEW START", right: true, cell: func(t admin.Trimmed) string { return offset(t.After) }},
		{title: "RECORDS", right: true, cell: func(t admin.Trimmed) string { return offset(t.After - t.Before) }}, // negative if the trim has failed
	},
	name:  func(t admin.Trimmed) string { return fmt.Sprintf("%s-%d", t.Topic, t.Partition) },
	empty: "nothing to delete",
}

func (a *app) topicTrim() *cobra.Command {
	var at int64
	var before, file string
	var all bool
	var partitions []int32
	return a.leaf(leaf{
		use: "trim NAME", short: "Delete the oldest records of a topic, up to an offset or a time.",
		example: "ottla topic trim hello --before 7d\nottla topic trim hello --offset 1000 -p 0 --yes\nottla topic trim hello --all --dry-run\nottla topic trim --from-file offsets.json",
		args:    cobra.MaximumNArgs(1), complete: a.completeTopics, result: []admin.Trimmed{},
		flags: func(f *pflag.FlagSet) {
			f.Int64Var(&at, "offset", -1, "first offset to keep")
			f.StringVar(&before, "before", "", "delete records older than a `time` such as 7d (ago) or 2026-01-02T15:04Z; it needs a zone unless the local one is UTC")
			f.BoolVar(&all, "all", false, "delete every record")
			f.Int32SliceVarP(&partitions, "partition", "p", nil, "only these partitions")
			f.StringVar(&file, "from-file", "", "take partitions and offsets from a JSON `file` of kafka-delete-records.sh")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			rules := choices(at >= 0, before != "", all)
			switch {
			case file != "" && len(args)+rules+len(partitions) > 0:
				return usagef("topic trim: --from-file cannot be combined with a topic, --offset, --before, --all or --partition")
			case file != "":
				return a.trimFromFile(ctx, file)
			case len(args) == 0:
				return usagef("topic trim: name a topic, or use --from-file")
			case rules != 1:
				return usagef("topic trim: use one of --offset, --before and --all")
			}
			keep := admin.StartRule{Kind: "end"}
			if at >= 0 {
				keep = admin.StartRule{Kind: "at", N: at}
			} else if before != "" {
				var err error
				keep.Kind = "time"
				if keep.N, err = parseTimeOfChange(before, time.Now()); err != nil {
					return err
				}
			}
			return a.trim(ctx, args[0], partitions, keep)
		},
	})
}

// choices returns how many of its arguments are true.
func choices(given ...bool) (n int) {
	for _, g := range given {
		if g {
			n++
		}
	}
	return n
}

func (a *app) trim(ctx context.Context, name string, only []int32, keep admin.StartRule) error {
	err := planned[[]admin.Trimmed]{
		plan: func(p *admin.Planner, client *kgo.Client) (*admin.Plan[[]admin.Trimmed], error) {
			topic, err := a.oneTopic(ctx, kadm.NewClient(client), name)
			if err != nil {
				return nil, err
			}
			return p.Trim(ctx, topic, only, keep)
		},
		show: trimListing.on(a),
	}.run(ctx, a)
	if errors.As(err, new(*admin.TrimOffsetsError)) {
		return fmt.Errorf("%w (try again, or name the other partitions with -p)", err)
	}
	return err
}

// trimFromFile carries out a file of kafka-delete-records.sh.
func (a *app) trimFromFile(ctx context.Context, path string) error {
	file, err := admin.ReadPartitionFile(path)
	if err != nil {
		return err
	}
	return planned[[]admin.Trimmed]{
		plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.Trimmed], error) {
			return p.TrimByFile(ctx, file)
		},
		show: trimListing.on(a),
	}.run(ctx, a)
}
