package config

import (
	"fmt"
	"strings"
)

// The keys whose defaults depend on the cluster: on its brokers, and on its ottla.version. Their
// rows in the table have Kafka's defaults, and package metadata has the rules.
const (
	DefaultFactorKey = "default.replication.factor"
	MinISRKey        = "min.insync.replicas"
)

// internalReplicationKeys say how the internal topics are replicated.
var internalReplicationKeys = []string{
	"offsets.topic.replication.factor",
	"transaction.state.log.replication.factor", "transaction.state.log.min.isr",
	"share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr",
	"rlmm.config.remote.log.metadata.topic.replication.factor", "rlmm.config.remote.log.metadata.topic.min.isr",
}

// ReplicationKeys returns the broker keys that say how many replicas topics get, and how many of
// those must be in sync.
func ReplicationKeys() []string {
	return append([]string{DefaultFactorKey, MinISRKey}, internalReplicationKeys...)
}

// IntOr returns a key of type INT or SHORT if it is set, and else a default of the caller's.
func (v *values) IntOr(name string, unset int) int {
	if v.IsSet(name) {
		return v.Int(name)
	}
	return unset
}

// ConfiguredControllers returns how many controllers the configuration names.
func (c *Config) ConfiguredControllers() int { return max(len(c.net.voters), len(c.net.servers)) }

// FactorWarnings returns a warning for each replication factor that is set to more than a number of
// brokers, if this node is a broker and the only controller. Its file was then probably written for
// a larger cluster.
func (c *Config) FactorWarnings(brokers int) (out []Warning) {
	if !c.IsBroker() || !c.LoneVoter() {
		return nil
	}
	for _, key := range ReplicationKeys() {
		if strings.HasSuffix(key, ".replication.factor") && c.IsSet(key) && c.Int(key) > brokers {
			message := fmt.Sprintf("is %d, so clients wait for its topics until %[1]d brokers have joined: on a single node, remove it", c.Int(key))
			out = append(out, Warning{key, message, c.settings[key].origin})
		}
	}
	return out
}
