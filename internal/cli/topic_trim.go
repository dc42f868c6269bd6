package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
)

// A Trimmed is a partition whose oldest records were deleted.
type Trimmed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before" doc:"first offset it had"`
	After     int64  `json:"after" doc:"first offset it has"`
}

var trimListing = listing[Trimmed]{
	columns: []column[Trimmed]{
		{title: "TOPIC", cell: func(t Trimmed) string { return t.Topic }},
		{title: "PARTITION", right: true, cell: func(t Trimmed) string { return number(t.Partition) }},
		{title: "START", right: true, cell: func(t Trimmed) string { return offset(t.Before) }},
		{title: "NEW START", right: true, cell: func(t Trimmed) string { return offset(t.After) }},
		{title: "RECORDS", right: true, cell: func(t Trimmed) string { return count(t.After - t.Before) }},
	},
	name:  func(t Trimmed) string { return fmt.Sprintf("%s-%d", t.Topic, t.Partition) },
	empty: "nothing to delete",
}

func (a *app) topicTrim() *cobra.Command {
	var at int64
	var before string
	var all bool
	var partitions []int32
	return a.leaf(leaf{
		use: "trim NAME", short: "Delete the oldest records of a topic, up to an offset or a time.",
		example: "ottla topic trim hello --before 7d\nottla topic trim hello --offset 1000 -p 0 --yes\nottla topic trim hello --all --dry-run",
		args:    cobra.ExactArgs(1), complete: a.completeTopics, result: []Trimmed{},
		flags: func(f *pflag.FlagSet) {
			f.Int64Var(&at, "offset", -1, "first offset to keep")
			f.StringVar(&before, "before", "", "delete what is older: a `time` such as 7d (ago) or 2006-01-02T15:04:05Z")
			f.BoolVar(&all, "all", false, "delete every record")
			f.Int32SliceVarP(&partitions, "partition", "p", nil, "only these partitions")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			if choices(at >= 0, before != "", all) != 1 {
				return usagef("topic trim: say one of --offset, --before and --all")
			}
			adm, err := a.admin(ctx)
			if err != nil {
				return err
			}
			defer adm.Close()
			topic, err := a.oneTopic(ctx, adm, args[0])
			if err != nil {
				return err
			}
			plan, err := trimPlan(ctx, adm, topic, partitions, at, before)
			if err != nil {
				return err
			}
			return a.trim(ctx, adm, plan)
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

// trimPlan returns the new start of each partition that will lose records.
func trimPlan(ctx context.Context, adm *kadm.Client, topic kadm.TopicDetail, only []int32, at int64, before string) ([]Trimmed, error) {
	for _, p := range only {
		if _, ok := topic.Partitions[p]; !ok {
			return nil, admin.Failed(fmt.Sprintf("trim %s-%d", topic.Topic, p), kerr.UnknownTopicOrPartition, "", "see: "+quote.Command("ottla topic describe", "", topic.Topic))
		}
	}
	var cut kadm.ListedOffsets
	if before != "" {
		ms, err := parseTime(before, time.Now())
		if err != nil {
			return nil, err
		}
		if cut, err = adm.ListOffsetsAfterMilli(ctx, ms, topic.Topic); err != nil {
			return nil, admin.Failed("find offsets of "+topic.Topic, err, "", "")
		}
	}
	var plan []Trimmed
	for _, p := range admin.Offsets(ctx, adm, []kadm.TopicDetail{topic}) {
		if len(only) > 0 && !slices.Contains(only, p.Partition) {
			continue
		}
		to := p.End // --all
		if o, ok := cut.Lookup(p.Topic, p.Partition); ok && o.Err == nil {
			to = o.Offset
		} else if before != "" {
			to = -1
		} else if at >= 0 {
			to = min(at, p.End)
		}
		if to < 0 || p.Start < 0 {
			return nil, fmt.Errorf("trim %s-%d: no leader tells its offsets, so nothing was deleted (try again, or name the other partitions with -p)", p.Topic, p.Partition)
		}
		if to > p.Start {
			plan = append(plan, Trimmed{p.Topic, p.Partition, p.Start, to})
		}
	}
	return plan, nil
}

func (a *app) trim(ctx context.Context, adm *kadm.Client, plan []Trimmed) error {
	if len(plan) == 0 || a.dryRun {
		return trimListing.show(a, plan)
	}
	var records int64
	offsets := kadm.Offsets{}
	for _, t := range plan {
		records += t.After - t.Before
		offsets.AddOffset(t.Topic, t.Partition, t.After, -1)
	}
	agreed, err := a.confirm(fmt.Sprintf("delete %s of %s", plenty(records, "record"), plan[0].Topic))
	if err != nil || !agreed {
		return err
	}
	resp, err := adm.DeleteRecords(ctx, offsets)
	if err != nil {
		return admin.Failed("trim topic "+plan[0].Topic, err, "", "")
	}
	var errs []error
	for i := range plan {
		r, _ := resp.Lookup(plan[i].Topic, plan[i].Partition)
		plan[i].After = r.LowWatermark
		errs = append(errs, admin.Failed(fmt.Sprintf("trim %s-%d", plan[i].Topic, plan[i].Partition), r.Err, "", ""))
	}
	return errors.Join(append(errs, trimListing.show(a, plan))...)
}
