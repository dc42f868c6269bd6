package main

import (
	"testing"

	"ottla/internal/auth/certs"
)

// Only a main package can make crypto/x509 accept such a certificate.
func TestNegativeSerialNumber(t *testing.T) {
	if _, err := certs.Load(certs.Settings{"ssl.truststore.location": "../../internal/auth/certs/testdata/negative-serial.pem"}); err != nil {
		t.Error(err)
	}
}
