package config

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sources returns the text of the program's files by path, without tests and this package.
func sources(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (path == "internal/config" || d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".") && path != ".") {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		b, err := fs.ReadFile(root, path)
		files[path] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// getter matches calls such as c.Int("num.partitions") or b.static.Duration("…").
var getter = regexp.MustCompile(`\.(?:Int|Long|Bytes|Double|Bool|List|Duration|String)\("([a-z]+(?:\.[a-z0-9]+)+)"\)`)

// TestKeysInUseAreSaidToBe finds keys that the program reads although the table says that they have
// no effect. `ottla config check` would report them wrongly.
func TestKeysInUseAreSaidToBe(t *testing.T) {
	for path, text := range sources(t) {
		for _, m := range getter.FindAllStringSubmatch(text, -1) {
			k := brokerTable.find(m[1])
			if k != nil && (k.State == NotYet || k.State == Ignored) {
				t.Errorf("%s reads %s, which the table calls %q", path, k.Name, k.State)
			}
		}
	}
}

// readHere has the keys that this package itself reads.
var readHere = []string{
	"advertised.listeners", "broker.id", "config.providers", "controller.listener.names", "controller.quorum.bootstrap.servers", "controller.quorum.voters",
	"inter.broker.listener.name", "internal.segment.bytes", "listener.security.protocol.map", "listeners", "log.dir", "log.dirs",
	"max.connections.per.ip.overrides", "metadata.log.dir", "node.id", "ottla.remote.url", initialUsersKey, InitialTopicsKey, "process.roles",
	"remote.log.delete.on.disable", "remote.log.storage.manager.impl.prefix",
	"sasl.jaas.config", "sasl.kerberos.service.name", kerberosRulesKey, "sasl.oauthbearer.allow.unverified.audience", "sasl.oauthbearer.allow.unverified.issuer",
	"ottla.console.trusted.proxies", acceptedRisks,
	"security.inter.broker.protocol", "share.auto.offset.reset",
	"interval.ms", "match", "metrics", // of a subscription to client metrics
}

// TestHonouredKeysAreRead finds keys that the table calls used, but that the program does not read.
func TestHonouredKeysAreRead(t *testing.T) {
	literals := map[string]bool{}
	for path, text := range sources(t) {
		// The command line reads client configurations with the same keys.
		if !strings.HasPrefix(path, "internal/cli/") {
			for literal := range strings.SplitSeq(text, `"`) { // and what is between two, which is no key
				literals[literal] = true
			}
		}
	}
	read := func(name string) bool { return slices.Contains(readHere, name) || named(literals, name) }
	inherited := map[string]bool{} // broker keys that provide the default of others
	for _, tab := range []*table{topicTable, groupTable, clientMetricsTable} {
		for i := range tab.keys {
			k := &tab.keys[i]
			if (k.State == Honoured || k.State == Different) && !read(k.Name) {
				t.Errorf("the table calls %s used, but nobody reads it", k.Name)
			}
			for _, s := range k.Synonyms {
				inherited[s.Name] = inherited[s.Name] || k.State == Honoured || k.State == Different
			}
		}
	}
	for i := range brokerTable.keys {
		if k := &brokerTable.keys[i]; (k.State == Honoured || k.State == Different) && !read(k.Name) && !inherited[k.Name] {
			t.Errorf("the table calls %s used, but nobody reads it", k.Name)
		}
	}
}

// named reports whether the program has a key's name, whole or in two parts:
// "group.consumer.min."+name.
func named(literals map[string]bool, key string) bool {
	for i := range key {
		if key[i] == '.' && literals[key[:i+1]] && literals[key[i+1:]] {
			return true
		}
	}
	return literals[key]
}

// staticGetter matches a read of the configuration with which a node has started.
var staticGetter = regexp.MustCompile(`static` + getter.String())

// TestLiveKeysAreNotReadOnce finds keys that the reference calls live, but that the program reads
// from the static configuration.
func TestLiveKeysAreNotReadOnce(t *testing.T) {
	for path, text := range sources(t) {
		// Functions of the start give it a short name.
		for function := range strings.SplitSeq(text, "\nfunc ") {
			reads := staticGetter
			if strings.Contains(function, "c := s.static") {
				reads = regexp.MustCompile(`\bc` + getter.String())
			}
			for _, m := range reads.FindAllStringSubmatch(function, -1) {
				if k := brokerTable.find(m[1]); k != nil && k.Mode != ReadOnly && k.isLive() {
					t.Errorf("%s reads %s only as it was at the start", path, k.Name)
				}
			}
		}
	}
}
