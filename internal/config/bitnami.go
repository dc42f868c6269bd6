package config

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/textfile"
)

// Bitnami's image has two kinds of variables. KAFKA_CFG_… set one key each; readEnv reads them.
// The others describe users and certificates, from which the image's scripts derive settings. This
// file derives the same, for the keys that no source sets. Source: the image's libkafka.sh and
// kafka-env.sh.

const bitnamiPrefix = "KAFKA_CFG_"

// bitnamiDefaults is the origin of the settings that no variable has asked for.
const bitnamiDefaults = "the defaults of Bitnami's image"

// bitnamiEnv matches the image's variables that are no keys. All may have the suffix _FILE, and
// then name the file with the value.
var bitnamiEnv = regexp.MustCompile(`^(KAFKA_(CLIENT_(USERS|PASSWORDS|LISTENER_NAME|SASL_MECHANISM)|(BROKER|INTER_BROKER|CONTROLLER)_(USER|PASSWORD)|` +
	`CERTIFICATE_PASSWORD|TLS_(TYPE|TRUSTSTORE_FILE|(\w+_)?CLIENT_AUTH)|(KRAFT_)?CLUSTER_ID|INITIAL_CONTROLLERS|MOUNTED_CONF_DIR|` +
	`ENABLE_KRAFT|KRAFT_VERSION|SKIP_KRAFT_STORAGE_INIT))(_FILE)?$`)

// bitnamiFiles has the other variables that the image reads from a file.
var bitnamiFiles = []string{"KAFKA_OPTS_FILE", "KAFKA_CFG_SASL_ENABLED_MECHANISMS_FILE", "KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS_FILE"}

// commandEnv matches the variables whose value is a shell command that prints a setting.
var commandEnv = regexp.MustCompile(`^(KAFKA_\w+|BROKER_ID)_COMMAND$`)

// loadBitnamiFiles returns env with each NAME_FILE of the image replaced by NAME. It refuses the
// variables that need a shell.
func loadBitnamiFiles(env []string) ([]string, error) {
	var plain, loaded []string
	for _, e := range env {
		name, path, _ := strings.Cut(e, "=")
		m := bitnamiEnv.FindStringSubmatch(name)
		switch {
		case commandEnv.MatchString(name) && path != "":
			return nil, fmt.Errorf("%s: ottla runs no commands for its configuration; run the command before the start, and set the key to its output", name)
		case !slices.Contains(bitnamiFiles, name) && (m == nil || m[1] == name):
			plain = append(plain, e)
		case path != "":
			text, err := textfile.ReadValue(path)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			loaded = append(loaded, strings.TrimSuffix(name, "_FILE")+"="+text)
		}
	}
	return append(plain, loaded...), nil
}

// bitnamiKey returns the key of a variable, given without its prefix. The image knows two listener
// names with an underscore.
func bitnamiKey(name string) string {
	return strings.NewReplacer("name.sasl.ssl.", "name.sasl_ssl.", "name.sasl.plaintext.", "name.sasl_plaintext.").Replace(envKey(name))
}

// bitnami adds the settings that the image derives to an input.
type bitnami struct {
	*input
	vars map[string]string
	root string // of the file system; empty except in tests
}

// An account is a user name with its password.
type account struct{ name, password string }

// addBitnami adds what Bitnami's image would derive from the environment. It does nothing to
// another environment.
func (s Sources) addBitnami(in *input, vars map[string]string) error {
	b := bitnami{in, vars, s.root}
	for _, name := range []string{"KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"} {
		b.fill("ottla.cluster.id", vars[name], name)
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(vars)), func(name string) bool {
		return strings.HasPrefix(name, bitnamiPrefix) || bitnamiEnv.MatchString(name) && !strings.HasSuffix(name, "CLUSTER_ID")
	}) {
		return nil
	}
	if file, ok := b.mounted("server.properties"); ok && s.File == "" {
		return fmt.Errorf("%s is mounted for Bitnami's image, and would be ignored: pass it as an argument, as in ottla serve %[1]s", file)
	}
	b.addDataAndQuorum()
	protocols := b.protocols()
	b.addTLS(protocols)
	return b.addSASL(protocols)
}

// fill sets a key that no source has set, unless text is empty. An empty variable stands for a
// default of the image.
func (b bitnami) fill(key, text, variable string) {
	if _, set := b.raw[key]; set || text == "" {
		return
	}
	from := bitnamiDefaults
	if b.vars[variable] != "" {
		from = fromEnv + variable
	}
	b.put(key, text, from)
}

func (b bitnami) text(key string) string { return javaTrim(b.raw[key].text) }

// mounted returns the path of a file in the image's configuration directories, and whether it
// exists.
func (b bitnami) mounted(name string) (string, bool) {
	dir := cmp.Or(b.vars["KAFKA_MOUNTED_CONF_DIR"], b.root+"/bitnami/kafka/config")
	paths := []string{filepath.Join(dir, name), filepath.Join(b.root+"/opt/bitnami/kafka/config", name)}
	for _, path := range paths {
		if exists(path) {
			return path, true
		}
	}
	return paths[0], false
}

// exists reports whether a path is there, or may be and cannot be examined.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !os.IsNotExist(err)
}

// addDataAndQuorum puts the data on the image's volume, if that is mounted, and finds the
// controllers.
func (b bitnami) addDataAndQuorum() {
	if b.text("log.dir") == "" && exists(b.root+"/bitnami") {
		b.fill("log.dirs", b.root+"/bitnami/kafka/data", "")
	}
	var addresses []string
	for _, controller := range splitList(b.vars["KAFKA_INITIAL_CONTROLLERS"]) { // id@host:port:directory
		address := controller[strings.IndexByte(controller, '@')+1:]
		addresses = append(addresses, address[:max(strings.LastIndexByte(address, ':'), 0)])
	}
	if b.text("controller.quorum.voters") == "" {
		b.fill("controller.quorum.bootstrap.servers", strings.Join(addresses, ","), "KAFKA_INITIAL_CONTROLLERS")
	}
}

// protocols returns the security protocols of the listeners that this node opens or connects to, by
// their names in capitals.
func (b bitnami) protocols() map[string]string {
	mapped := map[string]string{}
	for _, pair := range splitList(strings.ToUpper(b.text("listener.security.protocol.map"))) {
		name, protocol, _ := strings.Cut(pair, ":")
		mapped[javaTrim(name)] = javaTrim(protocol)
	}
	used := map[string]string{}
	for _, listener := range append(splitList(strings.ToUpper(b.text("listeners"))), b.controllerListeners()...) {
		name, _, _ := strings.Cut(listener, "://")
		used[name] = cmp.Or(mapped[name], name)
	}
	return used
}

func (b bitnami) controllerListeners() []string {
	return splitList(strings.ToUpper(cmp.Or(b.text("controller.listener.names"), "CONTROLLER")))
}

// addTLS adds the stores in the image's directory certs. Clients need a certificate by default.
func (b bitnami) addTLS(protocols map[string]string) {
	used := false
	for name, protocol := range protocols {
		if protocol == "SSL" || protocol == "SASL_SSL" {
			used = true
			variable := "KAFKA_TLS_" + name + "_CLIENT_AUTH"
			b.fill("listener.name."+strings.ToLower(name)+".ssl.client.auth", b.vars[variable], variable)
		}
	}
	if !used {
		return
	}
	const auth, kind, trust, password = "KAFKA_TLS_CLIENT_AUTH", "KAFKA_TLS_TYPE", "KAFKA_TLS_TRUSTSTORE_FILE", "KAFKA_CERTIFICATE_PASSWORD"
	b.fill("ssl.client.auth", cmp.Or(b.vars[auth], "required"), auth)
	b.fill("ssl.key.password", b.vars[password], password)
	b.fill("ssl.truststore.location", b.vars[trust], trust)
	cert := func(name string) string {
		if path, ok := b.mounted("certs/" + name); ok {
			return path
		}
		return ""
	}
	if !strings.EqualFold(b.vars[kind], "PEM") {
		b.fill("ssl.keystore.location", cert("kafka.keystore.jks"), kind)
		b.fill("ssl.truststore.location", cert("kafka.truststore.jks"), kind)
		b.fill("ssl.keystore.password", b.vars[password], password)
		b.fill("ssl.truststore.password", b.vars[password], password)
		return
	}
	b.fill("ssl.keystore.type", "PEM", kind)
	b.fill("ssl.truststore.type", "PEM", kind)
	b.fill("ssl.truststore.location", cert("kafka.truststore.pem"), kind)
	for key, name := range map[string]string{"ssl.keystore.key": "kafka.keystore.key", "ssl.keystore.certificate.chain": "kafka.keystore.pem"} {
		if path := cert(name); path != "" {
			b.fill(key, "${dir:"+filepath.Dir(path)+":"+name+"}", kind)
		}
	}
}
