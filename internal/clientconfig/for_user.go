package clientconfig

import (
	"fmt"
	"path/filepath"
	"strings"

	"ottla/internal/base/textfile"
)

// ForScramUser returns the client properties, in Java's syntax, with which another user reaches the
// same brokers by SCRAM-SHA-512. They have c's addresses and trust store, and none of its secrets.
func (c *Config) ForScramUser(name, password string) (string, error) {
	seeds, err := c.Seeds()
	if err != nil {
		return "", err
	}
	var text strings.Builder
	add := func(key, value string) {
		if value != "" {
			fmt.Fprintln(&text, textfile.FormatProperty(key, value))
		}
	}
	add(addressKey, strings.Join(seeds, ","))
	protocol := strings.ToUpper(c.values["security.protocol"])
	if !strings.HasPrefix(protocol, "SASL_") {
		text.WriteString("# this command did not use SASL: check that the address is that of a SASL listener\n")
	}
	if strings.HasSuffix(protocol, "SSL") {
		add("security.protocol", "SASL_SSL")
		add("ssl.truststore.type", c.values["ssl.truststore.type"])
		if path, err := filepath.Abs(c.values[trustStoreKey]); err == nil && c.Has(trustStoreKey) {
			add(trustStoreKey, path)
		}
		if c.Has("ssl.truststore.password") {
			text.WriteString("# add ssl.truststore.password\n")
		}
	} else {
		add("security.protocol", "SASL_PLAINTEXT")
	}
	add("sasl.mechanism", "SCRAM-SHA-512")
	add("sasl.jaas.config", fmt.Sprintf(`org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";`,
		inQuotes(name), inQuotes(password)))
	return text.String(), nil
}

// inQuotes escapes the value of a login module's option.
var inQuotes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace
