package clientconfig

import (
	"context"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/config"
	"ottla/internal/protocol/handshake"
)

// A DialFunc opens a connection without TLS.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Connect returns the seeds and the options by which a broker connects to another cluster through
// dial. An error has no secret.
//
// The properties come from a client of that broker, usually from [Config.Portable]. That client
// also chooses the address to which credentials are sent. So the properties must not reach the
// broker's files, environment or JVM options. MSK's IAM signs with the broker's AWS credentials,
// but does not send their secret key. It always uses AWS_MSK_IAM, which signs the host name: the
// receiver of an OAUTHBEARER token could use that at every MSK cluster in the region.
func Connect(bootstrapServers string, properties map[string]string, dial DialFunc) (seeds []string, opts []kgo.Opt, err error) {
	if seeds, err = parseAddresses(bootstrapServers); err != nil {
		return nil, nil, err
	}
	if opts, err = brokerOptions(properties, dial); err != nil {
		return nil, nil, err
	}
	return seeds, opts, nil
}

// brokerOptions returns the options of [Connect].
func brokerOptions(properties map[string]string, dial DialFunc) ([]kgo.Opt, error) {
	c := &Config{values: map[string]string{}, dial: dial} // without env, so without JVM options
	if err := c.add(properties, false); err != nil {
		return nil, err
	}
	if err := c.checkSelfContained(); err != nil {
		return nil, err
	}
	secure, err := c.securityOptions()
	if err != nil {
		return nil, err
	}
	opts := append([]kgo.Opt{handshake.Dialer(dial)}, secure...)
	if c.Has("client.id") {
		opts = append(opts, kgo.ClientID(c.values["client.id"]))
	}
	return opts, nil
}

// checkSelfContained refuses the properties and login options that would have a broker read
// something of its own.
func (c *Config) checkSelfContained() error {
	options, err := c.loginOptions()
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(c.values)) {
		if why := whyNotPortable(key, c.values[key]); why != "" {
			return fmt.Errorf("client property %s %s", key, why)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if why := whyNotPortable(name, options[name]); why != "" {
			return fmt.Errorf("option %s of the login module %s", name, why)
		}
	}
	// Without these, Kerberos would use the broker's own keytab, ticket cache or krb5.conf.
	inline := options[config.InlineKeytabOption] != "" && options[config.InlineKrb5ConfOption] != "" && options["principal"] != ""
	if strings.HasPrefix(strings.ToUpper(c.values["security.protocol"]), "SASL_") && c.usesKerberos(options) && !inline {
		return fmt.Errorf("a broker reads no file for a client, so GSSAPI needs the options principal, %s and %s in the login module; `ottla mirror create` sets them",
			config.InlineKeytabOption, config.InlineKrb5ConfOption)
	}
	return nil
}

var (
	httpURL   = regexp.MustCompile(`(?i)^https?://`)
	reference = regexp.MustCompile(`\$\{[^}]*\}`)
)

// whyNotPortable returns the rest of a sentence about a property or option that a broker must not
// use, or "".
func whyNotPortable(key, value string) string {
	const namesFile = "names a file, which a broker does not read for a client: "
	switch {
	case value == "":
	case strings.HasSuffix(key, ".location"):
		return namesFile + "give its content as PEM instead"
	case key == "sasl.oauthbearer.assertion.template.file":
		return namesFile + "set sasl.oauthbearer.assertion.claim.iss, .sub and .aud instead"
	case key == "sasl.oauthbearer.assertion.private.key.file":
		return namesFile + "give its content in sasl.oauthbearer.assertion.private.key.pem instead"
	case strings.HasSuffix(key, ".file"):
		return namesFile + "use a client secret or a private key instead"
	case isTokenKey(key) && strings.HasSuffix(key, ".url") && !httpURL.MatchString(value):
		return "must begin with https:// or http://: a broker reads no file for a client, and has to renew its token"
	case isTokenKey(key) && reference.MatchString(value): // config.Parse would resolve it
		return "contains ${…}, which a broker does not resolve for a client: give the value, or put such a secret into the option clientSecret of sasl.jaas.config"
	case key == mskProfileOption:
		return "names a profile, which a broker does not read for a client: remove it to use the brokers' own AWS credentials, or name a role by awsRoleArn"
	}
	return ""
}
