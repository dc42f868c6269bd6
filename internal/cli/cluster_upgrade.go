package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/protocol"
)

func featureChangeLine(c admin.FeatureChange) (name, line string) {
	level := func(n int16) string {
		if c.Name == protocol.FeatureMetadataVersion {
			if s := protocol.MetadataVersion(n).String(); s != "" {
				return s
			}
		}
		return number(n)
	}
	return c.Name, fmt.Sprintf("%s from %s to %s", c.Name, level(c.From), level(c.To))
}

func (a *app) clusterUpgrade() *cobra.Command {
	var metadata string
	return a.leaf(leaf{
		use: "upgrade", short: "Finalize an upgrade: raise metadata.version and other features to what all brokers support. The old release cannot start afterwards.",
		example: "ottla cluster upgrade --dry-run\nottla cluster upgrade\nottla cluster upgrade --metadata 4.3",
		args:    cobra.NoArgs, result: []admin.FeatureChange{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&metadata, "metadata", "", "only raise metadata.version, and to this `release`")
			a.changes(f)
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			var level protocol.MetadataVersion
			if metadata != "" {
				var ok bool
				if level, ok = protocol.ParseMetadataVersion(metadata); !ok {
					return usagef("--metadata %s: unknown release; write one such as 4.4", metadata)
				}
			}
			changes, err := admin.PlanUpgrade(ctx, a.ask(client), level)
			if err != nil {
				return err
			}
			if len(changes) == 0 {
				a.note("all features are at the highest level that the brokers support")
				return lines(a, changes, featureChangeLine)
			}
			for _, c := range changes {
				_, line := featureChangeLine(c)
				a.note("%s", line)
				for _, effect := range c.Effects {
					a.note("  %s", effect)
				}
			}
			agreed, err := a.confirm("raise these feature levels permanently")
			if err != nil || !agreed {
				return err
			}
			if changes, err = admin.Upgrade(ctx, a.ask(client), changes); err != nil {
				return err
			}
			return lines(a, changes, featureChangeLine)
		}),
	})
}
