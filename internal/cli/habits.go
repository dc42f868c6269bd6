package cli

import (
	"cmp"
	"errors"
	"math/big"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/config"
)

// People who know Kafka's tools, or those of others, type their names and flags. They get an error
// that names the command or flag which does the same here.

// kafkaTools are Kafka's tools, without "kafka-" and ".sh", with the command that does the same.
var kafkaTools = map[string]string{
	"acls":    "acl",
	"cluster": "broker", "configs": "config", "console-consumer": "consume", "console-producer": "produce", "consumer-groups": "group",
	"consumer-perf-test": "bench consume", "delete-records": "topic trim", "dump-log": "log dump", "features": "cluster features",
	"get-offsets": "topic describe", "leader-election": "partition elect", "log-dirs": "broker describe", "metadata-quorum": "quorum",
	"producer-perf-test": "bench produce", "reassign-partitions": "partition move", "server-start": "serve", "topics": "topic", "transactions": "txn",
	"mirror-maker": "mirror", "connect-mirror-maker": "mirror",
}

// needless says of tools and flags of Kafka's that have no counterpart here what becomes of their
// work.
var needless = map[string]string{
	"storage": formatted, "format": formatted, "random-uuid": formatted,
	"delegation-tokens": "use kafka-delegation-tokens.sh, which works with ottla",
	"from-beginning":    "records are consumed from the beginning unless --offset is given",
	"files":             "pass files and directories as arguments",
}

const formatted = "`ottla serve` formats new log directories, and generates the id of a new cluster"

// otherActions are flags of Kafka's tools that say what to do, and names that other tools have for
// it, where the command here has another name. The key may have the group of commands first.
var otherActions = map[string]string{
	"txn find-hanging": "hanging", "group reset-offsets": "seek", "config describe": "get", "config alter": "set",
	"broker unregister": "remove", "topic partitions": "add-partitions", "group lag": "describe",
	"acl add": "create", "acl remove": "delete",
	"config delete": "unset", "config reset": "unset", "config remove": "unset", "config rm": "unset",
	"broker rm": "remove", "quorum rm": "remove", "quorum describe": "status", "cluster describe": "status", "partition describe": "list",
	"rm": "delete", "ls": "list", "show": "describe",
}

// kafkaFlags are flags of Kafka's tools that have another name here.
var kafkaFlags = map[string]string{
	"broker-list": "bootstrap-server", "zookeeper": "bootstrap-server",
	"consumer-property": "property", "producer-property": "property", "consumer.config": "command-config", "producer.config": "command-config",
	"max-messages": "number", "num-records": "records", "record-size": "size",
	"under-replicated-partitions": "under-replicated", "under-min-isr-partitions": "under-min-isr", "at-min-isr-partitions": "at-min-isr",
	"unavailable-partitions": "offline", "execute": "yes", "cluster-metadata-decoder": "deep",
}

// settingFlags are flags that other servers have for what is a setting here.
var settingFlags = map[string]string{
	"port": "listeners=PLAINTEXT://:PORT", "data": "log.dirs=DIR", "data-dir": "log.dirs=DIR", "dir": "log.dirs=DIR", "config": "KEY=VALUE",
}

// habit returns what to use instead of a flag of Kafka's tools, as the end of an error message. It
// is empty if cmd has nothing of the kind.
func habit(cmd *cobra.Command, flag string) string {
	if why := needless[flag]; why != "" {
		return ": " + why
	}
	if ours := kafkaFlags[flag]; ours != "" && cmd.Flags().Lookup(ours) != nil {
		return "; did you mean --" + ours + "?"
	}
	if cmd.Name() == "serve" {
		setting := settingFlags[flag]
		if _, known := config.Lookup(flag); known {
			setting = flag + "=…"
		}
		if setting != "" {
			return "; did you mean --set " + setting + "?"
		}
	}
	group := cmd
	if !cmd.HasSubCommands() {
		group = cmd.Parent()
	}
	return didYouMean(commandsFor(group, flag))
}

// habitualCommand is what habit is for flags, for a command that cmd does not have: one of Kafka's
// tools, or an action that has another name or another place here.
func habitualCommand(cmd *cobra.Command, name string) string {
	tool := strings.TrimSuffix(strings.TrimPrefix(name, "kafka-"), ".sh")
	if ours := kafkaTools[tool]; ours != "" && !cmd.HasParent() {
		return didYouMean([]string{cmd.Name() + " " + ours})
	}
	if why := needless[tool]; why != "" && !cmd.HasParent() {
		return ": " + why
	}
	return didYouMean(commandsFor(cmd, name))
}

func didYouMean(commands []string) string {
	if len(commands) == 0 {
		return ""
	}
	return "; did you mean: " + strings.Join(commands, ", or ") + "?"
}

// commandsFor returns the commands that do what an action of another tool does, such as --create.
func commandsFor(group *cobra.Command, action string) (paths []string) {
	if group.Name() == "topic" && action == "alter" { // Kafka's adds partitions, that of others sets
		return []string{group.CommandPath() + " add-partitions", group.Root().Name() + " config set topic"}
	}
	action = cmp.Or(otherActions[group.Name()+" "+action], otherActions[action], action)
	for _, c := range group.Commands() {
		switch {
		case c.HasSubCommands():
			paths = append(paths, commandsFor(c, action)...)
		case c.Name() == action:
			paths = append(paths, c.CommandPath())
		}
	}
	return paths
}

// invalidValue says what a flag wants instead of the value that it got.
func invalidValue(e *pflag.InvalidValueError) error {
	flag, value := e.GetFlag(), e.GetValue()
	why := errors.Unwrap(e).Error()
	_, isWhole := new(big.Int).SetString(value, 0)
	switch kind := flag.Value.Type(); {
	case isWhole && strings.HasPrefix(kind, "int"):
		why = "the number is out of range"
	case kind == "duration":
		why = "write a duration, such as 10s"
	case kind == "bool":
		why = "write true or false"
	case kind == "float64":
		why = "write a number"
	case strings.HasPrefix(kind, "int"):
		why = "write a whole number"
	}
	return usagef("--%s %s: %s", flag.Name, value, why)
}
