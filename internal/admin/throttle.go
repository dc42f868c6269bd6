package admin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The settings of a replication throttle. It limits replicas that are not in sync. Each topic lists
// its throttled replicas, and each broker has the rates. Source: Kafka's ReassignPartitionsCommand.
const (
	leaderThrottled, followerThrottled = "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"
	leaderRate, followerRate           = "leader.replication.throttled.rate", "follower.replication.throttled.rate"
)

// setThrottle limits each broker to rate bytes per second for these moves, in each direction.
func setThrottle(ctx context.Context, c *Cluster, moves []Reassignment, rate int64) error {
	replicas := map[string]map[string][]string{} // by topic and key
	for _, m := range moves {
		if replicas[m.Topic] == nil {
			replicas[m.Topic] = map[string][]string{}
		}
		for key, brokers := range map[string][]int32{leaderThrottled: m.From, followerThrottled: m.To} {
			for _, b := range brokers {
				replicas[m.Topic][key] = append(replicas[m.Topic][key], fmt.Sprintf("%d:%d", m.Partition, b))
			}
		}
	}
	bytes := strconv.FormatInt(rate, 10)
	if err := alterBrokers(ctx, c, kadm.AlterConfig{Name: leaderRate, Value: &bytes}, kadm.AlterConfig{Name: followerRate, Value: &bytes}); err != nil {
		return err
	}
	for topic, lists := range replicas {
		var changes []kadm.AlterConfig
		for key, list := range lists {
			value := strings.Join(list, ",")
			changes = append(changes, kadm.AlterConfig{Op: kadm.AppendConfig, Name: key, Value: &value})
		}
		if err := altered(c.admin.AlterTopicConfigs(ctx, changes, topic)); err != nil {
			return err
		}
	}
	return nil
}

// RemoveThrottle clears the throttled replicas of topics, and the throttle rates of all running
// brokers. The rates are shared, so moves of other topics are no longer throttled either.
func RemoveThrottle(ctx context.Context, c *Cluster, topics []string) error {
	return errors.Join(
		altered(c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: leaderThrottled}, {Op: kadm.DeleteConfig, Name: followerThrottled}}, topics...)),
		alterBrokers(ctx, c, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: leaderRate}, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: followerRate}))
}

// alterBrokers changes settings of each broker.
func alterBrokers(ctx context.Context, c *Cluster, changes ...kadm.AlterConfig) error {
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return Failed("list the brokers", err, "", "")
	}
	return altered(c.admin.AlterBrokerConfigs(ctx, changes, brokers.NodeIDs()...))
}

// altered returns the first error of a request that alters settings.
func altered(responses kadm.AlterConfigsResponses, err error) error {
	for _, r := range responses {
		if err == nil && r.Err != nil {
			err = Failed("alter the configuration of "+r.Name, r.Err, r.ErrMessage, "")
		}
	}
	return err
}
