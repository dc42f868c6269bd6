package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

func (a *app) cluster() *cobra.Command {
	return group("cluster", "The whole cluster: status, health, features, restart, upgrade; start and stop one on this machine.",
		a.clusterStatus(), a.clusterHealth(), a.clusterQuorum(), a.clusterFeatures(), a.clusterUpgrade(), a.clusterRestart(), a.clusterStart(), a.clusterStop())
}

func (a *app) clusterStatus() *cobra.Command {
	return a.leaf(leaf{
		use: "status", short: "Show the cluster in numbers.",
		example: "ottla cluster status\nottla cluster status -o json", result: admin.ClusterStatus{},
		run: func(ctx context.Context, _ []string) error {
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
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
					{"topics", fmt.Sprintf("%s, %s", count(s.Topics), plenty(s.Partitions, "partition"))},
					{"offline", count(s.Offline)},
					{"under-replicated", count(s.UnderReplicated)},
					{"not at preferred leader", count(s.NotPreferred)},
				}, []bool{false, false})
			})
		},
	})
}

// A Feature is a feature of the cluster with its levels.
type Feature struct {
	Name      string `json:"name"`
	Finalized int16  `json:"finalized" doc:"the level in effect; 0 is off"`
	Min       int16  `json:"min" doc:"lowest level that the asked broker supports"`
	Max       int16  `json:"max" doc:"highest level that the asked broker supports"`
	Epoch     int64  `json:"epoch" doc:"of the finalized levels"`
}

var featureListing = listing[Feature]{
	columns: []column[Feature]{
		{title: "FEATURE", cell: func(f Feature) string { return f.Name }},
		{title: "LEVEL", right: true, cell: func(f Feature) string { return number(f.Finalized) }},
		{title: "SUPPORTED", cell: func(f Feature) string { return fmt.Sprintf("%d–%d", f.Min, f.Max) }},
		{title: "EPOCH", right: true, wide: true, cell: func(f Feature) string { return number(f.Epoch) }},
	},
	name: func(f Feature) string { return f.Name },
}

func (a *app) clusterFeatures() *cobra.Command {
	return a.leaf(leaf{
		use: "features", short: "Show the features of the cluster and their levels, such as metadata.version.",
		example: "ottla cluster features\nottla cluster features -o json", result: []Feature{},
		run: func(ctx context.Context, _ []string) error {
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			rows, err := askFeatures(ctx, client, client)
			if err != nil {
				return admin.Failed("ask for features", err, "", "")
			}
			return featureListing.show(a, rows)
		},
	})
}

// askFeatures asks a broker for the features that it supports, and for their levels in the cluster.
func askFeatures(ctx context.Context, client *kgo.Client, broker kmsg.Requestor) (rows []Feature, err error) {
	resp, err := admin.APIVersions(ctx, client, broker)
	if err != nil {
		return nil, err
	}
	for _, s := range resp.SupportedFeatures {
		f := Feature{Name: s.Name, Min: s.MinVersion, Max: s.MaxVersion, Epoch: resp.FinalizedFeaturesEpoch}
		for _, level := range resp.FinalizedFeatures {
			if level.Name == s.Name {
				f.Finalized = level.MaxVersionLevel
			}
		}
		rows = append(rows, f)
	}
	slices.SortFunc(rows, func(a, b Feature) int { return strings.Compare(a.Name, b.Name) })
	return rows, nil
}
