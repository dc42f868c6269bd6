package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hbollon/go-edlib"
)

// This file finds settings that Kafka accepts, and that do not do what their author meant.

// criticalKey matches the keys that protect a cluster, or decide where its data is and for how
// long. A mistake in the name of one refuses the start.
var criticalKey = regexp.MustCompile(`^(authorizer\.class\.name|super\.users|allow\.everyone\.if\.no\.acl\.found|ssl\.client\.auth|` +
	`listeners|listener\.security\.protocol\.map|sasl\.enabled\.mechanisms|sasl\.oauthbearer\.jwks\.endpoint\.url|` +
	`log\.dirs?|metadata\.log\.dir|process\.roles|controller\.quorum\.(voters|bootstrap\.servers)|` +
	`log\.retention\.(ms|minutes|hours)|log\.cleanup\.policy|min\.insync\.replicas|default\.replication\.factor)$`)

// misspeltKey returns the critical key that an unknown name was meant to be, or an empty string. It
// recognises other letter cases and separators, the name of the environment variable, quotes, and
// typing errors.
func misspeltKey(name string) string {
	if formerKey(name) != "" {
		return ""
	}
	plain := strings.NewReplacer("_", ".", "-", ".").Replace(strings.ToLower(strings.Trim(name, `"'`)))
	plain = strings.TrimPrefix(strings.TrimPrefix(plain, "kafka."), "cfg.")
	prefix := ""
	if base := withoutListener(plain); base != plain {
		prefix, plain = strings.TrimSuffix(plain, base), base
	}
	key := Suggest(plain, brokerTable.names())
	typos := 1 // in a short name two changes make another word
	if len(key) > 12 {
		typos = 2
	}
	if !criticalKey.MatchString(key) || edlib.OSADamerauLevenshteinDistance(plain, key) > typos {
		return ""
	}
	return prefix + key
}

// ineffectiveProtection returns an error for each setting that was meant to protect the cluster or
// to place its data, and has no effect.
func (c *Config) ineffectiveProtection() (errs []error) {
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		s := c.others[name]
		refuse := func(why, advice string) {
			errs = append(errs, &RefusedError{Key: name, Value: Shown(name, s.text), Why: why, Advice: advice, Origin: s.origin})
		}
		k, known := Lookup(name)
		if !known {
			if key := misspeltKey(name); key != "" {
				refuse("the key is unknown, and would be ignored", "write "+key+", or remove it")
			}
			continue
		}
		if k.Name != "ssl.client.auth" || s.text != "required" {
			continue
		}
		listener, _, _ := strings.Cut(strings.TrimPrefix(name, "listener.name."), ".")
		_, effective := c.others[strings.ToLower(name)]
		switch {
		case c.SecurityProtocol(strings.ToUpper(listener)) == "":
			refuse("no listener is called "+listener, "correct the name, or remove the key")
		case !effective:
			refuse("a listener prefix must be in lower case", "write "+strings.ToLower(name))
		}
	}
	return errs
}

// zooKeeperRefusal returns an error if the settings are those of a broker that uses ZooKeeper. It
// is the only error then, because all others would follow from it.
func zooKeeperRefusal(raw map[string]rawSetting) error {
	const key = "zookeeper.connect"
	zk := raw[key]
	if javaTrim(zk.text) == "" || javaTrim(raw["process.roles"].text) != "" {
		return nil
	}
	return &RefusedError{
		Key: key, Value: zk.text, Origin: zk.origin, Why: "this broker keeps its metadata in ZooKeeper, which ottla does not use",
		Advice: "to keep its topics, first migrate the cluster to KRaft with Apache Kafka 3.9; " +
			"for a new cluster set process.roles=broker,controller, and with several nodes also controller.quorum.voters and a CONTROLLER listener",
	}
}

var trailingComment = regexp.MustCompile(`\s(#|//|;|!)`)

// warnOfPaths warns of characters that a shell would interpret, and that here are part of a path.
func (in *input) warnOfPaths() {
	for _, name := range slices.Sorted(maps.Keys(in.raw)) {
		if _, known := Lookup(name); !known && name != loginFile || !pathKey.MatchString(name) {
			continue
		}
		r := in.raw[name]
		paths := splitList(javaTrim(r.text))
		anyPath := func(has func(string) bool) bool { return slices.ContainsFunc(paths, has) }
		if anyPath(func(p string) bool { return strings.Trim(p, `"'“”`) != p }) {
			in.warn(name, fmt.Sprintf("the quotes are part of the path %s; remove them", r.text), r.origin.From)
		}
		if anyPath(func(p string) bool { return strings.HasPrefix(p, "~") || strings.HasPrefix(p, "$") }) {
			in.warn(name, fmt.Sprintf("~ and $ are not expanded, so %s is below the working directory; write the absolute path", r.text), r.origin.From)
		}
		if trailingComment.MatchString(javaTrim(r.text)) {
			in.warn(name, fmt.Sprintf("the comment is part of the path %q; give it a line of its own", r.text), r.origin.From)
		}
	}
}
