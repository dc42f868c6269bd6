//go:build slow

package system

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/policy"
)

func drawPolicy(d *draw) string { return fmt.Sprint("partitions=", 1+d.IntN(3), " for=", d.span()) }

// enforcePolicy bounds the "partitions" of the topics with a new prefix, and keeps asking for one
// more. Once the rule is acknowledged, no controller may grant that.
func enforcePolicy(r *run, s step) {
	c := r.newClient()
	defer c.close()
	prefix, most := fmt.Sprint("team-", c.number, "."), s.int("partitions")
	key, allowed := policy.Key(prefix, policy.Partitions), fmt.Sprint("..", most)
	rule := r.history.newRegister("the policy for "+prefix, "", func(c *client) (string, error) {
		resp, err := callAny[*kmsg.DescribeConfigsResponse](c, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ConfigNames: []string{key}}}})
		if err != nil || len(resp.Resources[0].Configs) == 0 {
			return "", err
		}
		return *resp.Resources[0].Configs[0].Value, nil
	})
	settle := r.history.assign(rule, allowed)
	set := c.admin(alterConfigs(kmsg.ConfigResourceTypeBroker, "", map[string]string{key: allowed}))
	if settle(set); set.err != nil {
		return
	}
	create := func(partitions int, validateOnly bool) error {
		return c.admin(&kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, ValidateOnly: validateOnly, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: prefix + "t", NumPartitions: int32(partitions), ReplicationFactor: 1,
		}}}).err
	}
	r.during(s, time.Second, func() bool {
		if err := create(most+1, false); (err == nil || errors.Is(err, kerr.TopicAlreadyExists)) && !r.history.isBeyondBudget() {
			r.fail("policy", "a topic of %d partitions was created despite the rule %s=%s", most+1, key, allowed)
		}
		if err := create(most, true); errors.Is(err, kerr.PolicyViolation) {
			r.fail("policy", "the rule %s=%s refuses %d partitions: %v", key, allowed, most, err)
		}
		return true
	})
}
