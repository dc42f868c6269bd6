package certs

import (
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
)

const oidPSS = "1.2.840.113549.1.1.10"

// pssHashes has the hashes that an RSA-PSS signature may use, by object identifier.
var pssHashes = map[string]crypto.Hash{
	"2.16.840.1.101.3.4.2.1": crypto.SHA256,
	"2.16.840.1.101.3.4.2.2": crypto.SHA384,
	"2.16.840.1.101.3.4.2.3": crypto.SHA512,
}

// unusualPSS returns the parameters of c's signature if that is RSA-PSS and unknown to crypto/x509,
// or else nil. crypto/x509 demands a salt as long as the hash. OpenSSL 3.0 takes the longest that
// fits, and Java accepts any. Source: RFC 4055, section 3.1.
func unusualPSS(c *x509.Certificate) *rsa.PSSOptions {
	if c.SignatureAlgorithm != x509.UnknownSignatureAlgorithm {
		return nil
	}
	var signed struct {
		Contents  asn1.RawValue
		Signature pkix.AlgorithmIdentifier
	}
	if _, err := asn1.Unmarshal(c.Raw, &signed); err != nil || signed.Signature.Algorithm.String() != oidPSS {
		return nil
	}
	var p struct {
		Hash      pkix.AlgorithmIdentifier `asn1:"explicit,tag:0"`
		Mask      pkix.AlgorithmIdentifier `asn1:"explicit,tag:1"` // only MGF1 with Hash verifies
		SaltBytes int                      `asn1:"explicit,tag:2,optional,default:20"`
	}
	_, err := asn1.Unmarshal(signed.Signature.Parameters.FullBytes, &p)
	hash, known := pssHashes[p.Hash.Algorithm.String()]
	if err != nil || !known || p.SaltBytes < 0 || p.SaltBytes > len(c.Signature) {
		return nil
	}
	return &rsa.PSSOptions{Hash: hash, SaltLength: p.SaltBytes}
}

// signedWithPSSBy reports whether c has a valid RSA-PSS signature of the issuer's key.
func signedWithPSSBy(c, issuer *x509.Certificate, options *rsa.PSSOptions) bool {
	key, ok := issuer.PublicKey.(*rsa.PublicKey)
	digest := options.Hash.New()
	digest.Write(c.RawTBSCertificate)
	return ok && rsa.VerifyPSS(key, options.Hash, digest.Sum(nil), c.Signature, options) == nil
}

// parsePKCS8 parses a private key. It names the remedy for a key that is restricted to RSA-PSS,
// which Java can use and crypto/tls cannot.
func parsePKCS8(der []byte) (crypto.PrivateKey, error) {
	var info struct {
		Version int
		Key     pkix.AlgorithmIdentifier
	}
	if _, err := asn1.Unmarshal(der, &info); err == nil && info.Key.Algorithm.String() == oidPSS {
		return nil, errors.New("its private key is of the type RSASSA-PSS, which ottla does not support: have a certificate issued for an RSA or EC key")
	}
	return x509.ParsePKCS8PrivateKey(der)
}
