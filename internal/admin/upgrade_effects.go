package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// bringsDefaults reports whether a change gives the cluster the defaults of replication.
func (c FeatureChange) bringsDefaults() bool {
	level := int16(protocol.OttlaVersion4)
	return c.Name == protocol.FeatureOttla && c.From < level && c.To >= level
}

// replicationEffects returns sentences on what the defaults of replication change in a cluster;
// none for a single broker.
func replicationEffects(ctx context.Context, c *Cluster) ([]string, error) {
	m, err := c.admin.Metadata(ctx)
	if err != nil || len(m.Brokers) < 2 {
		return nil, Failed("list the topics", err, "", "")
	}
	inFiles, err := highestInFiles(ctx, c, m.Brokers.NodeIDs())
	if errors.Is(err, kerr.ClusterAuthorizationFailed) { // the upgrade itself needs only Alter
		return []string{"unless they are set, default.replication.factor rises to 3, and min.insync.replicas to 2 for three or more replicas; " +
			"details need the permission DescribeConfigs on the cluster"}, nil
	} else if err != nil {
		return nil, err
	}
	factor := "new topics get 3 replicas if there are as many brokers, unless their creator or a controller's file chooses a number"
	if n, set := inFiles[config.DefaultFactorKey]; set {
		factor = fmt.Sprintf("%s stays %d, as a broker's file sets it", config.DefaultFactorKey, n)
	}
	minISR, err := minISREffects(ctx, c, m.Topics.Sorted(), inFiles[config.MinISRKey])
	if err != nil {
		return nil, err
	}
	effects := append([]string{factor}, minISR...)
	few := topicNames(m.Topics.Sorted(), func(t kadm.TopicDetail) bool { return !IsInternal(t) && FewestReplicas(t) < metadata.SafeReplicas })
	if len(few) > 0 && len(m.Brokers) >= metadata.SafeReplicas {
		effects = append(effects, fmt.Sprintf("fewer than 3 replicas stay in %s; to raise them, run: ottla topic set-replication-factor --at-least 3", someTopics(few)))
	}
	return effects, nil
}

// minISREffects is the part of replicationEffects about min.insync.replicas. inFile is the highest
// value in the brokers' files, or 0.
func minISREffects(ctx context.Context, c *Cluster, topics []kadm.TopicDetail, inFile int) ([]string, error) {
	const keep = "to keep 1, first run: ottla config set cluster min.insync.replicas=1"
	chosen, err := c.Settings(ctx, Resource{Kind: kmsg.ConfigResourceTypeBroker}, []string{config.MinISRKey})
	switch {
	case err != nil:
		return nil, err
	case len(chosen) > 0:
		return []string{fmt.Sprintf("%s stays %s, as an administrator has set it", config.MinISRKey, deref(chosen[0].Value))}, nil
	case inFile > 0:
		return []string{fmt.Sprintf("%s will be %d, as a broker's file sets it; %s", config.MinISRKey, inFile, keep)}, nil
	}
	unset, err := withDefaultMinISR(ctx, c, topicNames(topics, func(t kadm.TopicDetail) bool { return FewestReplicas(t) >= metadata.SafeReplicas }))
	if err != nil {
		return nil, err
	}
	effects := []string{fmt.Sprintf("%s rises from 1 to 2 for topics with three or more replicas that do not set it, now %s; %s", config.MinISRKey, someTopics(unset), keep)}
	alone := topicNames(topics, func(t kadm.TopicDetail) bool {
		_, rises := slices.BinarySearch(unset, t.Topic)
		return rises && slices.ContainsFunc(t.Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return len(p.ISR) < metadata.SafeMinISR })
	})
	if len(alone) > 0 {
		effects = append(effects, "until a second replica is in sync, writes with acks=all are then refused in "+someTopics(alone))
	}
	return effects, nil
}

// highestInFiles returns the highest default.replication.factor and min.insync.replicas that the
// files of brokers set, by key.
func highestInFiles(ctx context.Context, c *Cluster, brokers []int32) (map[string]int, error) {
	highest := map[string]int{}
	for _, id := range brokers {
		settings, err := c.Settings(ctx, Resource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id))}, []string{config.DefaultFactorKey, config.MinISRKey})
		if err != nil {
			return nil, err
		}
		for _, s := range settings {
			if n, ok := s.inFile(); ok {
				highest[s.Key] = max(highest[s.Key], n)
			}
		}
	}
	return highest, nil
}

// inFile returns the number that the broker's file has for a setting, even if it is overridden.
func (s Setting) inFile() (n int, ok bool) {
	for _, place := range append([]string{s.Source + " " + s.Key + "=" + deref(s.Value)}, s.Synonyms...) {
		if text, found := strings.CutPrefix(place, "file "+s.Key+"="); found {
			n, err := strconv.Atoi(text)
			return n, err == nil
		}
	}
	return 0, false
}

// withDefaultMinISR returns the topics that have no min.insync.replicas of their own, sorted.
func withDefaultMinISR(ctx context.Context, c *Cluster, topics []string) (unset []string, err error) {
	isOwn := func(s kadm.Config) bool {
		return s.Key == config.MinISRKey && s.Source == kmsg.ConfigSourceDynamicTopicConfig
	}
	for some := range slices.Chunk(topics, TopicsPerRequest) {
		described, err := c.admin.DescribeTopicConfigs(ctx, some...)
		if err != nil {
			return nil, Failed("describe the topics", err, "", "")
		}
		for _, t := range described {
			if !slices.ContainsFunc(t.Configs, isOwn) {
				unset = append(unset, t.Name)
			}
		}
	}
	slices.Sort(unset)
	return unset, nil
}

func topicNames(topics []kadm.TopicDetail, wanted func(kadm.TopicDetail) bool) (names []string) {
	for _, t := range topics {
		if wanted(t) {
			names = append(names, t.Topic)
		}
	}
	return names
}

// someTopics counts topics, and names the first ones.
func someTopics(names []string) string {
	const named = 10
	count := humanize.Plural(len(names), "topic")
	switch {
	case len(names) == 0:
		return count
	case len(names) > named:
		names = append(slices.Clone(names[:named]), "…")
	}
	return count + " (" + strings.Join(names, ", ") + ")"
}
