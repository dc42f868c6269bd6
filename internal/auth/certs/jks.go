package certs

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// jksStore reads JKS, which was Java's own kind until Java 9.
type jksStore struct{}

var jksMagic = [4]byte{0xfe, 0xed, 0xfe, 0xed}

func (jksStore) keys(data []byte, password, keyPassword string) (crypto.PrivateKey, []*x509.Certificate, error) {
	store, err := openJKS(data, password, "ssl.keystore.password")
	if err != nil {
		return nil, nil, err
	}
	names := slices.DeleteFunc(store.Aliases(), func(name string) bool { return !store.IsPrivateKeyEntry(name) })
	if len(names) != 1 {
		return nil, nil, fmt.Errorf("it has %d private keys: leave one; keytool -delete removes others", len(names))
	}
	entry, err := store.GetPrivateKeyEntry(names[0], latin1(keyPassword))
	if err != nil {
		return nil, nil, fmt.Errorf("its private key cannot be decrypted; is ssl.key.password right? (%w)", err)
	}
	private, err := parsePKCS8(entry.PrivateKey)
	if err != nil {
		return nil, nil, err
	}
	var found []*x509.Certificate
	for _, c := range entry.CertificateChain {
		parsed, err := x509.ParseCertificate(c.Content)
		if err != nil {
			return nil, nil, err
		}
		found = append(found, parsed)
	}
	return private, found, nil
}

func (jksStore) trusted(data []byte, password string) (found []*x509.Certificate, unreadable []string, err error) {
	if password == "" && len(data) > sha1.Size {
		data = signed(data[:len(data)-sha1.Size])
	}
	store, err := openJKS(data, password, "ssl.truststore.password")
	if err != nil {
		return nil, nil, err
	}
	for _, name := range store.Aliases() {
		der, err := trustedEntry(store, name)
		if err != nil {
			continue // a private key without certificates
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			unreadable = append(unreadable, fmt.Sprintf("certificate %s is left out: %s", name, err))
			continue
		}
		found = append(found, c)
	}
	return found, unreadable, nil
}

// trustedEntry returns the certificate that Java trusts by an entry: also the own one of a private
// key, but not that of who signed it.
func trustedEntry(store keystore.KeyStore, name string) ([]byte, error) {
	if store.IsPrivateKeyEntry(name) {
		chain, err := store.GetPrivateKeyEntryCertificateChain(name)
		if err != nil || len(chain) == 0 {
			return nil, errors.New("no certificate")
		}
		return chain[0].Content, nil
	}
	entry, err := store.GetTrustedCertificateEntry(name)
	return entry.Certificate.Content, err
}

func openJKS(data []byte, password, key string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithCaseExactAliases())
	if err := store.Load(bytes.NewReader(data), latin1(password)); err != nil {
		return store, fmt.Errorf("it is corrupt, or %s is wrong (%w)", key, err)
	}
	return store, nil
}

// signed returns the entries of a JKS store with the digest of an empty password. Java reads a
// trust store without its password as well, and does not check the digest then. The library always
// does.
func signed(entries []byte) []byte {
	digest := sha1.New()
	digest.Write([]byte("Mighty Aphrodite"))
	digest.Write(entries)
	return digest.Sum(bytes.Clone(entries))
}

// latin1 returns a password as the library wants it: a byte for each character.
func latin1(password string) (out []byte) {
	for _, r := range password {
		out = append(out, byte(r))
	}
	return out
}
