package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
)

func (a *app) partitions() *cobra.Command {
	return plural(group("partition", "Partitions: list, elect leaders, move.", a.partitionList(), a.partitionElect(), a.partitionMove()))
}

func (a *app) partitionList() *cobra.Command {
	var regex, internal, under, underMinISR, atMinISR, offline, troubled, notPreferred bool
	return a.leaf(leaf{
		use: "list [TOPIC…]", short: "List partitions, all or those in trouble.",
		example: "ottla partition list hello\nottla partition list --under-replicated\nottla partition list --offline -o json",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.Partition{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&regex, "regex", "r", false, "names are regular expressions, not globs")
			f.BoolVar(&internal, "internal", false, "internal topics as well, which any condition such as --offline includes")
			f.BoolVar(&under, "under-replicated", false, "only those with fewer replicas in sync than replicas")
			f.BoolVar(&underMinISR, "under-min-isr", false, "only those with fewer than min.insync.replicas in sync")
			f.BoolVar(&atMinISR, "at-min-isr", false, "only under-replicated ones with just min.insync.replicas in sync")
			f.BoolVar(&offline, "offline", false, "only those without a leader")
			f.BoolVar(&troubled, "troubled", false, "only those of any of these kinds")
			f.BoolVar(&notPreferred, "not-preferred", false, "only those led by another than their first replica")
		},
		run: func(ctx context.Context, args []string) error {
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			some := under || underMinISR || atMinISR || offline || troubled || notPreferred
			topics, err := a.matchTopics(ctx, kadm.NewClient(client), args, regex, internal || some)
			if err != nil {
				return err
			}
			c := a.ask(client)
			rows := slices.DeleteFunc(c.Partitions(ctx, topics), func(p admin.Partition) bool {
				state := p.State()
				return under && len(p.ISR) == len(p.Replicas) || offline && state != "offline" || troubled && state == "ok" ||
					underMinISR && state != "under-min-isr" || atMinISR && state != "at-min-isr" ||
					notPreferred && (p.Leader < 0 || len(p.Replicas) == 0 || p.Leader == p.Replicas[0])
			})
			a.noteAge(c)
			return partitionListing.show(a, rows)
		},
	})
}

// An Election is the answer for one partition.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Result    string `json:"result" doc:"elected, not needed, or Kafka's name of what went wrong"`
}

var electionListing = listing[Election]{
	columns: []column[Election]{
		{title: "TOPIC", cell: func(e Election) string { return e.Topic }},
		{title: "PARTITION", right: true, cell: func(e Election) string { return number(e.Partition) }},
		{title: "RESULT", cell: func(e Election) string { return e.Result }},
	},
	name:  func(e Election) string { return fmt.Sprintf("%s-%d", e.Topic, e.Partition) },
	empty: "no partition needed an election",
}

func (a *app) partitionElect() *cobra.Command {
	var unclean, all bool
	return a.leaf(leaf{
		use: "elect [TOPIC[:PARTITION]…]", short: "Elect preferred leaders, or with --unclean any that is left.",
		example: "ottla partition elect --all\nottla partition elect hello:0 hello:1\nottla partition elect hello:2 --unclean",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []Election{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&unclean, "unclean", false, "where no replica in sync is left, elect the one whose log goes furthest; records may be lost")
			f.BoolVar(&all, "all", false, "every partition")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			if all == (len(args) > 0) {
				return usagef("partition elect: name partitions, or say --all")
			}
			set, err := parsePartitions(args)
			if err != nil {
				return err
			}
			if unclean || a.dryRun {
				agreed, err := a.confirm("elect leaders that may lack records")
				if err != nil || !agreed {
					return err
				}
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			adm := a.adminOf(client)
			if err := admin.WholeTopics(ctx, adm, set); err != nil {
				return err
			}
			if unclean {
				return a.electUnclean(ctx, client, set)
			}
			return a.elect(ctx, adm, set, kadm.ElectPreferredReplica)
		},
	})
}

// parsePartitions reads arguments of the form TOPIC or TOPIC:PARTITION,…. A topic without
// partitions stands for all of its partitions. No arguments give nil, which stands for all topics.
func parsePartitions(args []string) (kadm.TopicsSet, error) {
	if len(args) == 0 {
		return nil, nil
	}
	set := kadm.TopicsSet{}
	for _, arg := range args {
		topic, text, ok := strings.Cut(arg, ":")
		if !ok {
			set.Add(topic)
			continue
		}
		for _, digits := range strings.Split(text, ",") {
			n, err := strconv.ParseInt(digits, 10, 32)
			if err != nil || n < 0 {
				return nil, usagef("%s: write TOPIC or TOPIC:PARTITION", arg)
			}
			set.Add(topic, int32(n))
		}
	}
	return set, nil
}

func (a *app) elect(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet, how kadm.ElectLeadersHow) error {
	results, err := adm.ElectLeaders(ctx, how, set)
	if err != nil {
		return admin.Failed("elect leaders", err, "", "")
	}
	var rows []Election
	var errs []error
	for _, partitions := range results {
		for _, r := range partitions {
			e := Election{r.Topic, r.Partition, "elected"}
			switch {
			case errors.Is(r.Err, kerr.ElectionNotNeeded):
				e.Result = "not needed"
			case r.Err != nil:
				e.Result = admin.ErrorName(r.Err)
				errs = append(errs, admin.Failed(fmt.Sprintf("elect a leader of %s-%d", r.Topic, r.Partition), r.Err, r.ErrMessage, ""))
			}
			rows = append(rows, e)
		}
	}
	slices.SortFunc(rows, func(a, b Election) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return errors.Join(append(errs, electionListing.show(a, rows))...)
}
