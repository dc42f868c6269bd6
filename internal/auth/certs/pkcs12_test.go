package certs

import (
	"crypto/x509"
	"os"
	"slices"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

// A key store that serves as trust store trusts what Java's does. The authority in the key's chain
// is not among that, unless it was also imported: it would admit every client that it has signed.
func TestKeyStoreAsTrustStore(t *testing.T) {
	for file, want := range map[string][]string{
		"keytool.jks": {"Example CA", "broker-1.example.com"},
		"keytool.p12": {"Example CA", "broker-1.example.com"},
		"openssl.p12": {"broker-1.example.com"},
		"legacy.p12":  {"broker-1.example.com"},
	} {
		s := load(t, map[string]string{"ssl.truststore.location": "testdata/" + file, "ssl.truststore.password": password})
		var got []string
		for _, c := range s.trusted.certificates {
			got = append(got, c.Subject.CommonName)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s trusts %q, want %q", file, got, want)
		}
	}
}

// TestPKCS12OfAnotherWriter reads all that go-pkcs12 writes, which includes PBMAC1.
func TestPKCS12OfAnotherWriter(t *testing.T) {
	root := issue(t, "root", nil, x509.ECDSAWithSHA256, asAuthority)
	leaf := issue(t, "leaf", root, x509.ECDSAWithSHA256)
	for name, encoder := range map[string]*pkcs12.Encoder{
		"RC2": pkcs12.LegacyRC2, "3DES": pkcs12.LegacyDES, "AES": pkcs12.Modern2023, "PBMAC1": pkcs12.Modern2026, "none": pkcs12.Passwordless,
	} {
		for _, password := range []string{"", "x", "пароль", "a password that is longer than a block of any of the hashes, when it is in UTF-16"} {
			if encoder == pkcs12.Passwordless && password != "" {
				continue
			}
			data, err := encoder.Encode(leaf.key, leaf.Certificate, certificatesOf(root), password)
			if err != nil {
				t.Fatal(err)
			}
			key, chain, err := pkcs12Store{}.keys(data, password, password)
			if err != nil || !leaf.key.Equal(key) || !slices.EqualFunc(chain, certificatesOf(leaf, root), (*x509.Certificate).Equal) {
				t.Errorf("%s, %q: a key store gives %d certificates, %v", name, password, len(chain), err)
			}
			if _, _, err := (pkcs12Store{}).keys(data, "wrong", "wrong"); err == nil && encoder != pkcs12.Passwordless {
				t.Errorf("%s, %q: a wrong password opens the key store", name, password)
			}
			if data, err = encoder.EncodeTrustStore(certificatesOf(root), password); err != nil {
				t.Fatal(err)
			}
			if got, _, err := (pkcs12Store{}).trusted(data, password); err != nil || len(got) != 1 || !got[0].Equal(root.Certificate) {
				t.Errorf("%s, %q: a trust store gives %d certificates, %v", name, password, len(got), err)
			}
		}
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
