package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// An OffsetDeleted is a committed offset that was, or with --dry-run would be, deleted.
type OffsetDeleted struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed" doc:"the offset that is deleted"`
	DryRun    bool   `json:"dry_run,omitempty"`
}

var offsetDeletedListing = listing[OffsetDeleted]{
	columns: []column[OffsetDeleted]{
		{title: "TOPIC", cell: func(o OffsetDeleted) string { return o.Topic }},
		{title: "PARTITION", right: true, cell: func(o OffsetDeleted) string { return number(o.Partition) }},
		{title: "COMMITTED", right: true, cell: func(o OffsetDeleted) string { return committedOffset(o.Committed) }},
	},
	name:  func(o OffsetDeleted) string { return fmt.Sprintf("%s-%d", o.Topic, o.Partition) },
	empty: "no committed offsets in these partitions",
}

func (a *app) groupDeleteOffsets() *cobra.Command {
	var topics []string
	return a.leaf(leaf{
		use: "delete-offsets GROUP TOPIC[:PARTITION,…]…", short: "Delete a group's committed offsets for topics that it no longer consumes.",
		example: "ottla group delete-offsets flink-logs old-topic\nottla group delete-offsets flink-logs logs:3,4 --dry-run",
		args:    cobra.MinimumNArgs(1), complete: a.completeGroups, result: []OffsetDeleted{},
		flags: func(f *pflag.FlagSet) {
			f.StringArrayVar(&topics, "topic", nil, "topics, as an alternative to the arguments")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			topics = append(args[1:], topics...)
			if len(topics) == 0 {
				return usagef("group delete-offsets: specify topics, as in: %s", quote.Command("ottla group delete-offsets", "", args[0], "hello"))
			}
			set, err := parsePartitions(topics)
			if err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			adm := a.adminOf(client)
			groups, err := matchGroups(ctx, adm, args[:1], false)
			if err != nil {
				return err
			}
			if len(groups) != 1 {
				return usagef("group delete-offsets: specify one group, not a pattern")
			}
			share := admin.IsShare(groups[0].GroupType)
			for topic, partitions := range set {
				if share && len(partitions) > 0 {
					return usagef("group delete-offsets: a share group's offsets are deleted by topic; specify %s without partitions", topic)
				}
			}
			committed, err := admin.CommittedOffsets(ctx, adm, args[0], share, a.timeout)
			if err != nil {
				return err
			}
			return a.deleteOffsets(ctx, adm, args[0], share, doomed(args[0], committed, set))
		},
	})
}

// doomed returns the committed offsets that set names. A topic without partitions stands for all of
// its partitions.
func doomed(group string, committed kadm.OffsetResponses, set kadm.TopicsSet) []OffsetDeleted {
	var rows []OffsetDeleted
	for _, o := range committed.Sorted() {
		partitions, named := set[o.Topic]
		_, chosen := partitions[o.Partition]
		if named && o.At != -1 && (chosen || len(partitions) == 0) {
			rows = append(rows, OffsetDeleted{Group: group, Topic: o.Topic, Partition: o.Partition, Committed: o.At})
		}
	}
	return rows
}

func (a *app) deleteOffsets(ctx context.Context, adm *kadm.Client, group string, share bool, rows []OffsetDeleted) error {
	for i := range rows {
		rows[i].DryRun = a.dryRun
	}
	if len(rows) == 0 || a.dryRun {
		return offsetDeletedListing.show(a, rows)
	}
	agreed, err := a.confirm(fmt.Sprintf("delete %s of group %s", humanize.Plural(len(rows), "committed offset"), group))
	if err != nil || !agreed {
		return err
	}
	set := kadm.TopicsSet{}
	for _, r := range rows {
		set.Add(r.Topic, r.Partition)
	}
	resp, err := admin.DeleteOffsets(ctx, adm, group, share, set)
	if err != nil {
		return admin.Failed("delete offsets of group "+group, err, "", admin.GroupHint(err, group))
	}
	var deleted []OffsetDeleted
	var errs []error
	for _, r := range rows {
		if err, _ := resp.Lookup(r.Topic, r.Partition); err != nil {
			errs = append(errs, admin.Failed(fmt.Sprintf("delete offset of group %s in %s-%d", group, r.Topic, r.Partition), err, "", admin.GroupHint(err, group)))
			continue
		}
		deleted = append(deleted, r)
	}
	return errors.Join(append(errs, offsetDeletedListing.show(a, deleted))...)
}
