package config

import (
	"regexp"
	"slices"
	"strings"
)

// clientEnv has the variables with prefix OTTLA_ that the command line reads, the one that
// `ottla cluster restart` gives to its command, and that of the image. They set no key.
var clientEnv = []string{"OTTLA_BOOTSTRAP_SERVER", "OTTLA_COMMAND_CONFIG", "OTTLA_PROFILE", "OTTLA_HOST", imageVariable}

// imageEnv has the variables with prefix KAFKA_ that are for the scripts in Apache's image and not
// for the broker. Source: the image's README, docker/examples.
var imageEnv = []string{
	"KAFKA_DEBUG", "KAFKA_GC_LOG_OPTS", "KAFKA_HEAP_OPTS", "KAFKA_HOME", "KAFKA_JMX_HOSTNAME", "KAFKA_JMX_OPTS",
	"KAFKA_JMX_PORT", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_LOG4J_CMD_OPTS", "KAFKA_LOG4J_LOGGERS",
	"KAFKA_LOG4J_OPTS", "KAFKA_LOG4J_ROOT_LOGLEVEL", "KAFKA_MODE", "KAFKA_OPTS",
	"KAFKA_TOOLS_LOG4J_LOGLEVEL", "KAFKA_VERSION",
}

// serviceEnv matches variables that Kubernetes and old Docker links define for a service named
// kafka or ottla, such as KAFKA_PORT=tcp://10.0.0.1:9092.
var serviceEnv = regexp.MustCompile(`^(KAFKA|OTTLA)_(SERVICE_(HOST|PORT)(_.*)?|PORT(_[0-9]+_(TCP|UDP)(_.*)?)?)$`)

type envSetting struct{ name, key, text string }

// variables returns an environment by the names of its variables. The last of a name counts.
func variables(env []string) map[string]string {
	vars := make(map[string]string, len(env))
	for _, e := range env {
		name, text, _ := strings.Cut(e, "=")
		vars[name] = text
	}
	return vars
}

// readEnv turns environment variables into settings, of which a later one overrides an earlier one:
// KAFKA_… as Apache's image does, KAFKA_CFG_… as Bitnami's does, then OTTLA_…. CLUSTER_ID is the
// name of the cluster id in Apache's image. It counts only if a KAFKA_ variable sets a key.
func readEnv(env []string) []envSetting {
	var kafka, cfg, ottla []envSetting
	cluster := ""
	for _, e := range env {
		name, text, _ := strings.Cut(e, "=")
		switch {
		case name == "CLUSTER_ID":
			cluster = text
		case name == createTopicsVariable:
			kafka = append(kafka, envSetting{name, InitialTopicsKey, withCommas(text, variables(env)[separatorVariable])})
		case name == separatorVariable:
		case slices.Contains(imageEnv, name), slices.Contains(clientEnv, name), serviceEnv.MatchString(name), bitnamiEnv.MatchString(name):
		case strings.HasPrefix(name, bitnamiPrefix):
			cfg = append(cfg, envSetting{name, bitnamiKey(name[len(bitnamiPrefix):]), text})
		case strings.HasPrefix(name, "KAFKA_"):
			kafka = append(kafka, imageSecret(envSetting{name, envKey(name[len("KAFKA_"):]), text}))
		case strings.HasPrefix(name, "OTTLA_"):
			ottla = append(ottla, envSetting{name, ownEnvKey(name[len("OTTLA_"):]), text})
		}
	}
	kafka = append(kafka, cfg...)
	if cluster != "" && len(kafka) > 0 {
		kafka = append(kafka, envSetting{"CLUSTER_ID", "ottla.cluster.id", cluster})
	}
	return slices.Concat(imageListeners(kafka), kafka, ottla)
}

// secrets is the folder of Apache's image into which its users mount key stores and passwords.
const secrets = "/etc/kafka/secrets"

// imageSecret returns the setting for a variable that names a file in that folder: its path, or the
// password in it. It returns any other setting as it is. Source: the image's script configure.
func imageSecret(s envSetting) envSetting {
	if store, ok := strings.CutSuffix(s.key, ".filename"); ok && isTLS(s.key) {
		return envSetting{s.name, store + ".location", secrets + "/" + s.text}
	}
	if store, ok := strings.CutSuffix(s.key, ".credentials"); ok && isTLS(s.key) {
		return envSetting{s.name, store + ".password", "${dir:" + secrets + ":" + s.text + "}"}
	}
	return s
}

// advertisedHost matches the host in an entry of advertised.listeners.
var advertisedHost = regexp.MustCompile(`://[^:]*:`)

// imageListeners returns the setting of listeners that Apache's image derives from the advertised
// ones, if only those are given: the same ports on all interfaces. Source: the image's script
// configure.
func imageListeners(kafka []envSetting) []envSetting {
	find := func(key string) envSetting {
		for _, s := range slices.Backward(kafka) {
			if s.key == key {
				return s
			}
		}
		return envSetting{}
	}
	advertised := find("advertised.listeners")
	if advertised.text == "" || find("listeners").text != "" || find("process.roles").text == "controller" {
		return nil
	}
	return []envSetting{{advertised.name, "listeners", advertisedHost.ReplaceAllString(advertised.text, "://0.0.0.0:")}}
}

// envKey reverses the image's mapping: one underscore is a dot, two are an
// underscore, three a dash.
func envKey(name string) string {
	return strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(strings.ToLower(name))
}

// ownEnvKey does the same, but lets OTTLA_MEMORY_LIMIT mean ottla.memory.limit.
func ownEnvKey(name string) string {
	key := envKey(name)
	if own := "ottla." + key; brokerTable.find(key) == nil && brokerTable.find(own) != nil {
		return own
	}
	return key
}
