package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/config"
)

func (a *app) configs() *cobra.Command {
	return plural(group("config", "Configuration: get, set and unset configs of brokers, topics and groups; check a server.properties.",
		a.configGet(), a.configSet(), a.configUnset(), a.configCheck(), a.configShow()))
}

const resourceUsage = "topic NAME, broker ID, broker-loggers ID, cluster, group NAME or client-metrics NAME"

// parseResource reads the resource that the arguments begin with, and returns the others.
func parseResource(args []string) (admin.Resource, []string, error) {
	kinds := map[string]kmsg.ConfigResourceType{
		"topic": kmsg.ConfigResourceTypeTopic, "broker": kmsg.ConfigResourceTypeBroker,
		"broker-logger": kmsg.ConfigResourceTypeBrokerLogger,
		"group":         kmsg.ConfigResourceTypeGroupConfig, "client-metrics": kmsg.ConfigResourceTypeClientMetrics,
	}
	if len(args) > 0 && args[0] == "cluster" {
		return admin.Resource{Kind: kmsg.ConfigResourceTypeBroker}, args[1:], nil
	}
	if len(args) < 2 {
		return admin.Resource{}, nil, usagef("specify a resource: %s", resourceUsage)
	}
	kind, ok := kinds[strings.TrimSuffix(args[0], "s")]
	if !ok {
		kind, ok = kinds[args[0]]
	}
	switch {
	case slices.Contains([]string{"user", "client", "ip"}, strings.TrimSuffix(args[0], "s")):
		return admin.Resource{}, nil, usagef("%s has no settings; for quotas see: ottla quota --help", args[0])
	case !ok:
		return admin.Resource{}, nil, usagef("%s has no settings; specify %s", args[0], resourceUsage)
	}
	if kind == kmsg.ConfigResourceTypeBroker || kind == kmsg.ConfigResourceTypeBrokerLogger {
		if _, err := strconv.ParseInt(args[1], 10, 32); err != nil {
			return admin.Resource{}, nil, usagef("broker %s: write a node id, or cluster for all brokers", args[1])
		}
	}
	return admin.Resource{Kind: kind, Name: args[1]}, args[2:], nil
}

func shownSetting(s admin.Setting) string {
	switch {
	case s.Sensitive:
		return "****"
	case s.Value == nil:
		return "-"
	}
	return *s.Value
}

var settingListing = listing[admin.Setting]{
	columns: []column[admin.Setting]{
		{title: "KEY", cell: func(s admin.Setting) string { return s.Key }},
		{title: "VALUE", cell: shownSetting},
		{title: "SOURCE", cell: func(s admin.Setting) string { return s.Source }},
		{title: "READ-ONLY", wide: true, cell: func(s admin.Setting) string { return strconv.FormatBool(s.ReadOnly) }},
		{title: "SYNONYMS", wide: true, cell: func(s admin.Setting) string { return strings.Join(s.Synonyms, " ") }},
	},
	name:  func(s admin.Setting) string { return s.Key },
	empty: "all settings have their default values (--all shows them)",
}

func (a *app) configGet() *cobra.Command {
	var all bool
	return a.leaf(leaf{
		use: "get RESOURCE [KEY…]", short: "Describe the configuration of a topic, broker or group: " + resourceUsage + ".",
		example: "ottla config get topic hello\nottla config get broker 1 --all\nottla config get cluster\nottla config get topic hello retention.ms -o json",
		args:    cobra.MinimumNArgs(1), complete: a.completeResource, result: []admin.Setting{},
		flags: func(f *pflag.FlagSet) { f.BoolVar(&all, "all", false, "include default values") },
		run: func(ctx context.Context, args []string) error {
			r, keys, err := parseResource(args)
			if err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			settings, err := a.ask(client).Settings(ctx, r, keys)
			if err != nil {
				return err
			}
			for _, key := range keys {
				switch {
				case slices.ContainsFunc(settings, func(s admin.Setting) bool { return s.Key == key }):
				case r.Kind == kmsg.ConfigResourceTypeBroker && r.Name == "" && config.Find(r.Kind, key) != nil:
					// The cluster describes only what is set. Each broker has its own default.
					settings = append(settings, admin.Setting{Resource: r.String(), Key: key, Source: "default", Synonyms: []string{}})
				default:
					return usagef("%s", strings.TrimSuffix(fmt.Sprintf("%s has no key %s; %s", r, key, admin.NearKey(r.Kind, key)), "; "))
				}
			}
			if !all && len(keys) == 0 {
				settings = slices.DeleteFunc(settings, func(s admin.Setting) bool { return s.Source == "default" })
			}
			return settingListing.show(a, settings)
		},
	})
}

func changeLine(c admin.Change) string {
	verb := "set"
	if c.DryRun {
		verb = "would set"
	}
	from := "unset"
	if c.Old != nil {
		from = *c.Old
	}
	if c.New == nil {
		return fmt.Sprintf("%s %s: %s to its default (was %s)", strings.Replace(verb, "set", "reset", 1), c.Resource, c.Key, from)
	}
	return fmt.Sprintf("%s %s: %s=%s (was %s)", verb, c.Resource, c.Key, *c.New, from)
}

func (a *app) configSet() *cobra.Command {
	return a.leaf(leaf{
		use: "set RESOURCE KEY=VALUE…", short: "Alter the dynamic configuration, without a restart: " + resourceUsage + ".",
		example: "ottla config set topic hello retention.ms=30d\nottla config set topic 'cdc.*' min.insync.replicas=2 --dry-run\n" +
			"ottla config set cluster log.retention.ms=7d min.insync.replicas=2\nottla config set broker 1 num.replica.fetchers=2\n" +
			"ottla config set broker-loggers 1 quorum=DEBUG   # until the broker stops; config get lists the loggers",
		args: cobra.MinimumNArgs(2), complete: a.completeResource, result: []admin.Change{},
		flags: a.changes,
		run: func(ctx context.Context, args []string) error {
			r, pairs, err := parseResource(args)
			if err != nil {
				return err
			}
			if len(pairs) == 0 {
				return usagef("nothing to set; write key=value")
			}
			values, err := parseSettings(r.Kind, "", pairs)
			if err != nil {
				return err
			}
			return a.alter(ctx, r, values, nil)
		},
	})
}

// parseSettings reads key=value pairs. Times and sizes may have units. flag is what stands before a
// pair.
func parseSettings(kind kmsg.ConfigResourceType, flag string, pairs []string) (map[string]string, error) {
	out := map[string]string{}
	for _, pair := range pairs {
		name, text, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, usagef("%s%s: write key=value", flag, pair)
		}
		value, err := admin.FromHuman(kind, name, text)
		if err != nil {
			return nil, usagef("%s%s: %s", flag, name, err)
		}
		out[name] = value
	}
	return out, nil
}

func (a *app) configUnset() *cobra.Command {
	return a.leaf(leaf{
		use: "unset RESOURCE KEY…", short: "Reset dynamic configuration keys to their defaults: " + resourceUsage + ".",
		example: "ottla config unset topic hello retention.ms\nottla config unset cluster log.retention.ms",
		args:    cobra.MinimumNArgs(2), complete: a.completeResource, result: []admin.Change{},
		flags: a.changes,
		run: func(ctx context.Context, args []string) error {
			r, keys, err := parseResource(args)
			if err != nil {
				return err
			}
			if len(keys) == 0 {
				return usagef("nothing to unset; specify a key")
			}
			return a.alter(ctx, r, nil, keys)
		},
	})
}

// alter sets values and drops keys, and prints what changed. The name of a topic may be a glob.
func (a *app) alter(ctx context.Context, target admin.Resource, values map[string]string, drop []string) error {
	return a.alterEach(ctx, target.Kind, values, drop, func(client *kgo.Client) ([]string, error) {
		if target.Kind != kmsg.ConfigResourceTypeTopic || !isGlob(target.Name) {
			return []string{target.Name}, nil
		}
		topics, err := a.matchTopics(ctx, a.adminOf(client), []string{target.Name}, false, false)
		if err == nil && len(topics) == 0 {
			err = admin.Failed("topic "+target.Name, kerr.UnknownTopicOrPartition, "", "see: ottla topic list")
		}
		return topicNames(topics), err
	})
}

func topicNames(topics []kadm.TopicDetail) (names []string) {
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	return names
}

// alterEach sets values and drops keys of the resources that find names, and prints what changed.
func (a *app) alterEach(ctx context.Context, kind kmsg.ConfigResourceType, values map[string]string, drop []string, find func(*kgo.Client) ([]string, error)) error {
	return planned[[]admin.Change]{
		plan: func(p *admin.Planner, client *kgo.Client) (*admin.Plan[[]admin.Change], error) {
			names, err := find(client)
			if err != nil {
				return nil, err
			}
			var edits []admin.Edit
			for _, name := range names {
				edits = append(edits, admin.Edit{Resource: admin.Resource{Kind: kind, Name: name}, Set: values, Drop: drop})
			}
			return p.Settings(ctx, edits...)
		},
		show: func(changes []admin.Change) error {
			return lines(a, changes, func(c admin.Change) (string, string) { return c.Key, changeLine(c) })
		},
	}.run(ctx, a)
}
