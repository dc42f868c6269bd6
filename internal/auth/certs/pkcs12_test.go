package certs

import (
	"crypto/x509"
	"os"
	"slices"
	"strings"
	"testing"
)

func commonNames(certificates []*x509.Certificate) (names []string) {
	for _, c := range certificates {
		names = append(names, c.Subject.CommonName)
	}
	return names
}

// A key store that serves as trust store trusts what Java's does. The authority in the key's chain
// is not among that, unless it was also imported: it would admit every client that it has signed.
func TestKeyStoreAsTrustStore(t *testing.T) {
	const broker = "broker-1.example.com"
	for file, want := range map[string]struct{ chain, trusted, warning string }{
		"keytool.jks":                 {broker + " Example CA", "Example CA " + broker, ""},
		"keytool.p12":                 {broker + " Example CA", "Example CA " + broker, ""},
		"openssl.p12":                 {broker + " Example CA", broker, ""},
		"legacy.p12":                  {broker + " Example CA", broker, ""},
		"recipes/kafka.p12":           {"broker middle root", "broker other root", ""},
		"recipes/ca-first.p12":        {"broker", "broker other root", ""},
		"recipes/chain-only.p12":      {"broker middle root", "broker", ""},
		"recipes/chain-and-other.p12": {"broker middle root", "broker other", "CN=root is not trusted"},
		"recipes/bundle.p12":          {"broker middle root", "broker", ""},
		"recipes/imported.p12":        {"broker middle root", "broker other root", ""},
		"recipes/imported-last.p12":   {"broker middle root", "broker other root", ""},
	} {
		s := load(t, Settings{
			"ssl.keystore.location": "testdata/" + file, "ssl.keystore.password": password,
			"ssl.truststore.location": "testdata/" + file, "ssl.truststore.password": password,
		})
		if got := strings.Join(commonNames(s.chain), " "); got != want.chain {
			t.Errorf("%s has the chain %q, want %q", file, got, want.chain)
		}
		if got := strings.Join(slices.Sorted(slices.Values(commonNames(s.trusted.certificates))), " "); got != want.trusted {
			t.Errorf("%s trusts %q, want %q", file, got, want.trusted)
		}
		if got := strings.Join(s.Warnings(), "\n"); (got == "") != (want.warning == "") || !strings.Contains(got, want.warning) {
			t.Errorf("%s warns %q, want %q", file, got, want.warning)
		}
	}
}

func TestTrustStoreWithSeveralCAs(t *testing.T) {
	s := load(t, Settings{"ssl.truststore.location": "testdata/recipes/trust.p12", "ssl.truststore.password": password})
	if got := commonNames(s.trusted.certificates); !slices.Equal(got, []string{"other", "root"}) {
		t.Errorf("it trusts %q", got)
	}
}

// The MAC protects a store whose certificates are not encrypted.
func TestAlteredPKCS12IsRefused(t *testing.T) {
	data, err := os.ReadFile("testdata/trust-clear.p12")
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if got, _, err := (pkcs12Store{}).trusted(data, password); err == nil {
		t.Errorf("it gives %d certificates", len(got))
	}
}
