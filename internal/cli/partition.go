package cli

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

func (a *app) partitions() *cobra.Command {
	return plural(group("partition", "Partitions: list, elect leaders, move (reassign replicas).", a.partitionList(), a.partitionElect(), a.partitionMove()))
}

func (a *app) partitionList() *cobra.Command {
	var regex, internal, under, underMinISR, atMinISR, offline, troubled, notPreferred bool
	return a.leaf(leaf{
		use: "list [TOPIC…]", short: "List partitions, or only those that are under-replicated, offline or under min ISR.",
		example: "ottla partition list hello\nottla partition list --under-replicated\nottla partition list --offline -o json",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.Partition{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&regex, "regex", "r", false, "treat names as regular expressions instead of globs")
			f.BoolVar(&internal, "internal", false, "include internal topics; any filter such as --offline implies this")
			f.BoolVar(&under, "under-replicated", false, "only partitions with a replica that is out of sync, and is not being added")
			f.BoolVar(&underMinISR, "under-min-isr", false, "only partitions with fewer in-sync replicas than min.insync.replicas")
			f.BoolVar(&atMinISR, "at-min-isr", false, "only under-replicated partitions with exactly min.insync.replicas in-sync replicas")
			f.BoolVar(&offline, "offline", false, "only partitions without a leader, or whose leader cannot open them")
			f.BoolVar(&troubled, "troubled", false, "only partitions that match any of these filters, or have an offline replica")
			f.BoolVar(&notPreferred, "not-preferred", false, "only partitions whose leader is not the preferred replica")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			some := under || underMinISR || atMinISR || offline || troubled || notPreferred
			topics, err := a.matchTopics(ctx, kadm.NewClient(client), args, regex, internal || some)
			if err != nil {
				return err
			}
			c := a.ask(client)
			rows := slices.DeleteFunc(c.Partitions(ctx, topics), func(p admin.Partition) bool {
				state := p.State()
				return under && len(p.OutOfSync()) == 0 || offline && state != "offline" || troubled && !p.IsTroubled() ||
					underMinISR && state != "under-min-isr" || atMinISR && state != "at-min-isr" ||
					notPreferred && (p.Leader < 0 || len(p.Replicas) == 0 || p.Leader == p.Replicas[0])
			})
			a.noteAge(c)
			return partitionListing.show(a, rows)
		}),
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
