package certs

import (
	"crypto/x509"
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const password = "changeit"

// inLine is PEM as it stands in a server.properties: in one line.
func inLine(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(text)), " ")
}

// TestKeyStores reads the same key and certificates from all that keytool and openssl make of them.
func TestKeyStores(t *testing.T) {
	plain := inLine(t, "testdata/plain.pem")
	for name, settings := range map[string]Settings{
		"keytool.jks":     {"ssl.keystore.password": password},
		"separate.jks":    {"ssl.keystore.password": password, "ssl.key.password": "keypass"},
		"keytool.p12":     {"ssl.keystore.password": password, "ssl.keystore.type": "PKCS12"},
		"openssl.p12":     {"ssl.keystore.password": password, "ssl.keystore.type": "PKCS12"},
		"legacy.p12":      {"ssl.keystore.password": password, "ssl.keystore.type": "JKS"},
		"unencrypted.p12": {"ssl.keystore.password": password},
		"sha512.p12":      {"ssl.keystore.password": "pässwörd"},
		"pbes2-3des.pem":  {"ssl.key.password": password},
		"plain.pem":       {"ssl.keystore.type": "PEM"},
		"traditional.pem": {"ssl.keystore.type": "PEM"},
		"encrypted.pem":   {"ssl.keystore.type": "PEM", "ssl.key.password": password},
		"":                {"ssl.keystore.type": "PEM", "ssl.keystore.key": plain[:strings.Index(plain, "-----BEGIN CERT")], "ssl.keystore.certificate.chain": plain[strings.Index(plain, "-----BEGIN CERT"):]},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "" {
				settings["ssl.keystore.location"] = "testdata/" + name
			}
			settings["ssl.truststore.location"] = "testdata/ca.pem"
			s, err := Load(settings)
			if err != nil {
				t.Fatal(err)
			}
			if err := s.trusted.verify(s.chain, x509.ExtKeyUsageServerAuth); err != nil {
				t.Error(err)
			}
			own, err := DistinguishedName(s.chain[0].RawSubject)
			if err != nil || own != "CN=broker-1.example.com,OU=Kafka,O=Example,C=DE" {
				t.Errorf("the first certificate is of %s, %v", own, err)
			}
			if len(s.chain) > 2 {
				t.Errorf("the chain has %d certificates, and there are only two", len(s.chain))
			}
			if err := checkHost(s.chain[0], "localhost"); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTrustStores(t *testing.T) {
	own, err := Load(Settings{"ssl.keystore.location": "testdata/plain.pem"})
	if err != nil {
		t.Fatal(err)
	}
	for name, settings := range map[string]Settings{
		"trust.jks":                  {"ssl.truststore.password": password},
		"trust.jks, no secret":       {},
		"trust.p12":                  {"ssl.truststore.password": password, "ssl.truststore.type": "PKCS12"},
		"keytool.p12":                {"ssl.truststore.password": password},
		"openssl.p12":                {"ssl.truststore.password": password},
		"trust-nomac.p12":            {"ssl.truststore.password": password},
		"trust-nomac.p12, no secret": {},
		"ca.pem":                     {"ssl.truststore.type": "PEM"},
		"keytool.jks":                {"ssl.truststore.password": password},
		"":                           {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": inLine(t, "testdata/ca.pem")},
	} {
		t.Run(name, func(t *testing.T) {
			if file, _, _ := strings.Cut(name, ","); file != "" {
				settings["ssl.truststore.location"] = "testdata/" + file
			}
			s, err := Load(settings)
			if err != nil {
				t.Fatal(err)
			}
			if err := s.trusted.verify(own.chain, x509.ExtKeyUsageServerAuth); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestBadSettings: an error names the key at fault and the next step, and no secret.
func TestBadSettings(t *testing.T) {
	for _, c := range []struct {
		settings Settings
		want     string
	}{
		{Settings{"ssl.keystore.location": "testdata/missing.jks"}, "ssl.keystore.location: stat testdata/missing.jks: no such file"},
		{Settings{"ssl.keystore.location": "testdata/keytool.jks", "ssl.keystore.password": "geheim"}, "ssl.keystore.location=testdata/keytool.jks: it is corrupt, or ssl.keystore.password is wrong"},
		{Settings{"ssl.keystore.location": "testdata/separate.jks", "ssl.keystore.password": password}, "is ssl.key.password right?"},
		{Settings{"ssl.keystore.location": "testdata/keytool.p12", "ssl.keystore.password": "geheim"}, "the password is wrong: set ssl.keystore.password"},
		{Settings{"ssl.keystore.location": "testdata/trust.p12", "ssl.keystore.password": password}, "it has no private key"},
		{Settings{"ssl.keystore.location": "testdata/recipes/two-keys.p12", "ssl.keystore.password": password}, "it has several private keys: leave one"},
		{Settings{"ssl.keystore.location": "testdata/trust.jks", "ssl.keystore.password": password}, "it has 0 private keys"},
		{Settings{"ssl.keystore.location": "testdata/encrypted.pem"}, "is encrypted: set ssl.key.password"},
		{Settings{"ssl.keystore.location": "testdata/encrypted.pem", "ssl.key.password": "geheim"}, "is ssl.key.password right?"},
		{Settings{"ssl.truststore.location": "testdata/trust-clear.p12", "ssl.truststore.password": "geheim"}, "the password is wrong: set ssl.truststore.password"},
		{Settings{"ssl.keystore.location": "testdata/ca.pem"}, "it has no private key"},
		{Settings{"ssl.keystore.location": "testdata/make.sh"}, "neither PEM, PKCS12 nor JKS"},
		{Settings{"ssl.keystore.location": "testdata"}, "testdata is not a file"},
		{Settings{"ssl.keystore.key": "geheim"}, "ssl.keystore.key and ssl.keystore.certificate.chain go together"},
		{Settings{"ssl.truststore.location": "testdata/unmarked.p12", "ssl.truststore.password": password}, "it has no trusted certificate that can be read; keytool -importcert adds one"},
		{Settings{"ssl.truststore.location": "testdata/keytool.p12", "ssl.truststore.password": "geheim"}, "the password is wrong: set ssl.truststore.password"},
		{Settings{"ssl.truststore.location": "testdata/trust-clear.p12"}, "the password is wrong: set ssl.truststore.password"},
		{Settings{"ssl.truststore.location": "testdata/trust.p12"}, "the password is wrong: set ssl.truststore.password"},
		{Settings{"ssl.truststore.location": "testdata/trust.jks", "ssl.truststore.password": "geheim"}, "ssl.truststore.password is wrong"},
		{Settings{"ssl.client.auth": "maybe"}, "ssl.client.auth=maybe: choose required, requested or none"},
		{Settings{"ssl.endpoint.identification.algorithm": "ldaps"}, "ssl.endpoint.identification.algorithm=ldaps: choose https"},
		{Settings{"ssl.enabled.protocols": "TLSv1.1,TLSv1.3"}, "none between two others"},
		{Settings{"ssl.enabled.protocols": "SSLv3"}, "choose one or more"},
		{Settings{"ssl.cipher.suites": "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256"}, "ssl.cipher.suites has none"},
		{Settings{"ssl.cipher.suites": "TLS_AES_128_GCM_SHA256", "ssl.enabled.protocols": "TLSv1.2"}, "ssl.cipher.suites has none"},
		{Settings{"ssl.principal.mapping.rules": "RULE:x"}, "ssl.principal.mapping.rules: the rule RULE:x: it lacks a slash"},
	} {
		_, err := Load(c.settings)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "geheim") {
			t.Errorf("%v:\n got %v\nwant %s", c.settings, err, c.want)
		}
	}
}

func TestVersionsAndSuites(t *testing.T) {
	const old, modern = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_AES_256_GCM_SHA384"
	for _, c := range []struct {
		enabled, suites string
		from, to        uint16
		chosen          int // suites for TLS 1.2
		warnings        string
	}{
		{"TLSv1.2,TLSv1.3", "", 0x303, 0x304, 0, ""},
		{"", "", 0x303, 0x304, 0, ""},
		{" , ", "", 0x303, 0x304, 0, ""},
		{"TLSv1.2", "", 0x303, 0x303, 0, ""},
		{"TLSv1.3, TLSv1.2, SSLv2Hello", "", 0x303, 0x304, 0, "ssl.enabled.protocols: ottla has no SSLv2Hello"},
		{"TLSv1.2,TLSv1.3", old, 0x303, 0x303, 1, ""},
		{"TLSv1.2,TLSv1.3", "TLS_AES_128_GCM_SHA256,TLS_CHACHA20_POLY1305_SHA256," + modern, 0x304, 0x304, 0, ""},
		{"TLSv1.2", old + "," + modern, 0x303, 0x303, 1, ""},
		{"TLSv1.2,TLSv1.3", old + ",TLS_RSA_WITH_AES_128_CBC_SHA", 0x303, 0x303, 1, "ssl.cipher.suites: ottla has no TLS_RSA_WITH_AES_128_CBC_SHA"},
		{"TLSv1.2,TLSv1.3", old + "," + modern, 0x303, 0x304, 1, "ssl.cipher.suites: TLSv1.3 has all of its suites, which cannot be chosen; take it out of ssl.enabled.protocols to do without them"},
	} {
		got, warnings, err := versionsAndSuites(Settings{"ssl.enabled.protocols": c.enabled, "ssl.cipher.suites": c.suites})
		if err != nil {
			t.Errorf("%+v: %v", c, err)
		} else if got.MinVersion != c.from || got.MaxVersion != c.to || len(got.CipherSuites) != c.chosen || strings.Join(warnings, "\n") != c.warnings {
			t.Errorf("%+v:\n got %x to %x, suites %v, %q", c, got.MinVersion, got.MaxVersion, got.CipherSuites, warnings)
		}
	}
}

// TestDistinguishedName compares with what Java's X500Principal.getName printed.
func TestDistinguishedName(t *testing.T) {
	names, err := os.ReadFile("testdata/names.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(names)) {
		der, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		b, err := hex.DecodeString(der)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DistinguishedName(b); err != nil || got != want {
			t.Errorf("%s: %v (-want +got)\n%s", der, err, cmp.Diff(want, got))
		}
	}
}
