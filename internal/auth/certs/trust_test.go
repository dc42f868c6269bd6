package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"
)

// An issued certificate comes with its key.
type issued struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

// issue makes a certificate for localhost. Without an issuer it is self-signed.
func issue(t *testing.T, name string, issuer *issued, algorithm x509.SignatureAlgorithm, changes ...func(*x509.Certificate)) *issued {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{"localhost"},
		NotAfter: time.Now().Add(time.Hour), SignatureAlgorithm: algorithm, BasicConstraintsValid: true,
	}
	for _, change := range changes {
		change(template)
	}
	if issuer == nil {
		issuer = &issued{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Certificate, key.Public(), issuer.key)
	if err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &issued{c, key}
}

func asAuthority(c *x509.Certificate) { c.IsCA = true }

func certificatesOf(all ...*issued) (out []*x509.Certificate) {
	for _, c := range all {
		out = append(out, c.Certificate)
	}
	return out
}

func pemOf(all ...*issued) (text string) {
	for _, c := range all {
		text += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
	}
	return text
}

// A chain signed with SHA-1 passes and fails exactly where one signed with SHA-256 does.
func TestSHA1ChainsGetEveryCheck(t *testing.T) {
	for _, algorithm := range []x509.SignatureAlgorithm{x509.ECDSAWithSHA256, x509.ECDSAWithSHA1} {
		sign := func(name string, issuer *issued, changes ...func(*x509.Certificate)) *issued {
			return issue(t, name, issuer, algorithm, changes...)
		}
		below := func(issuers ...*issued) []*issued { return append([]*issued{sign("leaf", issuers[0])}, issuers...) }
		expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }
		root, namesake := sign("root", nil, asAuthority), sign("root", nil, asAuthority)
		middle, pinned := sign("middle", root, asAuthority), sign("pinned", sign("unknown", nil, asAuthority))
		last := sign("last", root, asAuthority, func(c *x509.Certificate) { c.MaxPathLenZero = true })
		trusted := newTrustStore(certificatesOf(root, pinned))
		for name, c := range map[string]struct {
			chain []*issued
			fails string
		}{
			"below the root":        {below(root)[:1], ""},
			"with the root":         {below(root), ""},
			"below an intermediate": {below(middle), ""},
			"SHA-256 at the end":    {[]*issued{issue(t, "leaf", middle, x509.ECDSAWithSHA256), middle}, ""},
			"trusted itself":        {[]*issued{pinned}, ""},
			"no intermediate":       {below(middle)[:1], "unknown authority"},
			"a root of that name":   {below(namesake), "unknown authority"},
			"another intermediate":  {[]*issued{sign("leaf", sign("middle", namesake, asAuthority)), middle}, "unknown authority"},
			"below a leaf":          {below(sign("client", root)), "unknown authority"},
			"below a trusted leaf":  {below(pinned), "unknown authority"},
			"expired":               {[]*issued{sign("leaf", root, expired)}, "expired"},
			"expired intermediate":  {below(sign("middle", root, asAuthority, expired)), "expired"},
			"too long":              {below(sign("middle", last, asAuthority), last), "too many intermediates"},
			"for other names": {below(sign("middle", root, asAuthority, func(c *x509.Certificate) {
				c.PermittedDNSDomains, c.DNSNames = []string{"example.com"}, nil
			})), "not permitted"},
			"for servers only": {[]*issued{sign("leaf", root, func(c *x509.Certificate) {
				c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
			})}, "incompatible key usage"},
		} {
			err := trusted.verify(certificatesOf(c.chain...), x509.ExtKeyUsageClientAuth)
			if (err == nil) != (c.fails == "") || err != nil && !strings.Contains(err.Error(), c.fails) {
				t.Errorf("%s, %s: got %v, want %q", algorithm, name, err, c.fails)
			}
		}
	}
}

func TestHandshakeWithSHA1(t *testing.T) {
	root := issue(t, "root", nil, x509.ECDSAWithSHA1, asAuthority)
	settings := func(name string, root *issued) map[string]string {
		middle := issue(t, "middle", root, x509.ECDSAWithSHA1, asAuthority)
		leaf := issue(t, name, middle, x509.ECDSAWithSHA1)
		key, err := x509.MarshalPKCS8PrivateKey(leaf.key)
		if err != nil {
			t.Fatal(err)
		}
		return map[string]string{
			"ssl.keystore.key":               string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
			"ssl.keystore.certificate.chain": pemOf(leaf, middle),
		}
	}
	namesake := issue(t, "root", nil, x509.ECDSAWithSHA1, asAuthority)
	for _, version := range []string{"TLSv1.2", "TLSv1.3"} {
		for _, auth := range []string{"required", "requested"} {
			common := map[string]string{"ssl.truststore.certificates": pemOf(root), "ssl.client.auth": auth, "ssl.enabled.protocols": version}
			server := load(t, common, settings("broker", root))
			if w := server.Warnings(); len(w) != 1 || !strings.Contains(w[0], "CN=broker is signed with SHA-1") {
				t.Errorf("warnings: %q", w)
			}
			user, atServer, atClient := meet(t, server, load(t, common, settings("duke", root)), "localhost:9092")
			if user != "CN=duke" || atServer != nil || atClient != nil {
				t.Errorf("%s, %s: user %q; the server says %v, the client %v", version, auth, user, atServer, atClient)
			}
			user, atServer, _ = meet(t, server, load(t, common, settings("duke", namesake)), "localhost:9092")
			if atServer == nil || !strings.Contains(atServer.Error(), "unknown authority") {
				t.Errorf("%s, %s: a client of another authority is user %q; the server says %v", version, auth, user, atServer)
			}
		}
	}
}
