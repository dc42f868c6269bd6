package clientconfig

import (
	"fmt"
	"strings"

	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// UsesKerberos reports whether a client with SASL authenticates by GSSAPI.
func (c *Config) UsesKerberos() bool {
	options, err := c.loginOptions()
	return err == nil && c.usesKerberos(options)
}

// usesKerberos takes the options of the login module. GSSAPI is the default, but not for somebody
// who gives a user name and has only forgotten the mechanism.
func (c *Config) usesKerberos(options map[string]string) bool {
	name := c.values["sasl.mechanism"]
	return strings.EqualFold(name, sasl.GSSAPI) || name == "" && options["username"] == ""
}

// kerberosLogin reads the options of the login module, and librdkafka's properties for the same.
func (c *Config) kerberosLogin(options map[string]string) (config.KerberosLogin, error) {
	// Without a keytab, librdkafka uses the ticket cache whatever its principal is.
	if c.Has("sasl.kerberos.keytab") {
		options["useKeyTab"], options["keyTab"] = "true", c.values["sasl.kerberos.keytab"]
		if c.Has("sasl.kerberos.principal") {
			options["principal"] = c.values["sasl.kerberos.principal"]
		}
	}
	return config.ReadSystemProperties(c.env).KerberosLogin(options, c.values["sasl.kerberos.service.name"])
}

func (c *Config) kerberosMechanism(options map[string]string) (mechanism kafka.Mechanism, err error) {
	login, err := c.kerberosLogin(options)
	if err == nil {
		mechanism, err = kerberos.NewInitiator(login)
	}
	return mechanism, c.aboutKerberos(err)
}

// portableKerberos returns the options of a login module that names no file.
func (c *Config) portableKerberos(options map[string]string) (map[string]string, error) {
	login, err := c.kerberosLogin(options)
	if err == nil {
		options, err = kerberos.Inline(login)
	}
	return options, c.aboutKerberos(err)
}

func (c *Config) aboutKerberos(err error) error {
	switch {
	case err == nil:
		return nil
	case c.Has("sasl.mechanism"):
		return c.invalid("sasl.mechanism", err)
	}
	return fmt.Errorf("client property sasl.mechanism is not set; for a password set it and sasl.jaas.config. Its default is GSSAPI (Kerberos): %w", err)
}
