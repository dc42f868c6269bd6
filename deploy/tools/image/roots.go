package main

import (
	"encoding/pem"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// rootsFile is the first place where Go looks for the system's root certificates on Linux.
const rootsFile = "etc/ssl/certs/ca-certificates.crt"

// rootCertificates returns Mozilla's root certificates as PEM, for HTTPS to an object store, a
// token issuer or a schema registry. It leaves out those that Mozilla trusts only with a
// constraint, which PEM cannot express.
func rootCertificates() (file []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			file = append(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return file
}
