package cli

import (
	"context"
	"errors"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

func (a *app) topics() *cobra.Command {
	return plural(group("topic", "Topics: list, create, describe, add-partitions, set-replication-factor, copy, compact, trim, delete.",
		a.topicList(), a.topicCreate(), a.topicDescribe(), a.topicAlter(), a.topicAddPartitions(), a.topicSetReplicationFactor(), a.topicCopy(), a.topicCompact(), a.topicTrim(), a.topicDelete()))
}

var topicListing = listing[admin.Topic]{
	columns: []column[admin.Topic]{
		{title: "NAME", cell: func(t admin.Topic) string { return t.Name }},
		{title: "PARTITIONS", right: true, cell: func(t admin.Topic) string { return number(t.Partitions) }},
		{title: "REPLICAS", right: true, cell: func(t admin.Topic) string { return number(t.Replicas) }},
		{title: "UNDER-REPLICATED", right: true, cell: func(t admin.Topic) string { return number(t.UnderReplicated) }},
		{title: "OFFLINE", right: true, cell: func(t admin.Topic) string { return number(t.Offline) }},
		{title: "ON DISK", right: true, wide: true, cell: func(t admin.Topic) string { return sizeOrDash(t.Bytes) }},
		{title: "REMOTE", right: true, wide: true, cell: func(t admin.Topic) string { return humanize.Bytes(t.RemoteBytes) }},
		{title: "INTERNAL", wide: true, cell: func(t admin.Topic) string { return strconv.FormatBool(t.Internal) }},
		{title: "ID", wide: true, cell: func(t admin.Topic) string { return t.ID }},
		{title: "LAST WRITE", right: true, wide: true, cell: func(t admin.Topic) string { return lastUse(t.LastWrite, t.WatchedSince) }},
		{title: "LAST READ", right: true, wide: true, cell: func(t admin.Topic) string { return lastUse(t.LastRead, t.WatchedSince) }},
	},
	name:  func(t admin.Topic) string { return t.Name },
	empty: "no topics (next: ottla topic create hello)",
}

func (a *app) topicList() *cobra.Command {
	var regex, internal bool
	var unused string
	return a.leaf(leaf{
		use: "list [NAME…]", short: "List topics, optionally only those that match a name or are unused.",
		example: "ottla topic list\nottla topic list 'log-*' -o wide\nottla topic list --unused 30d\nottla topic list -r '^cdc\\.' -o json",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.Topic{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&regex, "regex", "r", false, "treat names as regular expressions instead of globs")
			f.BoolVar(&internal, "internal", false, "include internal topics")
			f.StringVar(&unused, "unused", "", "list only topics without a write or a read for this `duration`, such as 30d")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			quiet, err := parseUnused(unused)
			if err != nil {
				return err
			}
			adm := kadm.NewClient(client)
			details, err := a.matchTopics(ctx, adm, args, regex, internal)
			if err != nil {
				return err
			}
			c := a.ask(client)
			rows, err := c.Topics(ctx, details)
			if err != nil {
				return err
			}
			a.noteAge(c)
			if len(args) > 0 && len(rows) == 0 {
				a.note("no topic matches")
				return lines(a, []admin.Topic(nil), nil)
			}
			if quiet > 0 {
				return a.showUnused(c, rows, quiet)
			}
			return topicListing.show(a, rows)
		}),
	})
}

// matchTopics returns the topics that match one of the patterns, sorted by name. Without patterns
// it returns all. A name without wildcards that does not exist is an error, beside which the others
// are returned.
func (a *app) matchTopics(ctx context.Context, adm *kadm.Client, patterns []string, regex, internal bool) ([]kadm.TopicDetail, error) {
	all, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, admin.Failed("list topics", err, "", "")
	}
	names, err := matchNames(all.Names(), patterns, regex)
	if err != nil {
		return nil, err
	}
	var out []kadm.TopicDetail
	var missing []error
	for _, name := range names {
		t, ok := all[name]
		switch {
		case !ok:
			missing = append(missing, admin.Failed("topic "+name, kerr.UnknownTopicOrPartition, "", suggestion(name, all.Names(), "see: ottla topic list")))
		case !admin.IsInternal(t) || internal || slices.Contains(patterns, name):
			out = append(out, t)
		}
	}
	return out, errors.Join(missing...)
}

// oneTopic returns the topic of a name, which must not be a pattern.
func (a *app) oneTopic(ctx context.Context, adm *kadm.Client, name string) (kadm.TopicDetail, error) {
	if isGlob(name) {
		return kadm.TopicDetail{}, usagef("%s: specify one topic, not a pattern", name)
	}
	topics, err := a.matchTopics(ctx, adm, []string{name}, false, true)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	return topics[0], nil
}

// matchNames returns the names that match one of the patterns, sorted. A pattern without wildcards
// is returned as it is, even if it is not among the names.
func matchNames(names, patterns []string, regex bool) ([]string, error) {
	if len(patterns) == 0 {
		return slices.Sorted(slices.Values(names)), nil
	}
	set := map[string]bool{}
	for _, pattern := range patterns {
		matches := func(name string) bool { ok, err := path.Match(pattern, name); return ok && err == nil }
		switch {
		case regex:
			re, err := regexp.Compile(pattern)
			if err != nil {
				return nil, usagef("%s", err)
			}
			matches = re.MatchString
		case !isGlob(pattern):
			set[pattern] = true
			continue
		}
		for _, name := range names {
			if matches(name) {
				set[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(set)), nil
}

// exactNames returns the patterns that are plain names. What they name must exist, while a match of
// another pattern may be deleted or expire before it is described.
func exactNames(patterns []string, regex bool) []string {
	if regex {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(patterns), isGlob)
}

func isGlob(pattern string) bool { return strings.ContainsAny(pattern, "*?[") }
