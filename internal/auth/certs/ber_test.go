package certs

import (
	"encoding/hex"
	"strings"
	"testing"

	"ottla/test/testenv"
)

func TestBERToDER(t *testing.T) {
	for _, c := range []struct{ name, ber, der string }{
		{"DER", "3003020105", "3003020105"},
		{"a padded length", "30820003020105", "3003020105"},
		{"indefinite lengths", "3080a08002010500000000", "3005a003020105"},
		{"a string in nested pieces", "24800401aa24800402000000000000", "0403aa0000"},
		{"BER inside a string", "040430800000", "040430800000"},
		{"a piece that is no string", "24800201050000", ""},
		{"an indefinite primitive", "04800000", ""},
		{"a huge length", "0488ffffffffffffffff", ""},
		{"too deep", strings.Repeat("3080", 40) + strings.Repeat("0000", 40), ""},
	} {
		ber, err := hex.DecodeString(c.ber)
		if err != nil {
			t.Fatal(err)
		}
		if der, rest, err := berToDER(ber, 0); hex.EncodeToString(der) != c.der || len(rest) > 0 || (err != nil) != (c.der == "") {
			t.Errorf("%s: got %x, rest %x, %v; want %s", c.name, der, rest, err, c.der)
		}
		for n := range ber {
			if _, _, err := berToDER(ber[:n], 0); err == nil {
				t.Errorf("%s: its first %d bytes are accepted", c.name, n)
			}
		}
	}
}

func TestKeyStoreOfNSS(t *testing.T) {
	testenv.Long(t) // NSS derives each key in 600,000 iterations
	t.Parallel()
	got := load(t, Settings{"ssl.keystore.location": "testdata/nss.pfx", "ssl.keystore.password": password})
	if want := load(t, Settings{"ssl.keystore.location": "testdata/plain.pem"}); len(got.chain) != 2 || !got.chain[0].Equal(want.chain[0]) {
		t.Errorf("the chain has %d certificates, and begins with that of %s", len(got.chain), got.chain[0].Subject)
	}
}
