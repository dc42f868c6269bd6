package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// pkcs12Store reads PKCS12 with go-pkcs12.
type pkcs12Store struct {
	path string // for the commands that errors name
}

// go-pkcs12 tells these cases only by the text of an error. The tests have a file for each.
const (
	noKey         = "private key missing"
	twoKeys       = "expected exactly one key bag"
	noMAC         = "no MAC in data"
	keySafe       = "expected exactly 1 items" // a private key stands in a second one
	unmarked      = "not marked as trusted"
	markedTrusted = "unknown attribute with OID 2.16.840.1.113894.746875.1.1" // Java's mark
)

func says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

var errTwoCertificates = errors.New("two different certificates belong to its private key")

func (p pkcs12Store) keys(data []byte, password, keyPassword string) (crypto.PrivateKey, []*x509.Certificate, error) {
	private, all, err := decodeKeyStore(data, password)
	switch {
	case err == nil:
		return private, all, nil
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return nil, nil, errors.New("the password is wrong: set ssl.keystore.password")
	case says(err, noKey):
		return nil, nil, errors.New("it has no private key")
	case says(err, twoKeys):
		return nil, nil, errors.New("it has several private keys: leave one; keytool -delete removes others")
	}
	convert := fmt.Sprintf("openssl pkcs12 -legacy -aes256 -in %q -out keystore.pem", p.path)
	if errors.Is(err, errTwoCertificates) || keyPassword != password { // openssl would keep both, or fail
		convert = p.toJKS()
	}
	return nil, nil, fmt.Errorf("it cannot be read (%w); convert it, and set ssl.keystore.location to the result: %s", err, convert)
}

// toJKS returns the command that converts the store and keeps what it trusts. As PEM, the whole
// chain of its key would be trusted. keytool reads PKCS12 under either type, but asks for a key's
// own password only if it is told JKS.
func (p pkcs12Store) toJKS() string {
	return fmt.Sprintf("keytool -importkeystore -srckeystore %q -srcstoretype JKS -destkeystore store.jks -deststoretype JKS", p.path)
}

// decodeKeyStore returns the private key, and all certificates in the order of the file. The key's
// own need not be the first: keytool may write a trusted certificate before it.
func decodeKeyStore(data []byte, password string) (crypto.PrivateKey, []*x509.Certificate, error) {
	private, first, rest, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return nil, nil, err
	}
	all := slices.Insert(rest, 0, first)
	own := certificatesOfKey(private, all)
	if len(slices.CompactFunc(own, (*x509.Certificate).Equal)) > 1 {
		return nil, nil, errTwoCertificates
	}
	return private, all, nil
}

// trusted returns no more than Java trusts: the certificates that keytool has marked, and the own
// certificate of a private key. Source: Java's PKCS12KeyStore and TrustStoreUtil.
func (p pkcs12Store) trusted(data []byte, password string) (found []*x509.Certificate, warnings []string, err error) {
	found, err = pkcs12.DecodeTrustStore(data, password)
	if says(err, noMAC) { // Java ignores the password of a store that has none
		found, err = pkcs12.DecodeTrustStore(data, "")
	}
	if says(err, keySafe) || says(err, unmarked) {
		found, warnings, err = p.trustedBesideKey(data, password)
	}
	switch {
	case err == nil, says(err, noKey): // openssl marks no certificate by default
		return found, warnings, nil
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return nil, nil, errors.New("the password is wrong: set ssl.truststore.password")
	}
	return nil, nil, fmt.Errorf("it cannot be read (%w); convert it, and set ssl.truststore.location to the result: %s", err, p.toJKS())
}

// trustedBesideKey returns what a key store trusts. The CAs in the key's chain must not be trusted
// unless they were also imported: they would admit every client that they have signed.
//
// go-pkcs12 tells whether any certificate is marked, but not which. If none is, only the key's own
// is trusted. Otherwise Java wrote the file, and it writes the key's chain once and every imported
// certificate once more. So all that remains without one copy of each issuer is marked.
func (p pkcs12Store) trustedBesideKey(data []byte, password string) (found []*x509.Certificate, warnings []string, err error) {
	private, all, err := decodeKeyStore(data, password)
	if err != nil {
		return nil, nil, err
	}
	own := certificatesOfKey(private, all)
	if len(own) == 0 {
		return nil, nil, errNoCertificate
	}
	if _, err := pkcs12.ToPEM(data, password); !says(err, markedTrusted) { //nolint:staticcheck // no other call looks at the marks
		return own[:1], nil, err
	}
	issuers, found := withoutIssuers(own[0], all)
	// If the key's entry is first, the file ends with a marked certificate. That may be the only
	// copy of an issuer: Java adds an imported CA to the chain when it next reads the file.
	if last := all[len(all)-1]; len(own) == 1 && all[0] == own[0] && !slices.ContainsFunc(found, last.Equal) {
		found = append(found, last)
	}
	for _, c := range issuers {
		hasIssuer := slices.ContainsFunc(all, func(issuer *x509.Certificate) bool { return !c.Equal(issuer) && signedBy(c, issuer) })
		if !hasIssuer && !slices.ContainsFunc(found, c.Equal) {
			warnings = append(warnings, fmt.Sprintf("%s is not trusted, because it seems to be only in the key's chain; "+
				"if you imported it, convert the store, and set ssl.truststore.location to the result: %s", c.Subject, p.toJKS()))
		}
	}
	return found, warnings, nil
}

// withoutIssuers takes out of all one copy of each certificate that can be in the chain above own.
// It goes by names and key identifiers, as Java does, since it must not miss an issuer whose
// signature crypto/x509 cannot check.
func withoutIssuers(own *x509.Certificate, all []*x509.Certificate) (issuers, rest []*x509.Certificate) {
	chain, rest := []*x509.Certificate{own}, slices.Clone(all)
	for {
		i := slices.IndexFunc(rest, func(issuer *x509.Certificate) bool {
			return !slices.ContainsFunc(chain, issuer.Equal) && slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return namesIssuer(c, issuer) })
		})
		if i < 0 {
			return chain[1:], rest
		}
		chain = append(chain, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
}

// namesIssuer reports whether c claims to be signed by issuer, and is not self-signed.
func namesIssuer(c, issuer *x509.Certificate) bool {
	otherKey := c.AuthorityKeyId != nil && issuer.SubjectKeyId != nil && !bytes.Equal(c.AuthorityKeyId, issuer.SubjectKeyId)
	return !otherKey && strings.EqualFold(c.Issuer.String(), issuer.Subject.String()) && !signedBy(c, c)
}
