package certs

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"time"
)

// A trustStore has the certificates that one end trusts. The zero value trusts the system's.
type trustStore struct {
	certificates []*x509.Certificate
	pool         *x509.CertPool // of certificates
}

func newTrustStore(certificates []*x509.Certificate) trustStore {
	return trustStore{certificates, poolOf(certificates)}
}

func poolOf(certificates []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool
}

// maxStandInChain is the longest chain that is verified with stand-ins. It bounds the signatures
// that a peer can have checked. Java has this limit for all chains.
const maxStandInChain = 10

// verify checks that a chain leads to a trusted certificate, and allows this usage. The chain is
// not empty, and begins with the peer's own certificate.
//
// Signatures with SHA-1 are accepted below the authorities of a configured trust store, and never
// below the system's. Source: "SHA1 jdkCA" in Java's jdk.certpath.disabledAlgorithms.
func (t trustStore) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	return t.verifyAt(chain, usage, time.Now())
}

func (t trustStore) verifyAt(chain []*x509.Certificate, usage x509.ExtKeyUsage, at time.Time) error {
	roots := t.pool
	if roots != nil && len(chain) <= maxStandInChain && slices.ContainsFunc(chain, needsStandIn) {
		chain, roots = withStandIns(chain, t.certificates)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: poolOf(chain[1:]), KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: at})
	return err
}

// needsStandIn reports whether c has a signature that Java accepts and Certificate.Verify does not.
func needsStandIn(c *x509.Certificate) bool { return signedWithSHA1(c) || unusualPSS(c) != nil }

// signedWithSHA1 reports whether c depends on a signature with SHA-1. A root does not: its
// signature is never checked.
func signedWithSHA1(c *x509.Certificate) bool {
	return (c.SignatureAlgorithm == x509.SHA1WithRSA || c.SignatureAlgorithm == x509.ECDSAWithSHA1) && !bytes.Equal(c.RawIssuer, c.RawSubject)
}

// signedBy reports whether c has a valid signature of the issuer's key, with SHA-1 or better. It
// checks neither the issuer's name nor that it is an authority.
func signedBy(c, issuer *x509.Certificate) bool {
	if options := unusualPSS(c); options != nil {
		return signedWithPSSBy(c, issuer, options)
	}
	return issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

// withStandIns returns stand-ins for a chain and its possible roots, which crypto/x509 can verify.
//
// Certificate.Verify has no option to accept more signatures. Its other checks must all still
// apply: validity, basic constraints, path length, name constraints and key usage. So each
// certificate is copied with a stand-in for its key. A copy is signed with the stand-in of its
// issuer's key only if the real signature is valid; otherwise it has no signature. The stand-in
// keys need not be secret, because no signature from the peer reaches Verify.
func withStandIns(chain, trusted []*x509.Certificate) (standIns []*x509.Certificate, roots *x509.CertPool) {
	issuers := slices.Concat(trusted, chain)
	for _, c := range chain {
		s := standIn(c)
		i := slices.IndexFunc(issuers, func(issuer *x509.Certificate) bool {
			return bytes.Equal(c.RawIssuer, issuer.RawSubject) && signedBy(c, issuer)
		})
		if i >= 0 {
			s.Signature = ed25519.Sign(standInKey(issuers[i]), c.RawTBSCertificate)
		}
		standIns = append(standIns, s)
	}
	roots = x509.NewCertPool()
	for _, root := range trusted {
		if slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return c.Equal(root) || bytes.Equal(c.RawIssuer, root.RawSubject) }) {
			roots.AddCert(standIn(root))
		}
	}
	return standIns, roots
}

// standIn returns a copy of c with its stand-in key, and without a signature.
func standIn(c *x509.Certificate) *x509.Certificate {
	s := *c
	s.PublicKeyAlgorithm, s.PublicKey = x509.Ed25519, standInKey(c).Public()
	s.SignatureAlgorithm, s.Signature = x509.PureEd25519, nil
	return &s
}

// standInKey returns the same key for two certificates exactly if their real keys are the same.
func standInKey(c *x509.Certificate) ed25519.PrivateKey {
	seed := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return ed25519.NewKeyFromSeed(seed[:])
}
