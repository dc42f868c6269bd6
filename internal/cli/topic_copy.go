package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/topiccopy"
	"ottla/internal/base/humanize"
	"ottla/internal/clientconfig"
)

// destinationFlags name the second cluster of a command, which it changes.
type destinationFlags struct {
	bootstrap, commandConfig, profile string
	properties                        []string
	set                               *pflag.FlagSet
}

func (a *app) topicCopy() *cobra.Command {
	var c topiccopy.Copier
	var to destinationFlags
	var settings []string
	return a.leaf(leaf{
		use: "copy FROM TO", short: "Copy a topic with its settings and committed records, within a cluster or to another; run it again to resume or catch up.",
		example: "ottla topic copy orders orders-test\nottla topic copy orders orders --to-bootstrap-server new-1:9092\nottla topic copy orders orders --profile prod --to-profile staging -c retention.ms=-1",
		args:    cobra.ExactArgs(2), complete: a.completeTopics, result: topiccopy.Result{},
		flags: func(f *pflag.FlagSet) {
			to.set = f
			f.StringVar(&to.bootstrap, "to-bootstrap-server", "", "brokers of the destination, `host:port,…` (default: the source's cluster)")
			f.StringVar(&to.commandConfig, "to-command-config", "", "client properties `file` for the destination; the source's properties are not used for another cluster")
			f.StringVar(&to.profile, "to-profile", "", "`name` of the destination's profile")
			f.StringArrayVar(&to.properties, "to-property", nil, "a client property for the destination, `key=value`; may be repeated")
			f.Int16Var(&c.Replicas, "replication-factor", -1, "replicas of each partition of a new topic (default: as the source, at most one for each broker, at least as any new topic)")
			f.StringArrayVarP(&settings, "config", "c", nil, "topic setting `key=value` that overrides the source's in a new topic; may be repeated")
			f.BoolVar(&c.TrustSchemaIDs, "trust-schema-ids", false, "copy records to another cluster although their schema ids may name other schemas there")
			f.BoolVar(&a.dryRun, "dry-run", false, "show what would be copied, and change nothing")
		},
		run: func(ctx context.Context, args []string) (err error) {
			c.From, c.To, c.Timeout, c.Patience = args[0], args[1], a.timeout, a.retryTimeout()
			if c.Settings, err = parseSettings(kmsg.ConfigResourceTypeTopic, "--config ", settings); err != nil {
				return err
			}
			destination, err := a.destinationConfig("topic copy", to)
			if err != nil {
				return err
			}
			c.DialProducer = func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
				return a.dialWith(ctx, destination, opts...)
			}
			if c.Source, err = a.dial(ctx, kgo.MetadataMinAge(retryPause)); err != nil {
				return err
			}
			defer c.Source.Close()
			if c.Destination, err = c.DialProducer(ctx, kgo.MetadataMinAge(retryPause)); err != nil {
				return fmt.Errorf("destination: %w", err)
			}
			defer c.Destination.Close()
			return a.copyTopic(ctx, &c)
		},
	})
}

// destinationConfig returns the client properties of the destination. Another cluster gets none of
// the source's, which may hold credentials.
func (a *app) destinationConfig(command string, to destinationFlags) (*clientconfig.Config, error) {
	sources := clientconfig.Sources{
		Env: a.Env, Explicit: true, Properties: to.properties, Bootstrap: ifGiven(to.set, "to-bootstrap-server", &to.bootstrap),
		File: ifGiven(to.set, "to-command-config", &to.commandConfig), Profile: ifGiven(to.set, "to-profile", &to.profile),
	}
	if sources.Bootstrap == nil && sources.File == nil && sources.Profile == nil && len(to.properties) == 0 {
		c, err := a.clientConfig()
		if err != nil {
			return nil, err
		}
		return c.Idempotent(), nil
	}
	c, err := clientconfig.Load(sources)
	if err != nil {
		return nil, usagef("destination: %w", err)
	}
	if !c.Has("bootstrap.servers") {
		return nil, usagef("%s: the destination has no address; add --to-bootstrap-server", command)
	}
	for _, warning := range c.Warnings() {
		a.note("destination: %s", warning)
	}
	return c.Idempotent(), nil
}

// copyNoteInterval is the time between two lines of progress.
const copyNoteInterval = 2 * time.Second

func (a *app) copyTopic(ctx context.Context, c *topiccopy.Copier) error {
	plan, err := c.Plan(ctx)
	if err != nil {
		return err
	}
	for _, note := range plan.Notes {
		a.note("%s", note)
	}
	c.Progress = atMostEvery(copyNoteInterval, func(p topiccopy.Progress) {
		a.note("%d%%: %s, %s", 100*p.Read/max(p.Offsets, 1), humanize.Plural(p.Records, "record"), humanize.Bytes(p.Bytes))
	})
	if plan.Result.DryRun = a.dryRun; !a.dryRun {
		err = plan.Run(ctx)
	}
	r := plan.Result
	if r.Missed > 0 {
		a.note("warning: %s deleted %s before they were copied", r.From, humanize.Plural(r.Missed, "offset"))
	}
	if errors.Is(err, context.Canceled) {
		a.note("interrupted after %s; the same command resumes the copy", humanize.Plural(r.Records, "record"))
	}
	if err != nil {
		return err
	}
	return a.showLine(r, r.To, copiedLine(r))
}

func copiedLine(r topiccopy.Result) string {
	into := r.To
	switch {
	case r.Created:
		into += ", a new topic with " + humanize.Plural(r.Partitions, "partition")
	case r.Resumed:
		into += ", continuing an earlier copy"
	}
	if r.DryRun {
		return fmt.Sprintf("would copy up to %s from %s to %s", humanize.Plural(r.Offsets, "record"), r.From, into)
	}
	return fmt.Sprintf("copied %s (%s) from %s to %s", humanize.Plural(r.Records, "record"), humanize.Bytes(r.Bytes), r.From, into)
}
