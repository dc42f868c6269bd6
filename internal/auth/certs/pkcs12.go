package certs

import (
	"bytes"
	"crypto"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"
)

// pkcs12Store reads PKCS12 (RFC 7292), as keytool and openssl write it.
//
// One file may be both key store and trust store. Only the attributes of a certificate then say
// whether it is trusted or merely part of the key's chain. go-pkcs12 does not expose them, so this
// package parses the format itself. The tests compare the two.
type pkcs12Store struct{}

func (pkcs12Store) keys(data []byte, password, keyPassword string) (crypto.PrivateKey, []*x509.Certificate, error) {
	bags, storeSecret, err := openPKCS12(data, password, true)
	if err != nil {
		return nil, nil, explainPassword(err, "ssl.keystore.password")
	}
	if len(bags.keys) != 1 {
		return nil, nil, fmt.Errorf("it has %d private keys: leave one; keytool -delete removes others", len(bags.keys))
	}
	private, err := bags.keys[0].privateKey(storeSecret)
	if errors.Is(err, errPassword) { // keytool cannot give a key its own password, but Java's API can
		private, err = bags.keys[0].privateKey(newSecret(keyPassword))
	}
	if errors.Is(err, errPassword) {
		return nil, nil, errors.New("its private key cannot be decrypted; are ssl.keystore.password and ssl.key.password right?")
	}
	if err != nil {
		return nil, nil, err
	}
	// The key's own certificate comes first: a trusted entry may be an older one for the same key.
	if i := bags.certificateOf(bags.keys[0]); i > 0 {
		bags.certificates[0], bags.certificates[i] = bags.certificates[i], bags.certificates[0]
	}
	var found []*x509.Certificate
	for _, b := range bags.certificates {
		c, err := b.certificate()
		if err == nil {
			found = append(found, c)
		} else if !b.trusted() { // an unrelated authority does not spoil the key
			return nil, nil, err
		}
	}
	return private, found, nil
}

// trusted returns what Java trusts: the certificates that keytool has marked, and the own
// certificate of each private key. The rest of a key's chain is not trusted. Without a password the
// MAC is not checked. Source: Java's PKCS12KeyStore and TrustStoreUtil.
func (pkcs12Store) trusted(data []byte, password string) (found []*x509.Certificate, unreadable []string, err error) {
	bags, _, err := openPKCS12(data, password, password != "")
	if err != nil {
		return nil, nil, explainPassword(err, "ssl.truststore.password")
	}
	ofKey := map[int]bool{}
	for _, key := range bags.keys {
		ofKey[bags.certificateOf(key)] = true
	}
	for i, b := range bags.certificates {
		if !b.trusted() && !ofKey[i] {
			continue
		}
		c, err := b.certificate()
		if err != nil {
			unreadable = append(unreadable, fmt.Sprintf("certificate %d is left out: %s", i+1, err))
			continue
		}
		found = append(found, c)
	}
	return found, unreadable, nil
}

func explainPassword(err error, key string) error {
	if errors.Is(err, errPassword) {
		return fmt.Errorf("%w: set %s", err, key)
	}
	return err
}

const (
	oidData           = "1.2.840.113549.1.7.1"
	oidEncryptedData  = "1.2.840.113549.1.7.6"
	oidKeyBag         = "1.2.840.113549.1.12.10.1.1"
	oidShroudedKeyBag = "1.2.840.113549.1.12.10.1.2"
	oidCertBag        = "1.2.840.113549.1.12.10.1.3"
	oidLocalKeyID     = "1.2.840.113549.1.9.21"
	oidJavaTrusted    = "2.16.840.1.113894.746875.1.1"
	oidPBMAC1         = "1.2.840.113549.1.5.14"
)

// A bag is one key or certificate of a store: SafeBag in RFC 7292.
type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []struct {
		Type   asn1.ObjectIdentifier
		Values asn1.RawValue
	} `asn1:"set,optional"`
}

// attribute returns the encoded values of an attribute, or nil if the bag does not have it.
func (b bag) attribute(oid string) []byte {
	for _, a := range b.Attributes {
		if a.Type.String() == oid {
			return a.Values.FullBytes
		}
	}
	return nil
}

func (b bag) trusted() bool { return b.attribute(oidJavaTrusted) != nil }

func (b bag) privateKey(password secret) (crypto.PrivateKey, error) {
	if b.Type.String() == oidKeyBag {
		return parsePKCS8(b.Value.Bytes)
	}
	return decryptKey(b.Value.Bytes, password)
}

func (b bag) certificate() (*x509.Certificate, error) {
	var c struct {
		Type asn1.ObjectIdentifier
		DER  []byte `asn1:"tag:0,explicit"`
	}
	if err := unmarshal(b.Value.Bytes, &c); err != nil {
		return nil, err
	}
	return x509.ParseCertificate(c.DER)
}

// pkcs12Bags has the keys and certificates of a store, in the order of the file.
type pkcs12Bags struct{ keys, certificates []bag }

// certificateOf returns the index of a key's own certificate, or -1. The two have the same local
// key id. If the only key has no id, its certificate is the first one.
func (s pkcs12Bags) certificateOf(key bag) int {
	id := key.attribute(oidLocalKeyID)
	if id == nil && len(s.keys) == 1 && len(s.certificates) > 0 {
		return 0
	}
	return slices.IndexFunc(s.certificates, func(c bag) bool { return id != nil && bytes.Equal(c.attribute(oidLocalKeyID), id) })
}

// openPKCS12 decrypts the bags of a store, and returns the password in the encoding that did so.
// Private keys stay encrypted. With checkMAC it verifies the MAC, if the store has one.
func openPKCS12(data []byte, password string, checkMAC bool) (pkcs12Bags, secret, error) {
	s := newSecret(password)
	bags, err := readBags(data, s, checkMAC)
	if errors.Is(err, errPassword) && password == "" {
		s.bmp = nil // some writers encode an empty password without the final zero
		bags, err = readBags(data, s, checkMAC)
	}
	return bags, s, err
}

func readBags(data []byte, password secret, checkMAC bool) (all pkcs12Bags, err error) {
	var pfx struct {
		Version int
		Content struct {
			Type  asn1.ObjectIdentifier
			Safes []byte `asn1:"tag:0,explicit"`
		}
		MAC pkcs12MAC `asn1:"optional"`
	}
	if err := unmarshal(data, &pfx); err != nil {
		return all, err
	}
	if checkMAC && pfx.MAC.Digest.Algorithm.Algorithm != nil {
		if err := pfx.MAC.verify(pfx.Content.Safes, password); err != nil {
			return all, err
		}
	}
	var safes []safe
	if err := unmarshal(pfx.Content.Safes, &safes); err != nil {
		return all, err
	}
	for _, s := range safes {
		bags, err := s.open(password)
		if err != nil {
			return all, err
		}
		for _, b := range bags {
			switch b.Type.String() { // secret keys and revocation lists have no use here
			case oidKeyBag, oidShroudedKeyBag:
				all.keys = append(all.keys, b)
			case oidCertBag:
				all.certificates = append(all.certificates, b)
			}
		}
	}
	return all, nil
}

// A safe is a list of bags, which may be encrypted as a whole: ContentInfo in RFC 7292.
type safe struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit"`
}

func (s safe) open(password secret) (bags []bag, err error) {
	var der []byte
	switch s.Type.String() {
	case oidData:
		err = unmarshal(s.Content.Bytes, &der)
	case oidEncryptedData:
		var e struct {
			Version int
			Content struct {
				Type   asn1.ObjectIdentifier
				Scheme pkix.AlgorithmIdentifier
				Data   asn1.RawValue `asn1:"tag:0"`
			}
		}
		if err := unmarshal(s.Content.Bytes, &e); err != nil {
			return nil, err
		}
		var encrypted []byte
		if encrypted, err = octets(e.Content.Data); err == nil {
			der, err = decrypt(e.Content.Scheme, encrypted, password)
		}
	default:
		err = unsupported(pkix.AlgorithmIdentifier{Algorithm: s.Type})
	}
	if err == nil {
		err = unmarshal(der, &bags)
	}
	return bags, err
}

// A pkcs12MAC authenticates a store by its password: MacData in RFC 7292.
type pkcs12MAC struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Sum       []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

// macHashes has the hashes that a pkcs12MAC may name, by object identifier.
var macHashes = map[string]func() hash.Hash{
	"1.3.14.3.2.26":          sha1.New,
	"2.16.840.1.101.3.4.2.1": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224,
}

// verify returns errPassword unless m is the MAC of content.
func (m pkcs12MAC) verify(content []byte, password secret) error {
	mac, err := m.newHMAC(password)
	if err != nil {
		return err
	}
	mac.Write(content)
	if !hmac.Equal(mac.Sum(nil), m.Digest.Sum) {
		return errPassword
	}
	return nil
}

func (m pkcs12MAC) newHMAC(password secret) (hash.Hash, error) {
	algorithm := m.Digest.Algorithm
	if algorithm.Algorithm.String() == oidPBMAC1 {
		return newPBMAC1(algorithm, password)
	}
	newHash := macHashes[algorithm.Algorithm.String()]
	if newHash == nil {
		return nil, unsupported(algorithm)
	}
	if err := checkIterations(m.Iterations); err != nil {
		return nil, err
	}
	kdf := pkcs12KDF{newHash, password.bmp, m.Salt, m.Iterations}
	return hmac.New(newHash, kdf.derive(forMAC, newHash().Size())), nil
}

// newPBMAC1 returns the HMAC of RFC 9579, whose key comes from PBKDF2.
func newPBMAC1(algorithm pkix.AlgorithmIdentifier, password secret) (hash.Hash, error) {
	var p struct{ KDF, HMAC pkix.AlgorithmIdentifier }
	if err := unmarshal(algorithm.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	newHash := hmacHashes[p.HMAC.Algorithm.String()]
	if newHash == nil {
		return nil, unsupported(p.HMAC)
	}
	key, err := pbkdf2Key(p.KDF, password, 0)
	if err != nil {
		return nil, err
	}
	return hmac.New(newHash, key), nil
}
