package clientconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ottla/internal/auth/certs"
	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/base/textfile"
)

// Portable returns the properties with which a broker connects to c's cluster by [Connect]: those
// that the security protocol uses, and client.id. References are resolved, the JAAS file is merged
// in, key and trust stores are PEM text, and a keytab is base64. The result has secrets, and the
// caller owns it.
//
// An error names a property that is wrong or that only works on this machine, and has no secret.
func (c *Config) Portable() (map[string]string, error) {
	if err := c.checkSecurityKeys(); err != nil {
		return nil, err
	}
	portable := map[string]string{}
	c.copyTo(portable, "client.id", "security.protocol")
	protocol := strings.ToUpper(c.values["security.protocol"])
	if strings.HasSuffix(protocol, "SSL") {
		if err := c.addPortableTLS(portable); err != nil {
			return nil, err
		}
	}
	if strings.HasPrefix(protocol, "SASL_") {
		if err := c.addPortableSASL(portable); err != nil {
			return nil, err
		}
	}
	if _, err := brokerOptions(portable, nil); err != nil {
		return nil, err
	}
	return portable, nil
}

// copyTo copies the properties with these keys, if they are set.
func (c *Config) copyTo(to map[string]string, keys ...string) {
	for _, key := range keys {
		if c.Has(key) {
			to[key] = c.values[key]
		}
	}
}

func (c *Config) addPortableTLS(to map[string]string) error {
	settings, err := c.tlsSettings()
	if err != nil {
		return err
	}
	if err := inlineStores(settings); err != nil {
		return fmt.Errorf("client property %w", err)
	}
	maps.Copy(to, settings)
	c.copyTo(to, "enable.ssl.certificate.verification")
	return nil
}

func (c *Config) addPortableSASL(to map[string]string) error {
	options, err := c.loginOptions()
	if err != nil {
		return err
	}
	c.copyTo(to, "sasl.mechanism")
	mechanism := strings.ToUpper(c.values["sasl.mechanism"])
	switch {
	case mechanism == sasl.OAUTHBEARER:
		err = c.addPortableOAuth(to, options)
	case c.usesKerberos(options):
		mechanism, to["sasl.mechanism"] = sasl.GSSAPI, sasl.GSSAPI
		options, err = c.portableKerberos(options)
	default: // only the call to a token endpoint uses these
		maps.DeleteFunc(options, func(name, _ string) bool { return isTLSKey(name) || name == oidc.KeyOption })
	}
	if err != nil {
		return err
	}
	to["sasl.jaas.config"] = loginModule(mechanism, options)
	return nil
}

// addPortableOAuth adds the properties that say how to get a token. It replaces the files for that
// by their contents in the login module's options.
func (c *Config) addPortableOAuth(to, options map[string]string) error {
	const keyFile = "sasl.oauthbearer.assertion.private.key.file"
	c.copyTo(to, "sasl.oauthbearer.config", "sasl.oauthbearer.grant.type")
	for key := range c.values {
		// A client does not use the issuer's keys, with which a broker validates tokens.
		if isTokenKey(key) && key != keyFile && !strings.HasPrefix(key, "sasl.oauthbearer.jwks.") {
			c.copyTo(to, key)
		}
	}
	if c.Has(keyFile) {
		key, err := textfile.ReadFile(c.values[keyFile])
		if err != nil {
			return fmt.Errorf("client property %s: %w", keyFile, err)
		}
		options[oidc.KeyOption] = key
	}
	if err := expandTrustStore(options); err != nil {
		return err
	}
	if err := inlineStores(options); err != nil {
		return fmt.Errorf("option of the login module: %w", err)
	}
	return nil
}

// inlineStores replaces the ssl.* keys in settings by some that name no file.
func inlineStores(settings map[string]string) error {
	store, err := certs.Load(settings)
	if err != nil {
		return err
	}
	inline, err := store.Inline()
	if err != nil {
		return err
	}
	maps.DeleteFunc(settings, func(key, _ string) bool { return isTLSKey(key) })
	maps.Copy(settings, inline)
	return nil
}

func isTLSKey(key string) bool { return strings.HasPrefix(key, "ssl.") }

// loginModule returns the value of sasl.jaas.config for a mechanism.
func loginModule(mechanism string, options map[string]string) string {
	class := "org.apache.kafka.common.security.scram.ScramLoginModule"
	switch mechanism {
	case sasl.PLAIN:
		class = "org.apache.kafka.common.security.plain.PlainLoginModule"
	case sasl.OAUTHBEARER:
		class = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
	case sasl.GSSAPI:
		class = "com.sun.security.auth.module.Krb5LoginModule"
	case mskMechanism:
		class = "software.amazon.msk.auth.iam.IAMLoginModule"
	}
	words := []string{class, "required"}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		words = append(words, name+`="`+inQuotes(options[name])+`"`)
	}
	return strings.Join(words, " ") + ";"
}
