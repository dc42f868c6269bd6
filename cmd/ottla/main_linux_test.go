package main

import (
	"crypto/x509"
	"os"
	"testing"
)

// The container image has no certificate files. HTTPS to an object store, a token issuer or a
// schema registry needs root certificates all the same.
func TestRootCertificatesWithoutSystemFiles(t *testing.T) {
	t.Setenv("SSL_CERT_FILE", os.DevNull)
	t.Setenv("SSL_CERT_DIR", t.TempDir())
	roots, err := x509.SystemCertPool()
	if err != nil {
		t.Fatal(err)
	}
	if roots.Equal(x509.NewCertPool()) {
		t.Error("the binary trusts no certificate authority")
	}
}
