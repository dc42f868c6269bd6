package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/base/topicpartition"
)

var passageListing = listing[query.Passage]{
	columns: []column[query.Passage]{
		{title: "RECORD", cell: func(p query.Passage) string { return fmt.Sprintf("%s-%d@%d", p.Topic, p.Partition, p.Offset) }},
		{title: "GROUP", cell: func(p query.Passage) string { return p.Group }},
		{title: "PASSED", cell: func(p query.Passage) string { return map[bool]string{true: "yes", false: "no"}[p.Passed] }},
		{title: "COMMITTED", right: true, cell: func(p query.Passage) string { return offset(p.Committed) }},
	},
	name:  func(p query.Passage) string { return p.Group },
	empty: "no group reads this topic",
}

func (a *app) groupPassed() *cobra.Command {
	return a.leaf(leaf{
		use: "passed TOPIC-PARTITION@OFFSET…", short: "Show which groups have passed a record, by their committed offsets.",
		example: "ottla group passed orders-3@42\nottla group passed $(ottla consume orders -e --key 4711 -o name)",
		args:    cobra.MinimumNArgs(1), result: []query.Passage{}, run: a.showPassages,
	})
}

// recordName matches what `consume -o name` prints.
var recordName = regexp.MustCompile(`^(.+)-(\d{1,9})@(\d{1,18})$`)

func (a *app) showPassages(ctx context.Context, names []string) error {
	partitions, offsets := make([]topicpartition.ByName, len(names)), make([]int64, len(names))
	for i, name := range names {
		m := recordName.FindStringSubmatch(name)
		if m == nil {
			return usagef("group passed: %q is not a record; write it like orders-3@42, as ottla consume -o name prints it", name)
		}
		partition, _ := strconv.ParseInt(m[2], 10, 32) // the pattern allows only digits that fit
		offsets[i], _ = strconv.ParseInt(m[3], 10, 64)
		partitions[i] = topicpartition.ByName{Topic: m[1], Partition: int32(partition)}
	}
	client, err := a.dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return admin.Failed("list topics", err, "", "")
	}
	listed, incomplete := admin.Groups(ctx, adm)
	groups, err := a.ask(client).DescribeGroups(ctx, listed.Sorted())
	if err != nil {
		return err
	}
	var passages []query.Passage
	for i, tp := range partitions {
		if _, ok := topics[tp.Topic].Partitions[tp.Partition]; !ok {
			return admin.Failed("partition "+tp.String(), kerr.UnknownTopicOrPartition, "", "see: ottla topic list")
		}
		passages = append(passages, query.Passages(groups, tp, offsets[i])...)
	}
	return errors.Join(passageListing.show(a, passages), incomplete)
}
