package certs

import (
	"crypto/tls"
	"fmt"
	"strings"

	"ottla/internal/base/lists"
)

// versions has the names that Java gives to the versions of TLS.
var versions = map[string]uint16{"TLSv1": tls.VersionTLS10, "TLSv1.1": tls.VersionTLS11, "TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}

// versionsAndSuites reads ssl.enabled.protocols and ssl.cipher.suites. The suites of TLS 1.3 cannot
// be chosen in Go, but a list without any of them switches that version off, as in Java, and one
// with nothing else the older ones.
func versionsAndSuites(settings Settings) (c *tls.Config, warnings []string, err error) {
	c = &tls.Config{}
	enabled := settings.get("ssl.enabled.protocols", "")
	if len(lists.Split(enabled)) == 0 { // Kafka leaves an empty list to Java, whose default is the same
		enabled = "TLSv1.2,TLSv1.3"
	}
	on := map[uint16]bool{}
	for _, name := range lists.Split(enabled) {
		version, known := versions[name]
		if !known {
			warnings = append(warnings, "ssl.enabled.protocols: ottla has no "+name)
			continue
		}
		on[version] = true
		if c.MinVersion == 0 || version < c.MinVersion {
			c.MinVersion = version
		}
		c.MaxVersion = max(c.MaxVersion, version)
	}
	if len(on) == 0 || int(c.MaxVersion-c.MinVersion) >= len(on) {
		return nil, nil, fmt.Errorf("ssl.enabled.protocols=%s: choose one or more of TLSv1.2 and TLSv1.3; TLSv1.1 and TLSv1 are possible too, but none between two others may be left out", enabled)
	}
	suites := lists.Split(settings.get("ssl.cipher.suites", ""))
	if len(suites) == 0 {
		return c, warnings, nil
	}
	known, of13 := suitesByName()
	modern := 0
	for _, name := range suites {
		id, ok := known[strings.Replace(name, "SSL_", "TLS_", 1)] // Java's name for those from before TLS
		switch {
		case !ok:
			warnings = append(warnings, "ssl.cipher.suites: ottla has no "+name)
		case of13[id]:
			modern++
		default:
			c.CipherSuites = append(c.CipherSuites, id)
		}
	}
	if modern == 0 {
		c.MaxVersion = min(c.MaxVersion, tls.VersionTLS12)
	} else if c.MaxVersion == tls.VersionTLS13 && modern < len(of13) {
		warnings = append(warnings, "ssl.cipher.suites: TLSv1.3 has all of its suites, which cannot be chosen; take it out of ssl.enabled.protocols to do without them")
	}
	if len(c.CipherSuites) == 0 {
		c.MinVersion = max(c.MinVersion, tls.VersionTLS13)
	}
	if c.MinVersion > c.MaxVersion {
		return nil, nil, fmt.Errorf("ssl.cipher.suites has none that ottla has for ssl.enabled.protocols=%s: leave it out to have all that are safe", enabled)
	}
	return c, warnings, nil
}

// suitesByName returns the cipher suites that can be had, and which of them are for TLS 1.3. Those
// that encrypt the secret with the certificate's key are missing: who gets the key later could read
// all that was sent.
func suitesByName() (known map[string]uint16, of13 map[uint16]bool) {
	known, of13 = map[string]uint16{}, map[uint16]bool{}
	for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		if strings.HasPrefix(suite.Name, "TLS_RSA_") {
			continue
		}
		known[suite.Name] = suite.ID
		if suite.SupportedVersions[0] == tls.VersionTLS13 {
			of13[suite.ID] = true
		}
	}
	return known, of13
}
