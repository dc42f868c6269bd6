package demo

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"time"
)

// The demo's applications have users, so that the usage shows who causes the load. They
// authenticate at a listener of their own, by optional certificates. Passwords would have the
// console and the registry ask people for one too.
const (
	shopUser      = "shop"
	searchUser    = "search"
	analyticsUser = "analytics"
	mailUser      = "mail"
	monitorUser   = "monitor"

	appsListener = "APPS"
	nodeName     = "node"
)

// credentials are self-signed certificates, which trust each other.
type credentials struct {
	byName   map[string]tls.Certificate
	trusted  *x509.CertPool
	settings map[string]string // of the nodes
}

func newCredentials() (*credentials, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	c := &credentials{byName: map[string]tls.Certificate{}, trusted: x509.NewCertPool()}
	all := ""
	for _, name := range []string{nodeName, shopUser, searchUser, analyticsUser, mailUser, monitorUser} {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
			NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			return nil, fmt.Errorf("create the certificate of %s: %w", name, err)
		}
		c.byName[name], all = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, all+toPEM("CERTIFICATE", der)
	}
	c.trusted.AppendCertsFromPEM([]byte(all))
	c.settings = map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.key": toPEM("PRIVATE KEY", private), "ssl.keystore.certificate.chain": toPEM("CERTIFICATE", c.byName[nodeName].Certificate[0]),
		"ssl.truststore.type": "PEM", "ssl.truststore.certificates": all,
		"ssl.client.auth": "requested", "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
	}
	return c, nil
}

func toPEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// dialer returns that of a user's clients.
func (c *credentials) dialer(user string) *tls.Dialer {
	return &tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second},
		Config: &tls.Config{RootCAs: c.trusted, Certificates: []tls.Certificate{c.byName[user]}, MinVersion: tls.VersionTLS13}}
}
