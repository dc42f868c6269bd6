package certs

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
)

// A format reads one kind of store. Java trusts a PKCS12 or JKS store by its contents, whatever
// ssl.keystore.type says, and so does this package with all kinds.
type format interface {
	// keys returns the private key and the certificates beside it, in any order.
	keys(data []byte, storePassword, keyPassword string) (crypto.PrivateKey, []*x509.Certificate, error)
	// trusted returns the trusted certificates, and a sentence for each that is left out.
	trusted(data []byte, password string) (certificates []*x509.Certificate, warnings []string, err error)
}

// formatOf tells a store's kind by its first bytes. path is where they come from.
func formatOf(data []byte, path string) (format, error) {
	switch {
	case isPEM(data):
		return pemStore{}, nil
	case len(data) >= 4 && [4]byte(data) == jksMagic:
		return jksStore{}, nil
	case len(data) > 0 && data[0] == 0x30: // a SEQUENCE of ASN.1
		return pkcs12Store{path}, nil
	}
	return nil, errors.New("it is neither PEM, PKCS12 nor JKS; keytool -importkeystore -deststoretype PKCS12 converts what Java can read")
}

// loadKeys reads the own key and certificates; nil if the settings name none.
func (s *Store) loadKeys() (*tls.Certificate, error) {
	const at, inline, chain = "ssl.keystore.location", "ssl.keystore.key", "ssl.keystore.certificate.chain"
	path, key, certificates := s.settings.get(at, ""), s.settings.get(inline, ""), s.settings.get(chain, "")
	from := at + "=" + path
	var data []byte
	var err error
	switch {
	case path != "" && key+certificates != "":
		return nil, fmt.Errorf("%s and %s are both set: take one out", at, inline)
	case path != "":
		data, err = s.readKeyStore(path)
	case key != "" && certificates != "":
		data, from = []byte(key+"\n"+certificates), inline
	case key+certificates != "":
		return nil, fmt.Errorf("%s and %s go together: set both", inline, chain)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", at, err)
	}
	kind, err := formatOf(data, path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	password := s.settings.get("ssl.keystore.password", "")
	keyPassword := s.settings.get("ssl.key.password", "")
	if keyPassword == "" {
		keyPassword = password
	}
	private, found, err := kind.keys(data, password, keyPassword)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	own, err := s.own(private, found)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	return own, nil
}

// readKeyStore reads a key store: a file, or a directory with tls.key and tls.crt, which is how
// Kubernetes mounts a TLS Secret.
func (s *Store) readKeyStore(path string) ([]byte, error) {
	keyFile := filepath.Join(path, "tls.key")
	if _, err := os.Lstat(keyFile); err != nil {
		return s.read(path)
	}
	key, keyErr := s.read(keyFile)
	chain, chainErr := s.read(filepath.Join(path, "tls.crt"))
	return slices.Concat(key, []byte("\n"), chain), errors.Join(keyErr, chainErr)
}

var errNoCertificate = errors.New("none of its certificates belongs to its private key")

// certificatesOfKey returns the certificates that belong to a private key.
func certificatesOfKey(private crypto.PrivateKey, all []*x509.Certificate) (own []*x509.Certificate) {
	signer, ok := private.(crypto.Signer)
	if !ok {
		return nil
	}
	for _, c := range all {
		if public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); ok && public.Equal(signer.Public()) {
			own = append(own, c)
		}
	}
	return own
}

// own puts the certificates behind the one of the private key in the order of who signed whom, and
// leaves out the others.
func (s *Store) own(private crypto.PrivateKey, certificates []*x509.Certificate) (*tls.Certificate, error) {
	signer, ok := private.(crypto.Signer)
	if !ok {
		return nil, errors.New("its private key is of a kind that TLS does not use: make one with RSA or EC")
	}
	own := certificatesOfKey(private, certificates)
	if len(own) == 0 {
		return nil, errNoCertificate
	}
	next := slices.Index(certificates, own[0])
	out := &tls.Certificate{PrivateKey: patientSigner{signer, make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}, Leaf: certificates[next]}
	certificates = slices.Clone(certificates)
	for next >= 0 {
		last := certificates[next]
		s.chain, out.Certificate = append(s.chain, last), append(out.Certificate, last.Raw)
		certificates = slices.DeleteFunc(certificates, last.Equal) // a store may have it twice
		next = slices.IndexFunc(certificates, func(c *x509.Certificate) bool { return signedBy(last, c) })
	}
	if i := slices.IndexFunc(s.chain, signedWithSHA1); i >= 0 {
		s.warnings = append(s.warnings, fmt.Sprintf("the key store's certificate of %s is signed with SHA-1, which many clients refuse: have it signed with SHA-256", s.chain[i].Subject))
	}
	return out, nil
}

// loadTrusted reads the authorities whose certificates are accepted.
func (s *Store) loadTrusted() (trustStore, error) {
	const at, inline = "ssl.truststore.location", "ssl.truststore.certificates"
	path, text := s.settings.get(at, ""), s.settings.get(inline, "")
	from, data := at+"="+path, []byte(text)
	switch {
	case path != "" && text != "":
		return trustStore{}, fmt.Errorf("%s and %s are both set: take one out", at, inline)
	case path == "" && text == "":
		return trustStore{}, nil
	case path == "":
		from = inline
	default:
		var err error
		if data, err = s.read(path); err != nil {
			return trustStore{}, fmt.Errorf("%s: %w", at, err)
		}
	}
	kind, err := formatOf(data, path)
	if err != nil {
		return trustStore{}, fmt.Errorf("%s: %w", from, err)
	}
	certificates, warnings, err := kind.trusted(data, s.settings.get("ssl.truststore.password", ""))
	if err == nil && len(certificates) == 0 {
		err = errors.New("it has no trusted certificate that can be read; keytool -importcert adds one")
	}
	if err != nil {
		return trustStore{}, fmt.Errorf("%s: %w", from, err)
	}
	for _, why := range warnings {
		s.warnings = append(s.warnings, from+": "+why)
	}
	return newTrustStore(certificates), nil
}
