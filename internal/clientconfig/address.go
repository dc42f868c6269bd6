package clientconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"ottla/internal/config"
)

// DefaultAddress is the broker of a user who names none.
const DefaultAddress = "127.0.0.1:" + defaultPort

const (
	defaultPort     = "9092"
	addressKey      = "bootstrap.servers"
	addressFlag     = "--bootstrap-server"
	addressVariable = "OTTLA_BOOTSTRAP_SERVER"
	fileVariable    = "OTTLA_COMMAND_CONFIG"
)

// An address collects what the sources say about the bootstrap servers.
type address struct {
	text, from string // of the last source that set it; from is empty if none did
	suspicion  string // the first sign of a failed attempt to name an address
}

func (a *address) set(text, from string) { a.text, a.from = text, from }

func (a *address) suspect(why string) {
	a.suspicion = cmp.Or(a.suspicion, why)
}

// Seeds returns the bootstrap servers, each as host:port.
//
// A command that runs against the wrong cluster can destroy data. So Seeds returns
// [DefaultAddress] only if it understood all of its input. Any unknown key, any empty flag or
// variable, and any misspelt variable may have been meant to name an address, and is an error.
func (c *Config) Seeds() ([]string, error) {
	if c.address.from == "" {
		if why := c.whyNotDefault(); why != "" {
			return nil, fmt.Errorf("no broker address is set, and the default is not used: %s (specify one: -b host:port)", why)
		}
		return []string{DefaultAddress}, nil
	}
	for _, key := range c.unknown { // -X would have overridden the file and the variable
		if key.fromFlag && key.meant() == addressKey && c.address.from != addressFlag {
			return nil, errors.New(key.String())
		}
	}
	seeds, err := parseAddresses(c.address.text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.address.from, err)
	}
	return seeds, nil
}

// whyNotDefault returns a sign that the user tried to name an address, or "".
func (c *Config) whyNotDefault() string {
	switch {
	case c.address.suspicion != "":
		return c.address.suspicion
	case len(c.unknown) > 0:
		likeliest := max(slices.IndexFunc(c.unknown, func(k unknownKey) bool { return k.meant() == addressKey }), 0)
		return strings.TrimSuffix(c.unknown[likeliest].String(), " and ignored")
	case c.Has("bootstrap.controllers"):
		return "bootstrap.controllers is not supported: commands connect to brokers"
	}
	for _, entry := range c.env {
		name, _, _ := strings.Cut(entry, "=")
		if meant := meantVariable(name); meant != "" && meant != name {
			return fmt.Sprintf("the variable %s is unknown; did you mean %s?", name, meant)
		}
	}
	return ""
}

// addressWord matches the names that other tools have for the bootstrap servers.
var addressWord = regexp.MustCompile(`(?i)^(kafka[._-]?)?(bootstrap|seed|broker|server|host|addr|address|url|endpoint)(e?s)?([._-]?(list|(broker|server|url|addr|address)(e?s)?))?$`)

// meantVariable returns the variable of the command line that name is probably meant to be, or "".
// Other OTTLA_ variables are no mistake: they set the keys of a broker, or Kubernetes defines them
// for a service.
func meantVariable(name string) string {
	prefix, rest, _ := strings.Cut(strings.ToUpper(name), "_")
	if config.Suggest(prefix, []string{"OTTLA"}) == "" || strings.Contains(rest, "SERVICE_") || strings.Contains(rest, "_PORT") {
		return ""
	}
	if near := config.Suggest(rest, []string{"BOOTSTRAP_SERVER", "COMMAND_CONFIG", "PROFILE"}); near != "" {
		return "OTTLA_" + near
	}
	if rest != "HOST" && addressWord.MatchString(rest) { // `ottla cluster restart` sets OTTLA_HOST
		return addressVariable
	}
	return ""
}

// parseAddresses splits a list at commas and blanks.
func parseAddresses(list string) ([]string, error) {
	var seeds []string
	for entry := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		seed, ok := parseAddress(entry)
		if !ok {
			return nil, fmt.Errorf("%q is not an address: write host:port", entry)
		}
		seeds = append(seeds, seed)
	}
	if len(seeds) == 0 {
		return nil, errors.New("the address is empty: write host:port")
	}
	return seeds, nil
}

var (
	// listenerPrefix matches PLAINTEXT:// and the like. Only security.protocol has an effect.
	// Source: Kafka's Utils.getHost.
	listenerPrefix = regexp.MustCompile(`^[\w%.-]*://`)
	hostName       = regexp.MustCompile(`^[\w.-]*$`)
)

// parseAddress returns an entry as host:port. A missing port is Kafka's default, as in librdkafka.
func parseAddress(entry string) (string, bool) {
	entry = listenerPrefix.ReplaceAllString(entry, "")
	host, port, err := net.SplitHostPort(entry)
	if err != nil {
		host, port = strings.TrimSuffix(strings.TrimPrefix(entry, "["), "]"), defaultPort
		if strings.Trim(host, "0123456789") == "" { // nothing, or a port alone
			return "", false
		}
	}
	if _, err := netip.ParseAddr(host); err != nil && !hostName.MatchString(host) {
		return "", false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(host, port), err == nil && n > 0
}
