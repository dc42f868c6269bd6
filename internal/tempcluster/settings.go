package tempcluster

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/config"
)

// clientListener is the name of the listener for clients.
const clientListener = "CLIENT"

// quick are the settings in which a node differs from one in production, unless they are set. Each
// saves a test time.
var quick = map[string]string{
	"ottla.acks.durable":                           "false",
	"offsets.topic.num.partitions":                 "1",
	"transaction.state.log.num.partitions":         "1",
	"share.coordinator.state.topic.num.partitions": "1",
	"group.initial.rebalance.delay.ms":             "0",
	"group.streams.initial.rebalance.delay.ms":     "0",
	"group.consumer.assignment.interval.ms":        "0",
	"group.share.assignment.interval.ms":           "0",
	"group.streams.assignment.interval.ms":         "0",
}

// configure returns the configuration of a node, or an error for a setting that is invalid, unknown
// or the cluster's own.
func (c *Cluster) configure(m *member, o Options) (*config.Config, error) {
	settings, protocol := maps.Clone(quick), "PLAINTEXT"
	if len(o.Users) > 0 {
		maps.Copy(settings, userSettings(o.Users))
		protocol = "SASL_PLAINTEXT"
	}
	maps.Copy(settings, o.Settings)
	for key, value := range c.placement(m) {
		if _, set := o.Settings[key]; set {
			return nil, fmt.Errorf("a temporary cluster chooses %s itself: leave that setting out", key)
		}
		settings[key] = value
	}
	// The nodes and this package authenticate at no listener.
	const protocols, superUsers = "listener.security.protocol.map", "super.users"
	settings[protocols] = cmp.Or(settings[protocols], clientListener+":"+protocol) + ",INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"
	if settings["authorizer.class.name"] != "" {
		settings[superUsers] = strings.TrimPrefix(settings[superUsers]+";User:ANONYMOUS", ";")
	}

	parsed, err := config.Parse(config.Sources{Properties: settings, Env: o.Env})
	if err != nil {
		return nil, err
	}
	for _, w := range parsed.Warnings() { // the log of a test that passes is not shown
		if _, known := config.Lookup(w.Key); !known {
			return nil, fmt.Errorf("the setting %s %s", w.Key, w.Message)
		}
		if m.id == 1 {
			o.Logger.Warn("configuration", "key", w.Key, "warning", w.Message)
		}
	}
	return parsed, nil
}

// placement returns the settings that say who a node is, and where.
func (c *Cluster) placement(m *member) map[string]string {
	id := strconv.Itoa(int(m.id))
	roles, advertised := "broker", clientListener+"://"+m.client.address+",INTERNAL://"+m.internal.address
	listeners := advertised
	if m.isController {
		roles, listeners = "broker,controller", listeners+",CONTROLLER://"+m.controller.address
	}
	var voters []string
	for _, v := range c.members {
		if v.isController {
			voters = append(voters, fmt.Sprintf("%d@%s", v.id, v.controller.address))
		}
	}
	data := filepath.Join(c.dir, "node-"+id)
	return map[string]string{
		"node.id": id, "process.roles": roles, "listeners": listeners, "advertised.listeners": advertised,
		"inter.broker.listener.name": "INTERNAL", "controller.listener.names": "CONTROLLER", "controller.quorum.voters": strings.Join(voters, ","),
		"log.dirs": data, "metadata.log.dir": data, "ottla.schema.registry.listener": m.registry.address, "ottla.console.listener": "",
	}
}

// userSettings returns the settings by which users authenticate with PLAIN and both kinds of SCRAM.
func userSettings(passwords map[string]string) map[string]string {
	plain, scram := "org.apache.kafka.common.security.plain.PlainLoginModule required", ""
	for _, name := range slices.Sorted(maps.Keys(passwords)) {
		password := config.Quote(passwords[name])
		plain += fmt.Sprintf(" %s=%s", config.Quote("user_"+name), password)
		scram += fmt.Sprintf("SCRAM-SHA-256=[name=%[1]s,password=%[2]s] SCRAM-SHA-512=[name=%[1]s,password=%[2]s] ", config.Quote(name), password)
	}
	return map[string]string{
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "ottla.scram.initial.users": scram,
		"listener.name.client.plain.sasl.jaas.config": plain + ";",
	}
}
