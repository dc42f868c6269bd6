package certs

import (
	"crypto/x509"
	"strings"
	"testing"
)

func TestPSSWithTheLongestSalt(t *testing.T) {
	s := load(t, Settings{"ssl.keystore.location": "testdata/pss.pem", "ssl.truststore.location": "testdata/pss-ca.pem", "ssl.client.auth": "required"})
	if len(s.chain) != 2 {
		t.Fatalf("the chain has %d certificates, want 2", len(s.chain))
	}
	if user, atServer, atClient := meet(t, s, s, "localhost:9092"); user != "CN=localhost" || atServer != nil || atClient != nil {
		t.Errorf("user %q; the server says %v, the client %v", user, atServer, atClient)
	}
	namesake := load(t, Settings{"ssl.truststore.location": "testdata/ca.pem"})
	if namesake.trusted.verify(s.chain, x509.ExtKeyUsageClientAuth) == nil {
		t.Error("another CA of the same name verifies the chain")
	}
	s.chain[0].Signature[9] ^= 1
	if s.trusted.verify(s.chain, x509.ExtKeyUsageClientAuth) == nil {
		t.Error("a wrong signature is accepted")
	}
}

func TestPSSKeyNamesTheRemedy(t *testing.T) {
	if _, err := Load(Settings{"ssl.keystore.location": "testdata/pss-key.pem"}); err == nil || !strings.Contains(err.Error(), "for an RSA or EC key") {
		t.Error(err)
	}
}
