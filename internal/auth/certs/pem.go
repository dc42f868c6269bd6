package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/youmark/pkcs8"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// pemStore reads PEM. A value in server.properties mostly has it in a single line, with blanks
// where a file has new lines. Kafka takes that, and encoding/pem does not.
type pemStore struct{}

// A block is an object of PEM.
type block struct {
	kind string // such as CERTIFICATE
	body string // headers and base64
}

var blockForm = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END `)

// asText decodes a file that an editor may have saved as UTF-16. Data without a byte order mark
// stays as it is.
func asText(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // invalid UTF-16 becomes U+FFFD
	return text
}

func isPEM(data []byte) bool { return bytes.Contains(asText(data), []byte("-----BEGIN ")) }

func blocks(data []byte) (out []block) {
	for _, m := range blockForm.FindAllSubmatch(asText(data), -1) {
		out = append(out, block{string(m[1]), string(m[2])})
	}
	return out
}

func (b block) der() ([]byte, error) {
	der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(b.body), ""))
	if err != nil {
		return nil, fmt.Errorf("its %s is not valid base64: %w", b.kind, err)
	}
	return der, nil
}

func (pemStore) keys(data []byte, _, password string) (private crypto.PrivateKey, found []*x509.Certificate, err error) {
	for _, b := range blocks(data) {
		switch {
		case b.kind == "CERTIFICATE":
			c, err := b.certificate()
			if err != nil {
				return nil, nil, err
			}
			found = append(found, c)
		case strings.HasSuffix(b.kind, "PRIVATE KEY"):
			if private != nil {
				return nil, nil, errors.New("it has several private keys: leave one")
			}
			if private, err = b.key(password, "ssl.key.password"); err != nil {
				return nil, nil, err
			}
		}
	}
	if private == nil {
		return nil, nil, errors.New("it has no private key")
	}
	return private, found, nil
}

// PrivateKey returns the first private key in a text of PEM. setting is what errors call the
// password, which may be empty if the key is not encrypted.
func PrivateKey(text []byte, password, setting string) (crypto.PrivateKey, error) {
	for _, b := range blocks(text) {
		if strings.HasSuffix(b.kind, "PRIVATE KEY") {
			return b.key(password, setting)
		}
	}
	return nil, errors.New("it has no private key")
}

func (b block) key(password, setting string) (crypto.PrivateKey, error) {
	if strings.Contains(b.body, "Proc-Type:") {
		return nil, errors.New("its private key is encrypted in a form that Kafka does not read either; " + convertKey)
	}
	der, err := b.der()
	if err != nil {
		return nil, err
	}
	switch b.kind {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(der)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(der)
	case "ENCRYPTED PRIVATE KEY":
		if password == "" {
			return nil, errors.New("its private key is encrypted: set " + setting)
		}
		return decryptKey(der, password, setting)
	}
	return parsePKCS8(der)
}

// convertKey is the remedy for a key that is encrypted in an unsupported way.
const convertKey = "replace the key with the output of: openssl pkcs8 -topk8 -provider default -provider legacy -in FILE"

// scryptOID is the object identifier of scrypt, as it stands in a key that is encrypted with it.
var scryptOID = []byte("\x06\x09\x2b\x06\x01\x04\x01\xda\x47\x04\x0b")

// decryptKey returns the key in an EncryptedPrivateKeyInfo of PKCS8.
func decryptKey(der []byte, password, setting string) (key crypto.PrivateKey, err error) {
	if bytes.Contains(der, scryptOID) { // the library would allocate as much memory as the key asks for
		return nil, errors.New("its private key is encrypted with scrypt, which is not supported; " + convertKey)
	}
	defer func() {
		if r := recover(); r != nil { // the library does not check the lengths of the IV and the ciphertext
			key, err = nil, fmt.Errorf("its private key is corrupt (%v): restore it from a copy", r)
		}
	}()
	key, err = pkcs8.ParsePKCS8PrivateKey(der, []byte(password))
	switch {
	case err == nil:
		return key, nil
	case says(err, "incorrect password"): // the library says so of all that does not parse after decryption
		return nil, fmt.Errorf("its private key cannot be decrypted; is %s right? If so, and it is an RSA or EC key, %s", setting, convertKey)
	}
	return nil, fmt.Errorf("its private key cannot be read (%w); %s", err, convertKey)
}

func (b block) certificate() (*x509.Certificate, error) {
	der, err := b.der()
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func (pemStore) trusted(data []byte, _ string) (found []*x509.Certificate, unreadable []string, err error) {
	for i, b := range blocks(data) {
		if b.kind != "CERTIFICATE" {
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
