package sso

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
)

// A sealer turns values into text for a cookie, which only a sealer with the same secret and
// purpose can read or make. It uses AES-256-GCM.
type sealer struct{ aead cipher.AEAD }

// deriveKey returns a key of 256 bits for one purpose.
func deriveKey(secret, purpose string) ([]byte, error) {
	return hkdf.Key(sha256.New, []byte(secret), nil, "ottla console "+purpose, 32)
}

func newSealer(secret, purpose string) (sealer, error) {
	key, err := deriveKey(secret, purpose)
	if err != nil {
		return sealer{}, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return sealer{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return sealer{aead}, err
}

// seal encodes value as JSON. A tail follows it after a line break, since JSON would expand it.
func (s sealer) seal(value any, tail []byte) (string, error) {
	plain, err := json.Marshal(value)
	if err != nil {
		return "", err
	}
	if len(tail) > 0 {
		plain = append(append(plain, '\n'), tail...)
	}
	return base64.RawURLEncoding.EncodeToString(s.aead.Seal(nil, nil, plain, nil)), nil
}

// open decodes text into value, and returns its tail and whether it is authentic.
func (s sealer) open(text string, value any) (tail []byte, ok bool) {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil, false
	}
	plain, err := s.aead.Open(nil, nil, sealed, nil)
	plain, tail, _ = bytes.Cut(plain, []byte{'\n'})
	return tail, err == nil && json.Unmarshal(plain, value) == nil
}
