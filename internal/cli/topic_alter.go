package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

func (a *app) topicAlter() *cobra.Command {
	var settings, drop []string
	return a.leaf(leaf{
		use: "alter NAME…", short: "Alter the configuration of topics, like `ottla config set topic` and `ottla config unset topic`.",
		example: "ottla topic alter hello -c retention.ms=30d --delete-config segment.ms",
		args:    cobra.MinimumNArgs(1), complete: a.completeTopics, result: []admin.Change{},
		flags: func(f *pflag.FlagSet) {
			f.StringArrayVarP(&settings, "config", "c", nil, "setting `key=value`; may be repeated")
			f.StringSliceVar(&drop, "delete-config", nil, "`key`s to reset to their defaults")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			values, err := parseSettings(kmsg.ConfigResourceTypeTopic, "--config ", settings)
			if err != nil {
				return err
			}
			if len(values)+len(drop) == 0 {
				return usagef("topic alter: nothing to change; add -c key=value or --delete-config key")
			}
			return a.alterEach(ctx, kmsg.ConfigResourceTypeTopic, values, drop, func(client *kgo.Client) ([]string, error) {
				topics, err := a.matchTopics(ctx, a.adminOf(client), args, false, false)
				return topicNames(topics), err
			})
		},
	})
}
