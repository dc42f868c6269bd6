package token

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/internal/auth/sasl"
)

// signedToken returns a valid token of the user alice.
func signedToken(t *testing.T, algorithm jose.SignatureAlgorithm, key any, id string) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	token, err := jwt.Signed(signer).Claims(map[string]any{"sub": "alice", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// checkAgainst returns a check of tokens whose issuer responds with the current text of body.
func checkAgainst(body *string) (sasl.TokenCheck, *direct) {
	way := &direct{to: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, *body) })}
	return signedTokens(newKeySet("http://issuer", time.Hour, &http.Client{Transport: way}), expectation{User: "sub"}), way
}

func TestKeySets(t *testing.T) {
	var keys [2]*rsa.PrivateKey
	for i := range keys {
		var err error
		if keys[i], err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
			t.Fatal(err)
		}
	}
	signing, other := keys[0], keys[1]
	entry := func(key *rsa.PrivateKey, more string) string {
		return fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q,%s}`, base64.RawURLEncoding.EncodeToString(key.N.Bytes()), more)
	}
	good, x := entry(signing, `"kid":"a"`), strings.Repeat("C", 42)+"A"
	for name, c := range map[string]struct{ keys, id, fails string }{
		"alone":                 {good, "a", ""},
		"beside X25519":         {`{"kty":"OKP","crv":"X25519","x":"` + x + `"},` + good, "a", ""},
		"beside Ed448":          {`{"kty":"OKP","crv":"Ed448","x":"` + x + `"},` + good, "a", ""},
		"beside secp256k1":      {`{"kty":"EC","crv":"secp256k1","x":"` + x + `","y":"` + x + `"},` + good, "a", ""},
		"beside nonsense":       {`null,7,{},{"kid":1,"kty":"AKP","key_ops":[{}]},{"kid":"a","kty":"RSA"},` + good, "a", ""},
		"flawed certificate":    {entry(signing, `"kid":"a","x5t":"`+x[:26]+`A=","x5c":["AAAA"]`), "a", ""},
		"standard base64":       {fmt.Sprintf(`{"kid":"a","kty":"RSA","e":"AQAB","n":%q}`, base64.StdEncoding.EncodeToString(signing.N.Bytes())), "a", ""},
		"same id to encrypt":    {entry(other, `"kid":"a","use":"enc"`) + "," + good, "a", ""},
		"same id twice":         {entry(other, `"kid":"a"`) + "," + good, "a", ""},
		"token without id":      {entry(other, `"kid":"b"`) + "," + good, "", ""},
		"no id, and no key":     {entry(other, `"kid":"b"`), "", "no key verifies its signature"},
		"another id":            {good, "b", `no key has the id "b"`},
		"another key":           {entry(other, `"kid":"a"`) + "," + entry(signing, `"kid":"b"`), "a", "cryptographic primitive"},
		"only to encrypt":       {entry(signing, `"kid":"a","use":"enc"`), "a", `its use is "enc"`},
		"no id, only to wrap":   {entry(signing, `"key_ops":["wrapKey"]`), "", "no key verifies its signature"},
		"with its private part": {entry(signing, `"kid":"a","d":"AQAB"`), "a", "its secret is published"},
	} {
		check, _ := checkAgainst(new(`{"keys":[` + c.keys + `]}`))
		who, err := check(t.Context(), signedToken(t, jose.RS256, signing, c.id))
		if c.fails == "" && (err != nil || who.User != "alice") || c.fails != "" && (err == nil || !strings.Contains(err.Error(), c.fails)) {
			t.Errorf("%s: got %v, %v; want the error %q", name, who, err, c.fails)
		}
	}
}

func TestRotationWithoutKeyIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var body string
		check, way := checkAgainst(&body)
		rotate := func() (token string) {
			public, private, err := ed25519.GenerateKey(nil)
			if err != nil {
				t.Fatal(err)
			}
			body = fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, base64.RawURLEncoding.EncodeToString(public))
			return signedToken(t, jose.EdDSA, private, "")
		}
		expect := func(what, token string, valid bool, fetches int) {
			t.Helper()
			if _, err := check(t.Context(), token); (err == nil) != valid || way.tries != fetches {
				t.Errorf("%s: %v after %d fetches; want valid=%t after %d", what, err, way.tries, valid, fetches)
			}
			time.Sleep(strangers)
		}
		first := rotate()
		expect("the first key", first, true, 1)
		expect("the first key again", first, true, 1)
		second := rotate()
		expect("the second key", second, true, 2)
		body = `{"error":"maintenance"}`
		expect("the retired key", first, false, 3)
		expect("the second key after a response that is no key set", second, true, 4)
	})
}

func FuzzKeySet(f *testing.F) {
	f.Add([]byte(`{"keys":[{"kty":"RSA","kid":"a","e":"AQAB","n":"AQAB","key_ops":["verify"]},{"kty":"EC","crv":"P-256","x":"AA","y":"AA"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		keys, _ := parseKeySet(text)
		for _, key := range keys {
			if (key.public == nil) == (key.unusable == nil) {
				t.Errorf("the key is %v, and unusable: %v", key.public, key.unusable)
			}
		}
	})
}
