package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

func (a *app) cluster() *cobra.Command {
	return group("cluster", "Cluster: status, health, check, usage, features, restart, upgrade; start and stop a local cluster.",
		a.clusterStatus(), a.clusterHealth(), a.clusterCheck(), a.clusterUsage(), a.clusterFeatures(), a.clusterUpgrade(), a.clusterRestart(), a.clusterStart(), a.clusterStop())
}

func (a *app) clusterStatus() *cobra.Command {
	return a.leaf(leaf{
		use: "status", short: "Show a summary of the cluster: brokers, topics, offline and under-replicated partitions.",
		example: "ottla cluster status\nottla cluster status -o json", result: admin.ClusterStatus{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			c := a.ask(client)
			s, err := c.Status(ctx)
			if err != nil {
				return err
			}
			a.noteAge(c)
			controller := "no active controller"
			if s.Controller >= 0 {
				controller = "controller " + number(s.Controller)
			}
			return a.showOne(s, s.ClusterID, func(w io.Writer) {
				writeTable(w, [][]string{
					{"cluster", s.ClusterID},
					{"brokers", fmt.Sprintf("%d, %s", s.Brokers, controller)},
					{"topics", fmt.Sprintf("%s, %s", humanize.Count(s.Topics), humanize.Plural(s.Partitions, "partition"))},
					{"offline", humanize.Count(s.Offline)},
					{"under-replicated", humanize.Count(s.UnderReplicated)},
					{"not at preferred leader", humanize.Count(s.NotPreferred)},
				}, []bool{false, false})
			})
		}),
	})
}

var featureListing = listing[admin.Feature]{
	columns: []column[admin.Feature]{
		{title: "FEATURE", cell: func(f admin.Feature) string { return f.Name }},
		{title: "LEVEL", right: true, cell: func(f admin.Feature) string { return number(f.Finalized) }},
		{title: "SUPPORTED", cell: func(f admin.Feature) string { return fmt.Sprintf("%d–%d", f.Min, f.Max) }},
		{title: "EPOCH", right: true, wide: true, cell: func(f admin.Feature) string { return number(f.Epoch) }},
	},
	name: func(f admin.Feature) string { return f.Name },
}

func (a *app) clusterFeatures() *cobra.Command {
	return a.leaf(leaf{
		use: "features", short: "Show the cluster's feature levels, such as metadata.version.",
		example: "ottla cluster features\nottla cluster features -o json", result: []admin.Feature{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			rows, err := admin.Features(ctx, a.ask(client))
			if err != nil {
				return err
			}
			return featureListing.show(a, rows)
		}),
	})
}
