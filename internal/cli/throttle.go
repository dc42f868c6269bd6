package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
)

// A throttle holds replicas up that move, and leaves those alone that are in sync. Each topic names
// its replicas, and each broker has the rates. Source: Kafka's ReassignPartitionsCommand.
const (
	leaderThrottled, followerThrottled = "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"
	leaderRate, followerRate           = "leader.replication.throttled.rate", "follower.replication.throttled.rate"
)

// parseThrottle reads the flag --throttle. It is 0 if that is not given.
func parseThrottle(rate string) (int64, error) {
	if rate == "" {
		return 0, nil
	}
	n, err := admin.ParseCount(rate)
	if err != nil {
		return 0, usagef("--throttle %s: write bytes per second, such as 50M", rate)
	}
	return n, nil
}

// throttle lets the brokers send and fetch so many bytes per second at most for these moves.
func throttle(ctx context.Context, adm *kadm.Client, moves []assignment, rate int64) error {
	replicas := map[string]map[string][]string{} // by topic and key
	for _, m := range moves {
		if replicas[m.topic] == nil {
			replicas[m.topic] = map[string][]string{}
		}
		for key, brokers := range map[string][]int32{leaderThrottled: m.from, followerThrottled: m.to} {
			for _, b := range brokers {
				replicas[m.topic][key] = append(replicas[m.topic][key], fmt.Sprintf("%d:%d", m.partition, b))
			}
		}
	}
	bytes := strconv.FormatInt(rate, 10)
	if err := alterBrokers(ctx, adm, kadm.AlterConfig{Name: leaderRate, Value: &bytes}, kadm.AlterConfig{Name: followerRate, Value: &bytes}); err != nil {
		return err
	}
	for topic, lists := range replicas {
		var changes []kadm.AlterConfig
		for key, list := range lists {
			value := strings.Join(list, ",")
			changes = append(changes, kadm.AlterConfig{Op: kadm.AppendConfig, Name: key, Value: &value})
		}
		if err := altered(adm.AlterTopicConfigs(ctx, changes, topic)); err != nil {
			return err
		}
	}
	return nil
}

// unthrottle ends the throttles of topics.
func unthrottle(ctx context.Context, adm *kadm.Client, topics []string) error {
	return errors.Join(
		altered(adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: leaderThrottled}, {Op: kadm.DeleteConfig, Name: followerThrottled}}, topics...)),
		alterBrokers(ctx, adm, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: leaderRate}, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: followerRate}))
}

// alterBrokers changes settings of each broker.
func alterBrokers(ctx context.Context, adm *kadm.Client, changes ...kadm.AlterConfig) error {
	brokers, err := adm.ListBrokers(ctx)
	if err != nil {
		return admin.Failed("list the brokers", err, "", "")
	}
	return altered(adm.AlterBrokerConfigs(ctx, changes, brokers.NodeIDs()...))
}

func altered(answers kadm.AlterConfigsResponses, err error) error {
	for _, r := range answers {
		if err == nil && r.Err != nil {
			err = admin.Failed("change settings of "+r.Name, r.Err, r.ErrMessage, "")
		}
	}
	return err
}
