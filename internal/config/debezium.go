package config

import (
	"fmt"
	"slices"
	"strings"
)

// debeziumEnv has the variables without a prefix from which Debezium's Kafka image derives
// settings. Source: the image's docker-entrypoint.sh.
var debeziumEnv = []struct {
	name   string
	keys   []string // any of them replaces the variable
	remedy string
}{
	{"NODE_ID", []string{"node.id", "broker.id"}, "rename it to KAFKA_NODE_ID"},
	{"BROKER_ID", []string{"node.id", "broker.id"}, "rename it to KAFKA_NODE_ID"},
	{"NODE_ROLE", []string{"process.roles"}, "set KAFKA_PROCESS_ROLES to broker, controller or broker,controller"},
	{"HOST_NAME", []string{"listeners"}, "set KAFKA_LISTENERS"},
	{"ADVERTISED_HOST_NAME", []string{"advertised.listeners"}, "set KAFKA_ADVERTISED_LISTENERS"},
	{"ADVERTISED_PORT", []string{"advertised.listeners"}, "set KAFKA_ADVERTISED_LISTENERS"},
	{"CREATE_TOPICS", []string{InitialTopicsKey}, "rename it to KAFKA_CREATE_TOPICS"},
}

// warnOfDebezium names the variables of Debezium's image that an environment for Kafka relies on.
// They set no key: other programs use such names too, and must not change the id of a node.
func (in *input) warnOfDebezium(env []string) {
	vars := variables(env)
	forKafka := func(s envSetting) bool { return strings.HasPrefix(s.name, "KAFKA_") }
	if vars["CLUSTER_ID"] == "" && !slices.ContainsFunc(readEnv(env), forKafka) {
		return
	}
	isSet := func(key string) bool { return in.raw[key].text != "" }
	for _, v := range debeziumEnv {
		if vars[v.name] != "" && !slices.ContainsFunc(v.keys, isSet) {
			in.warn(v.name, fmt.Sprintf("is ignored: it is a variable of Debezium's image; %s", v.remedy), "the environment")
		}
	}
}
