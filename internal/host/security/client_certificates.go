package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"ottla/internal/auth/certs"
)

// identifying returns the stores of the listeners at which a certificate names a client's
// principal. At a SASL_SSL listener it does not.
func (s *Certificates) identifying() (stores []*certs.Store) {
	for _, l := range s.view.Static.Listeners() {
		if l.SecurityProtocol != "SSL" {
			continue
		}
		store := s.keepers[l.Name].Store()
		if _, asks := store.ClientCAs(); asks {
			stores = append(stores, store)
		}
	}
	return stores
}

// ClientCAs reports whether any listener identifies clients by certificates, and returns the
// authorities to name to them. The pool is nil if the listeners trust different ones.
func (s *Certificates) ClientCAs() (pool *x509.CertPool, asks bool) {
	for _, store := range s.identifying() {
		next, _ := store.ClientCAs()
		if asks && !pool.Equal(next) {
			return nil, true
		}
		pool, asks = next, true
	}
	return pool, asks
}

// CertificateUser verifies a client's certificate, and returns its user's name at the first
// listener that accepts it. The error is a sentence for the client.
func (s *Certificates) CertificateUser(client tls.ConnectionState) (user string, err error) {
	err = errors.New("no SSL listener has ssl.client.auth")
	for _, store := range s.identifying() {
		if user, err = store.VerifiedUser(client); err == nil {
			return user, nil
		}
	}
	return "", fmt.Errorf("the client certificate is not accepted: %w", err)
}
