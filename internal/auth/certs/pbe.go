package certs

import (
	"bytes"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rc4"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"

	"golang.org/x/crypto/scrypt"

	"ottla/internal/base/humanize"
)

// This file decrypts what PKCS8 keys and PKCS12 stores encrypt with a password. The schemes are
// those of RFC 8018 (PBES1, PBES2), RFC 7292 (appendix C) and RFC 7914 (scrypt).

// errPassword says that a password does not decrypt or authenticate the data.
var errPassword = errors.New("the password is wrong")

// maxIterations bounds the work that a corrupt file can ask for. Java has the same limit.
const maxIterations = 5_000_000

// maxScryptBytes bounds the memory of scrypt, times its passes. OpenSSL's default takes 16 MiB.
const maxScryptBytes = 256 << 20

const (
	oidPBES1MD5DES = "1.2.840.113549.1.5.3"
	oidPBKDF2      = "1.2.840.113549.1.5.12"
	oidPBES2       = "1.2.840.113549.1.5.13"
	oidScrypt      = "1.3.6.1.4.1.11591.4.11"
)

// A pbeCipher is a block cipher in CBC mode, or RC4 if newBlock is nil.
type pbeCipher struct {
	keyBytes int
	newBlock func(key []byte) (cipher.Block, error)
}

// pkcs12Ciphers has the schemes of RFC 7292 by object identifier. All derive their keys with SHA-1.
var pkcs12Ciphers = map[string]pbeCipher{
	"1.2.840.113549.1.12.1.1": {16, nil},
	"1.2.840.113549.1.12.1.2": {5, nil},
	"1.2.840.113549.1.12.1.3": {24, des.NewTripleDESCipher},
	"1.2.840.113549.1.12.1.4": {16, func(key []byte) (cipher.Block, error) { return des.NewTripleDESCipher(slices.Concat(key, key[:8])) }},
	"1.2.840.113549.1.12.1.5": {16, newRC2},
	"1.2.840.113549.1.12.1.6": {5, newRC2},
}

// pbes2Ciphers has the ciphers of PBES2 by object identifier.
var pbes2Ciphers = map[string]pbeCipher{
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
}

// hmacHashes has the hash of each HMAC by object identifier. PBKDF2 without one means SHA-1.
var hmacHashes = map[string]func() hash.Hash{
	"":                    sha1.New,
	"1.2.840.113549.2.7":  sha1.New,
	"1.2.840.113549.2.8":  sha256.New224,
	"1.2.840.113549.2.9":  sha256.New,
	"1.2.840.113549.2.10": sha512.New384,
	"1.2.840.113549.2.11": sha512.New,
}

func unsupported(algorithm pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("it is protected with the algorithm %s, which ottla does not support; encrypt it with AES and SHA-256, the default of openssl 3 and keytool 17", algorithm.Algorithm)
}

// unmarshal parses the value at the start of ber.
func unmarshal(ber []byte, into any) error {
	der, _, err := berToDER(ber, 0)
	if err == nil {
		_, err = asn1.Unmarshal(der, into)
	}
	if err != nil {
		return fmt.Errorf("it is corrupt, or no key store (%.60w)", err)
	}
	return nil
}

func checkIterations(n int) error {
	if n < 1 || n > maxIterations {
		return fmt.Errorf("it asks for %d iterations on its password; 1 to %d are possible", n, maxIterations)
	}
	return nil
}

// A secret is a password in the two encodings that the schemes use.
type secret struct {
	text string // UTF-8
	bmp  []byte // UTF-16, big-endian, with a final zero (RFC 7292, B.1)
}

func newSecret(password string) secret {
	s := secret{text: password}
	for _, unit := range utf16.Encode([]rune(password + "\x00")) {
		s.bmp = binary.BigEndian.AppendUint16(s.bmp, unit)
	}
	return s
}

// decryptKey returns the key in an EncryptedPrivateKeyInfo of PKCS8, or errPassword.
func decryptKey(der []byte, password secret) (crypto.PrivateKey, error) {
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if err := unmarshal(der, &info); err != nil {
		return nil, err
	}
	plain, err := decrypt(info.Scheme, info.Data, password)
	if err != nil {
		return nil, err
	}
	return parsePKCS8(plain)
}

// decrypt returns the DER sequence that data encrypts. The schemes have no authentication, so
// decrypt returns errPassword if the result is anything else.
func decrypt(scheme pkix.AlgorithmIdentifier, data []byte, password secret) ([]byte, error) {
	derive := deriveLegacy
	if scheme.Algorithm.String() == oidPBES2 {
		derive = derivePBES2
	}
	c, key, iv, err := derive(scheme, password)
	if err != nil {
		return nil, err
	}
	plain, err := c.decrypt(key, iv, data)
	if err != nil {
		return nil, err
	}
	der, rest, err := berToDER(plain, 0)
	if err != nil || len(rest) > 0 || der[0] != berConstructed|asn1.TagSequence {
		return nil, errPassword
	}
	return der, nil
}

func (c pbeCipher) decrypt(key, iv, data []byte) ([]byte, error) {
	plain := make([]byte, len(data))
	if c.newBlock == nil {
		stream, err := rc4.NewCipher(key)
		if err != nil {
			return nil, err
		}
		stream.XORKeyStream(plain, data)
		return plain, nil
	}
	block, err := c.newBlock(key)
	if err != nil {
		return nil, err
	}
	if len(iv) != block.BlockSize() || len(data) == 0 || len(data)%block.BlockSize() != 0 {
		return nil, errors.New("it is corrupt: the encrypted data are not whole blocks")
	}
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	n := plain[len(plain)-1]
	plain, padded := bytes.CutSuffix(plain, bytes.Repeat([]byte{n}, int(n)))
	if n == 0 || !padded {
		return nil, errPassword
	}
	return plain, nil
}

// deriveLegacy returns the cipher, key and initialization vector for a scheme of PKCS12 or PBES1.
func deriveLegacy(scheme pkix.AlgorithmIdentifier, password secret) (c pbeCipher, key, iv []byte, err error) {
	c, ofPKCS12 := pkcs12Ciphers[scheme.Algorithm.String()]
	if !ofPKCS12 && scheme.Algorithm.String() != oidPBES1MD5DES {
		return c, nil, nil, unsupported(scheme)
	}
	var p struct {
		Salt       []byte
		Iterations int
	}
	if err := unmarshal(scheme.Parameters.FullBytes, &p); err != nil {
		return c, nil, nil, err
	}
	if err := checkIterations(p.Iterations); err != nil {
		return c, nil, nil, err
	}
	if ofPKCS12 {
		kdf := pkcs12KDF{sha1.New, password.bmp, p.Salt, p.Iterations}
		return c, kdf.derive(forKey, c.keyBytes), kdf.derive(forIV, des.BlockSize), nil
	}
	sum := iterateHash(md5.New(), append([]byte(password.text), p.Salt...), p.Iterations) // PBKDF1
	return pbeCipher{8, des.NewCipher}, sum[:8], sum[8:], nil
}

// derivePBES2 returns the cipher, key and initialization vector for a scheme of PBES2.
func derivePBES2(scheme pkix.AlgorithmIdentifier, password secret) (c pbeCipher, key, iv []byte, err error) {
	var p struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	if err := unmarshal(scheme.Parameters.FullBytes, &p); err != nil {
		return c, nil, nil, err
	}
	c, known := pbes2Ciphers[p.Cipher.Algorithm.String()]
	if !known {
		return c, nil, nil, unsupported(p.Cipher)
	}
	if p.KDF.Algorithm.String() == oidScrypt {
		key, err = scryptKey(p.KDF, password, c.keyBytes)
	} else {
		key, err = pbkdf2Key(p.KDF, password, c.keyBytes)
	}
	return c, key, p.Cipher.Parameters.Bytes, err
}

// pbkdf2Key derives a key of keyBytes. If that is 0, the parameters of kdf give the length.
func pbkdf2Key(kdf pkix.AlgorithmIdentifier, password secret, keyBytes int) ([]byte, error) {
	if kdf.Algorithm.String() != oidPBKDF2 {
		return nil, unsupported(kdf)
	}
	var p struct {
		Salt       []byte
		Iterations int
		KeyBytes   int                      `asn1:"optional"`
		HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if err := unmarshal(kdf.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	if err := checkIterations(p.Iterations); err != nil {
		return nil, err
	}
	newHash := hmacHashes[p.HMAC.Algorithm.String()]
	if newHash == nil {
		return nil, unsupported(p.HMAC)
	}
	if keyBytes == 0 {
		// A short key would let a wrong password pass (RFC 9579, section 9).
		if keyBytes = p.KeyBytes; keyBytes < sha1.Size || keyBytes > sha512.Size {
			return nil, fmt.Errorf("it is corrupt: the key of its MAC has %d bytes", keyBytes)
		}
	}
	return pbkdf2.Key(newHash, password.text, p.Salt, p.Iterations, keyBytes)
}

func scryptKey(kdf pkix.AlgorithmIdentifier, password secret, keyBytes int) ([]byte, error) {
	var p struct {
		Salt    []byte
		N, R, P int
	}
	if err := unmarshal(kdf.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	if min(p.N, p.R, p.P) < 1 || p.N > maxScryptBytes/128/p.R/p.P {
		return nil, fmt.Errorf("it asks for scrypt with N=%d, r=%d, p=%d; at most %s are possible", p.N, p.R, p.P, humanize.ExactBytes(maxScryptBytes))
	}
	return scrypt.Key([]byte(password.text), p.Salt, p.N, p.R, p.P, keyBytes)
}

// A pkcs12KDF derives keys as RFC 7292 does in appendix B.2.
type pkcs12KDF struct {
	newHash        func() hash.Hash
	password, salt []byte
	iterations     int
}

// The purposes of derived bytes (RFC 7292, B.3).
const (
	forKey = 1
	forIV  = 2
	forMAC = 3
)

// derive returns n bytes for a purpose.
func (k pkcs12KDF) derive(purpose byte, n int) (out []byte) {
	h := k.newHash()
	size := h.BlockSize()
	input := slices.Concat(bytes.Repeat([]byte{purpose}, size), fillBlocks(k.salt, size), fillBlocks(k.password, size))
	for len(out) < n {
		sum := iterateHash(h, input, k.iterations)
		out = append(out, sum...)
		addend := fillBlocks(sum, size)
		for block := range slices.Chunk(input[size:], size) { // block += addend + 1, big-endian
			carry := 1
			for i := size - 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:n]
}

// fillBlocks repeats b up to the next multiple of size bytes.
func fillBlocks(b []byte, size int) []byte {
	out := make([]byte, (len(b)+size-1)/size*size)
	for i := range out {
		out[i] = b[i%len(b)]
	}
	return out
}

// iterateHash hashes input, and then the result, n times in all.
func iterateHash(h hash.Hash, input []byte, n int) (sum []byte) {
	for range n {
		h.Reset()
		h.Write(input)
		sum = h.Sum(sum[:0])
		input = sum
	}
	return sum
}
