// Package certs has the certificates, keys and trusted authorities that TLS needs, as Kafka's ssl.*
// keys name them. It reads PEM, PKCS12 and JKS, from files or from the keys themselves.
//
// A [Store] is what was read, and never changes. It makes connections of TLS on both ends, and says
// which user a client's certificate stands for. A [Keeper] has the store of a listener, and
// replaces it while the listener is open. The broker keeps one for each listener; the command line
// loads a store for its client.
package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"strings"
	"time"

	"ottla/internal/base/humanize"
)

// Settings are the ssl.* keys of one listener or one client, by their whole names. A key that is
// missing has Kafka's default.
type Settings map[string]string

// get returns the value of a key, without the blanks around it.
func (s Settings) get(key, otherwise string) string {
	if value, ok := s[key]; ok {
		return strings.TrimSpace(value)
	}
	return otherwise
}

// A Store has the certificates of one end. It is immutable, and may be used by many goroutines.
type Store struct {
	settings Settings
	files    []stamp
	chain    []*x509.Certificate // the own certificate first; nil if there is none
	trusted  trustStore
	checks   bool // the name in a server's certificate
	rules    []rule
	warnings []string
	heldBack bool // chain is older than the files: see [Keeper.trustFirst]
	server   *tls.Config
	client   *tls.Config // but for the server's name
}

// Load reads what the settings name. Its errors name the key at fault, and no secret.
func Load(settings Settings) (*Store, error) {
	s := &Store{settings: maps.Clone(settings)}
	own, err := s.loadKeys()
	if err != nil {
		return nil, err
	}
	if s.trusted, err = s.loadTrusted(); err != nil {
		return nil, err
	}
	if s.rules, err = parseRules(settings.get("ssl.principal.mapping.rules", "DEFAULT")); err != nil {
		return nil, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	switch algorithm := settings.get("ssl.endpoint.identification.algorithm", "https"); strings.ToLower(algorithm) {
	case "":
	case "https":
		s.checks = true
	default:
		return nil, fmt.Errorf("ssl.endpoint.identification.algorithm=%s: choose https, or an empty value to leave a server's name unchecked", algorithm)
	}
	common, warnings, err := versionsAndSuites(settings)
	if err != nil {
		return nil, err
	}
	s.warnings = append(s.warnings, warnings...)
	if own != nil {
		common.Certificates = []tls.Certificate{*own}
	}
	s.client, s.server = common, common.Clone()
	s.client.RootCAs = s.trusted.pool
	s.client.InsecureSkipVerify = true  // checkServer verifies instead
	s.server.ClientCAs = s.trusted.pool // named to clients, which choose their certificate by it
	s.server.VerifyConnection = s.checkClient
	s.server.SessionTicketsDisabled = true // or a client could go on with a certificate that is no longer trusted
	switch auth := settings.get("ssl.client.auth", "none"); auth {
	case "none":
	case "requested":
		s.server.ClientAuth = tls.RequestClientCert
	case "required":
		s.server.ClientAuth = tls.RequireAnyClientCert
	default:
		return nil, fmt.Errorf("ssl.client.auth=%s: choose required, requested or none", auth)
	}
	return s, nil
}

// Warnings returns one sentence for each setting that has no effect or is unsafe.
func (s *Store) Warnings() []string { return s.warnings }

// Expires returns when the first certificate of the own chain ends; zero without a chain.
func (s *Store) Expires() (first time.Time) {
	for _, c := range s.chain {
		if first.IsZero() || c.NotAfter.Before(first) {
			first = c.NotAfter
		}
	}
	return first
}

// Certificates returns the own certificate with its key, if there is one. It must not be changed.
func (s *Store) Certificates() []tls.Certificate { return s.server.Certificates }

// Server returns the server's end of conn. Its first Read or Write does the handshake.
func (s *Store) Server(conn net.Conn) *tls.Conn { return tls.Server(conn, s.server) }

// Client returns the configuration for a connection to a host. The caller owns it.
func (s *Store) Client(host string) *tls.Config {
	config := s.client.Clone()
	config.ServerName = host
	config.VerifyConnection = func(state tls.ConnectionState) error { return s.checkServer(state.PeerCertificates, host) }
	return config
}

// Connect returns the client's end of conn once the handshake is done. address, host:port, is what
// conn was dialled to; the server's certificate has to be for that host. Connect takes conn over,
// and closes it if it fails. ctx bounds the handshake only.
func (s *Store) Connect(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	secure := tls.Client(conn, s.Client(host))
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close() // nothing was sent: there is nothing to lose by an error
		return nil, explain(err)
	}
	return secure, nil
}

// explain adds to the error of a client's handshake what may help.
func explain(err error) error {
	var unknown x509.UnknownAuthorityError
	switch {
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, io.EOF):
		return fmt.Errorf("it does not respond with TLS; is that port a listener with SSL? (%w)", err)
	case errors.As(err, &unknown):
		return fmt.Errorf("its certificate is not signed by a certificate authority (CA) in ssl.truststore.location: %w", err)
	}
	return fmt.Errorf("TLS: %w", err)
}

// checkServer verifies the certificates of a server. crypto/tls could do it, but takes no notice of
// the common name (CN). Kafka's clients do if the certificate has no alternative names of hosts,
// and many brokers have such certificates.
func (s *Store) checkServer(chain []*x509.Certificate, host string) error {
	err := s.trusted.verify(chain, x509.ExtKeyUsageServerAuth)
	if err == nil && s.checks {
		err = checkHost(chain[0], host)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// checkClient verifies the certificates of a client, if it has sent any. crypto/tls enforces
// ssl.client.auth=required, but its own verification would refuse signatures with SHA-1.
func (s *Store) checkClient(state tls.ConnectionState) error {
	chain := state.PeerCertificates
	if len(chain) == 0 {
		return nil
	}
	if err := s.trusted.verify(chain, x509.ExtKeyUsageClientAuth); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// checkHost returns an error unless c is for the host. Source: Java's HostnameChecker.
func checkHost(c *x509.Certificate, host string) error {
	if len(c.DNSNames) == 0 && net.ParseIP(host) == nil {
		c = &x509.Certificate{Subject: c.Subject, DNSNames: []string{c.Subject.CommonName}}
	}
	return c.VerifyHostname(host)
}

// User returns the name of the user that a client is by its certificate. It is empty if the client
// has shown none. An error says that no rule of ssl.principal.mapping.rules fits.
func (s *Store) User(client tls.ConnectionState) (string, error) {
	if len(client.PeerCertificates) == 0 {
		return "", nil
	}
	name, err := DistinguishedName(client.PeerCertificates[0].RawSubject)
	if err != nil {
		return "", err
	}
	return mapName(s.rules, name)
}

// maxFileBytes is the size limit of a store. Those with all authorities of the world have some
// hundred KiB.
const maxFileBytes = 16 << 20

// A stamp says which state of a file was read.
type stamp struct {
	path     string
	modified time.Time
	size     int64
}

func stampOf(path string) (stamp, error) {
	info, err := os.Stat(path)
	if err != nil {
		return stamp{}, err
	}
	if info.IsDir() || info.Size() > maxFileBytes {
		return stamp{}, fmt.Errorf("%s is not a file of less than %s", path, humanize.ExactBytes(maxFileBytes))
	}
	return stamp{path, info.ModTime(), info.Size()}, nil
}

// read reads a file, and remembers its state from before that: if the file changes meanwhile, it is
// read again.
func (s *Store) read(path string) ([]byte, error) {
	before, err := stampOf(path)
	if err != nil {
		return nil, err
	}
	s.files = append(s.files, before)
	return os.ReadFile(path)
}

// current reports whether the files are still as they were read.
func (s *Store) current() bool {
	for _, f := range s.files {
		if now, err := stampOf(f.path); err != nil || now.size != f.size || !now.modified.Equal(f.modified) {
			return false
		}
	}
	return true
}
