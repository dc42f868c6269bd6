package certs

import (
	"encoding/pem"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEncryptedKeysOfOpenSSL(t *testing.T) {
	for _, file := range []string{"req.pem", "genpkey.pem"} {
		s := load(t, Settings{"ssl.keystore.location": "testdata/recipes/" + file, "ssl.key.password": password})
		if got := commonNames(s.chain); !slices.Equal(got, []string{"broker", "middle", "root"}) {
			t.Errorf("%s has the chain %q", file, got)
		}
	}
}

// The library panics on a ciphertext that is not whole blocks.
func TestTruncatedCiphertextIsAnError(t *testing.T) {
	text, err := os.ReadFile("testdata/recipes/genpkey.pem")
	if err != nil {
		t.Fatal(err)
	}
	key, _ := pem.Decode(text)
	const ciphertextBytes = 144 // of a key of P-256
	der := key.Bytes[:len(key.Bytes)-1]
	der[2]--                        // the length of the whole
	der[len(der)-ciphertextBytes]-- // the length of the ciphertext
	if _, err := decryptKey(der, password, "ssl.key.password"); err == nil || !strings.Contains(err.Error(), "is corrupt") {
		t.Error(err)
	}
}
