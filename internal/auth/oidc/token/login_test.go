package token

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/internal/config"
	"ottla/test/authority"
)

// scope has settings, each without the sasl.oauthbearer. that it begins with.
func scope(t *testing.T, settings ...string) config.Scope {
	var set []string
	for _, s := range settings {
		set = append(set, "sasl.oauthbearer."+s)
	}
	c, err := config.Parse(config.Sources{Set: set})
	if err != nil {
		t.Fatal(err)
	}
	return c.Listener("any")
}

func file(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestGrants has an issuer whose token is the request that it got.
func TestGrants(t *testing.T) {
	issuer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		body, _ := io.ReadAll(r.Body)
		if w.Header().Set("Content-Type", "application/json"); secret == "geheim" {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error":"invalid_client","error_description":"geheim is wrong"}`)
			return
		}
		fmt.Fprintf(w, `{"access_token":"%s:%s %s"}`, id, secret, strings.ReplaceAll(string(body), "%3A", ":"))
	}))
	issuer.Config.ErrorLog = log.New(io.Discard, "", 0)
	issuer.StartTLS()
	defer issuer.Close()
	trusted := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}))
	const bearer = "jwt.retriever.class=org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever"
	assertion, key := "assertion.file="+file(t, "a.b.c\n"), "assertion.private.key.file="+file(t, authority.New(t).Sign(authority.Subject{}))
	logIn := func(trusted string, settings ...string) string {
		m, err := Library{}.LogIn(scope(t, append([]string{"token.endpoint.url=" + issuer.URL}, settings...)...),
			map[string]string{"clientId": "jaas", "extension_cluster": "c", "ssl.truststore.type": "PEM", "ssl.truststore.certificates": trusted})
		var first []byte
		if err == nil {
			_, first, err = m.Authenticate(t.Context(), "broker")
		}
		return fmt.Sprint(string(first), err)
	}
	for _, test := range []struct {
		settings []string
		want     string
	}{
		{[]string{"client.credentials.client.secret=s", "scope=a b"}, "Bearer jaas:s grant_type=client_credentials&scope=a+b\x01cluster=c\x01"},
		{[]string{"client.credentials.client.secret=s", "client.credentials.client.id=own"}, "Bearer own:s grant_type=client_credentials\x01"},
		{[]string{bearer, assertion}, "Bearer : assertion=a.b.c&client_id=jaas&grant_type=urn:ietf:params:oauth:grant-type:jwt-bearer\x01"},
		{[]string{assertion}, "Bearer : client_assertion=a.b.c&client_assertion_type=urn:ietf:params:oauth:client-assertion-type:jwt-bearer&client_id=jaas&grant_type=client_credentials\x01"},
		{[]string{bearer, key, "assertion.algorithm=es256"}, "Bearer : assertion=ey"},
		{[]string{"token.endpoint.url=file://" + file(t, "x.y.z\n")}, "Bearer x.y.z\x01"},
		{[]string{"token.endpoint.url=file://" + file(t, "\n")}, "is empty"},
		{[]string{"token.endpoint.url=issuer"}, "must say where to get a token"},
		{nil, "needs client credentials"},
		{[]string{bearer}, "needs sasl.oauthbearer.assertion.file"},
		{[]string{key}, "its key is not for sasl.oauthbearer.assertion.algorithm=RS256"},
		{[]string{"client.credentials.client.secret=geheim"}, "the issuer responds with 401 Unauthorized invalid_client"},
	} {
		if got := logIn(trusted, test.settings...); !strings.Contains(got, test.want) || strings.Contains(got, "geheim") {
			t.Errorf("%v:\n got %q\nwant %q", test.settings, got, test.want)
		}
	}
	if got := logIn(authority.New(t).PEM, assertion); !strings.Contains(got, "unknown authority") {
		t.Errorf("at an issuer that is not trusted: %q", got)
	}
}

func TestAssertion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := authority.New(t).Sign(authority.Subject{})
		text, err := signAssertion(scope(t, "assertion.private.key.file="+file(t, own), "assertion.algorithm=ES256", "assertion.claim.iss=me", "assertion.claim.sub=replaced",
			"assertion.claim.aud=issuer", "assertion.template.file="+file(t, `{"header":{"kid":"7","alg":"none"},"payload":{"sub":"node","exp":1}}`)), "")
		if err != nil {
			t.Fatal(err)
		}
		token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.ES256})
		if err != nil {
			t.Fatal(err)
		}
		pair, _ := tls.X509KeyPair([]byte(own), []byte(own))
		var c jwt.Claims
		err = token.Claims(pair.Leaf.PublicKey, &c)
		got := fmt.Sprintln(err, token.Headers[0].KeyID, c.Issuer, c.Subject, c.Audience, time.Until(c.NotBefore.Time()), time.Until(c.Expiry.Time()))
		if want := "<nil> 7 me node [issuer] -1m0s 5m0s\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// TestRenewal: tokens hold for an hour. An issuer that hangs keeps nobody out before that is over.
func TestRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked, hangs := 0, false
		k := newKeeper(scope(t), func(ctx context.Context) (string, error) {
			if asked++; hangs {
				<-ctx.Done()
				return "", ctx.Err()
			}
			encode := base64.RawURLEncoding.EncodeToString
			return encode([]byte(`{"alg":"RS256"}`)) + "." + encode(fmt.Appendf(nil, `{"exp":%d}`, time.Now().Add(time.Hour).Unix())) + ".AA", nil
		})
		for i, step := range []struct {
			after time.Duration
			hangs bool
			want  string // there is a token, after how long, and how often the issuer was asked
		}{
			{0, false, "true 0s 1"}, {47 * time.Minute, false, "true 0s 1"}, {5 * time.Minute, false, "true 0s 2"},
			{52 * time.Minute, true, "true 1s 3"}, {0, true, "true 0s 3"},
			{8 * time.Minute, true, "false 10s 4"}, {0, false, "false 0s 4"}, {200 * time.Millisecond, false, "true 0s 5"},
		} {
			began := <-time.After(step.after)
			hangs = step.hangs
			token, err := k.token(t.Context())
			if got := fmt.Sprint(token != "", time.Since(began), asked); got != step.want || (token == "") == (err == nil) {
				t.Errorf("step %d: %s, %v; want %s", i, got, err, step.want)
			}
		}
	})
}
