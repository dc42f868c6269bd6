//go:build slow

package system

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
)

// unsetChance is the percentage of suitable plans whose nodes set nothing about replication.
const unsetChance = 90

// drawUnset leaves replication to the defaults, where these are what the plan's oracle assumes. A
// topic that gets fewer than three replicas then has a min.insync.replicas of its own.
func (d *draw) drawUnset() {
	isDefault := d.minISR == metadata.MinISROf(d.brokers)
	isShort := func(s step) bool { return s.text("replicas") != "" && len(s.ids("replicas")) < metadata.SafeReplicas }
	mirrorsBack := slices.ContainsFunc(d.steps, func(s step) bool {
		return s.verb == "mirror" && slices.Contains([]string{"", firstCluster}, s.text("at"))
	})
	if !isDefault || mirrorsBack || !d.chance(unsetChance) {
		return
	}
	d.cluster = append(d.cluster, "unset=true")
	for i, t := range d.topics {
		if d.minISR > 1 && slices.ContainsFunc(d.steps, func(s step) bool { return s.text("topic") == t.text("name") && isShort(s) }) {
			d.topics[i] = append(t, "shrinks=true")
		}
	}
}

// setReplication gives the nodes the keys that say how topics are replicated, or none of them.
func (c *cluster) setReplication() {
	if c.unset {
		delete(c.settings, config.MinISRKey)
		return
	}
	set := func(key string, value int) {
		if _, isSet := c.settings[key]; !isSet {
			c.settings[key] = fmt.Sprint(value)
		}
	}
	for _, prefix := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic", "rlmm.config.remote.log.metadata.topic"} {
		if set(prefix+".replication.factor", min(c.brokers, 3)); prefix != "offsets.topic" {
			set(prefix+".min.isr", c.minISR)
		}
	}
	if c.brokers >= metadata.SafeReplicas {
		set(config.MinISRKey, c.minISR)
	}
}

// needsOwnMinISR reports whether a topic would have a lower min.insync.replicas by default than the
// oracle assumes, now or after a reassignment.
func (c *cluster) needsOwnMinISR(topic args) bool {
	return c.unset && c.minISR > 1 && (len(topic.ids("replicas")) < metadata.SafeReplicas || topic.bool("shrinks"))
}

// createByDefault creates a topic without a replication factor, and fails the run unless it is as
// replicated as the fault model needs.
func createByDefault(r *run, _ step) {
	c := r.newClient()
	defer c.close()
	attempts := 0
	_ = c.retry("create a topic by default", func() error {
		attempts++
		topic := kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprintf("default-%d-%d", c.number, attempts), NumPartitions: 1, ReplicationFactor: -1}
		resp, err := callAny[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
		if err != nil {
			return err
		}
		created := resp.Topics[0]
		minISR, err := c.describeConfig(topic.Topic, config.MinISRKey)
		if err == nil && (int(created.ReplicationFactor) != min(r.brokers, metadata.SafeReplicas) || minISR != fmt.Sprint(r.minISR)) {
			r.fail("not-durable", "%s has %d replicas and min.insync.replicas=%s", topic.Topic, created.ReplicationFactor, minISR)
		}
		return errors.Join(err, kerr.ErrorForCode(created.ErrorCode))
	})
}
