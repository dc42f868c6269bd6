package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

// createdLine says in a line what became of a topic.
func createdLine(t admin.TopicCreated) string {
	switch {
	case len(t.Differences) > 0:
		var parts []string
		for _, d := range t.Differences {
			parts = append(parts, fmt.Sprintf("%s %s, not %s", d.What, cmp.Or(d.Actual, "unset"), cmp.Or(d.Wanted, "empty")))
		}
		return fmt.Sprintf("exists %s, but differs: %s", t.Name, strings.Join(parts, "; "))
	case t.Existed:
		return "exists " + t.Name
	case t.DryRun:
		return fmt.Sprintf("would create %s: %s, %s", t.Name, humanize.Plural(t.Partitions, "partition"), humanize.Plural(t.Replicas, "replica"))
	}
	line := fmt.Sprintf("created %s: %s, %s", t.Name, humanize.Plural(t.Partitions, "partition"), humanize.Plural(t.Replicas, "replica"))
	policy := t.Configs["cleanup.policy"]
	if strings.Contains(policy, "compact") {
		line += ", compacted"
	}
	if ms, err := strconv.ParseInt(t.Configs["retention.ms"], 10, 64); err == nil && policy != "compact" {
		line += ", retention " + retention(ms)
	}
	return line
}

func retention(ms int64) string {
	if ms < 0 {
		return "unlimited"
	}
	return humanize.ExactMillis(ms)
}

func (a *app) topicCreate() *cobra.Command {
	var partitions int32
	var replicas int16
	var settings, names []string
	var assignment string
	var ifNot bool
	return a.leaf(leaf{
		use: "create NAME…", short: "Create topics.",
		example: "ottla topic create hello -p 3\nottla topic create cdc -p 12 --replication-factor 5 -c min.insync.replicas=3 -c retention.ms=30d\n" +
			"ottla topic create a b c --if-not-exists",
		args: cobra.ArbitraryArgs, result: []admin.TopicCreated{},
		flags: func(f *pflag.FlagSet) {
			f.Int32VarP(&partitions, "partitions", "p", -1, "number of partitions (default: num.partitions of the broker)")
			f.Int16Var(&replicas, "replication-factor", -1, "replication factor (default: default.replication.factor; if that is not set, 3 or the number of brokers)")
			f.StringVar(&assignment, "replica-assignment", "", "manual replica assignment: `1:2,2:3` puts partition 0 on brokers 1 and 2, and partition 1 on 2 and 3")
			f.StringArrayVarP(&settings, "config", "c", nil, "topic setting `key=value`; may be repeated")
			f.StringSliceVar(&names, "topic", nil, "topics, as an alternative to the arguments")
			f.BoolVar(&ifNot, "if-not-exists", false, "an existing topic is not an error; report how it differs from the other flags")
			f.BoolVar(&a.dryRun, "dry-run", false, "validate on the broker, and create nothing")
		},
		run: func(ctx context.Context, args []string) error {
			args = append(args, names...)
			if len(args) == 0 {
				return usagef("topic create: specify a topic, as in: ottla topic create hello")
			}
			req, err := createRequest(args, partitions, replicas, assignment, settings)
			if err != nil {
				return err
			}
			req.ValidateOnly = a.dryRun
			return a.createTopics(ctx, req, ifNot)
		},
	})
}

// createRequest returns a request for topics that differ only in their names.
func createRequest(names []string, partitions int32, replicas int16, assignment string, settings []string) (*kmsg.CreateTopicsRequest, error) {
	configs, err := parseSettings(kmsg.ConfigResourceTypeTopic, "--config ", settings)
	if err != nil {
		return nil, err
	}
	assigned, err := parseAssignment(assignment)
	if err != nil {
		return nil, err
	}
	if len(assigned) > 0 && (partitions >= 0 || replicas >= 0) {
		return nil, usagef("topic create: --replica-assignment cannot be combined with --partitions or --replication-factor")
	}
	req := admin.CreateRequest(names, partitions, replicas, configs)
	for i := range req.Topics {
		req.Topics[i].ReplicaAssignment = assigned
	}
	return req, nil
}

func parseAssignment(text string) ([]kmsg.CreateTopicsRequestTopicReplicaAssignment, error) {
	if text == "" {
		return nil, nil
	}
	var out []kmsg.CreateTopicsRequestTopicReplicaAssignment
	for i, part := range strings.Split(text, ",") {
		r := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		r.Partition = int32(i)
		for _, id := range strings.Split(part, ":") {
			n, err := strconv.ParseInt(id, 10, 32)
			if err != nil {
				return nil, usagef("--replica-assignment %s: %q is not a node id", text, id)
			}
			r.Replicas = append(r.Replicas, int32(n))
		}
		out = append(out, r)
	}
	return out, nil
}

func (a *app) createTopics(ctx context.Context, req *kmsg.CreateTopicsRequest, ifNot bool) error {
	client, err := a.dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	created, err := a.ask(client).CreateTopics(ctx, req, ifNot)
	if created == nil {
		return err
	}
	for _, t := range created {
		if t.NotCompared != "" {
			a.note("topic %s may differ from the request: %s", t.Name, t.NotCompared)
		}
	}
	return errors.Join(err, lines(a, created, func(c admin.TopicCreated) (string, string) { return c.Name, createdLine(c) }))
}
