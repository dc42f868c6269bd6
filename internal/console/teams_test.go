package console_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	cluster "ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/internal/console/pages"
	"ottla/test/authority"
	"ottla/test/testenv"
)

const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// TestLiveViewsOfOneUser: a user with all live views of a node locks no other user out.
func TestLiveViewsOfOneUser(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW READ TOPIC orders")
	const path = "/api/v1/topics/orders/records"
	for range 32 {
		_, leave := open(t, s.vera+path, "")
		defer leave()
	}
	refusedQuery(t, s.vera+path, http.StatusTooManyRequests, "32 live views")
	view, leave := open(t, s.admin+path, "0:0")
	defer leave()
	if got := view.values(1); got["first"] != 1 {
		t.Errorf("the other user sees %v", got)
	}
}

func TestWriteBySchema(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW WRITE TOPIC orders")
	first := s.register("orders-value", avroRecord("Order", "buyer"))
	s.register("orders-value", avroRecord("Order", "buyer", "note"))
	s.register("salaries-value", avroRecord("Salary", "amount"))
	url := s.vera + "/api/v1/topics/orders/records"
	if sample := ask[pages.Sample](t, s.vera+"/api/v1/topics/orders/sample"); sample.Value != `{"buyer":"","note":""}` {
		t.Errorf("the sample is %s", sample.Value)
	}
	refusedQuery(t, s.vera+"/api/v1/topics/salaries/sample", http.StatusForbidden, "DESCRIBE")

	c, written := made[cluster.Record](t, url, `{"value":"{\"buyer\":\"Ada\"}","value_schema":{"subject":"orders-value","version":1}}`)
	if got := cluster.BytesOf(written.Value, written.ValueBytes); !bytes.Equal(got, framed(first.ID, "Ada")) || written.Offset != 1 || !strings.Contains(c.Command, "orders-value@1") {
		t.Errorf("wrote %q at offset %d, as by %s", got, written.Offset, c.Command)
	}
	if _, written := made[cluster.Record](t, url, `{"key":"k","value_schema":{"subject":"orders-value"}}`); written.Value != nil || written.ValueBytes != nil {
		t.Errorf("a tombstone is %+v", written)
	}
	refused(t, url+"?dry_run", `{"value":"{\"buyer\":7}","value_schema":{"subject":"orders-value"}}`, http.StatusBadRequest, "buyer")
	refused(t, url, `{"value":"","value_schema":{"subject":"orders-value"}}`, http.StatusBadRequest, "version 2 of orders-value")
	refused(t, url, `{"key":"{}","key_schema":{"subject":"orders-key"}}`, http.StatusNotFound, "no subject orders-key")
	refused(t, url, `{"value":"{}","value_schema":{"subject":"salaries-value"}}`, http.StatusForbidden, "DESCRIBE")

	// {"string":"a"} is a map in the plain form, and a string in the standard one.
	s.register("orders-key", schemas.Content{Text: `["string",{"type":"map","values":"string"}]`})
	const ambiguous = `{"key":"{\"string\":\"a\"}","key_schema":{"subject":"orders-key","form":%q}}`
	refused(t, url, fmt.Sprintf(ambiguous, ""), http.StatusBadRequest, "choose the form")
	refused(t, url, fmt.Sprintf(ambiguous, "other"), http.StatusBadRequest, "plain and standard")
	c, written = made[cluster.Record](t, url, fmt.Sprintf(ambiguous, "standard"))
	if got := cluster.BytesOf(written.Key, written.KeyBytes); string(got[5:]) != "\x00\x02a" || !strings.Contains(c.Command, "--key-form standard") {
		t.Errorf("wrote the key %q, as by %s", got, c.Command)
	}
}

// TestBearerTokens: the console and the registry apply the checks of an OAUTHBEARER listener, and
// the ACLs of the token's user.
func TestBearerTokens(t *testing.T) {
	t.Parallel()
	key, other := ed25519.NewKeyFromSeed(make([]byte, 32)), ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, 32))
	keys := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}})
	}))
	defer keys.Close()
	b := start(t, map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,APPS://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "sasl.enabled.mechanisms": "OAUTHBEARER",
		"listener.security.protocol.map":                  "PLAINTEXT:PLAINTEXT,APPS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"listener.name.apps.oauthbearer.sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
		"sasl.oauthbearer.jwks.endpoint.url":              keys.URL, "sasl.oauthbearer.expected.issuer": "issuer", "sasl.oauthbearer.expected.audience": "kafka",
		"ottla.console.listener": "127.0.0.1:0", "ottla.schema.registry.listener": "127.0.0.1:0",
		"authorizer.class.name": standardAuthorizer, "super.users": "User:ANONYMOUS;User:alice",
	})
	for i, test := range []struct {
		key            ed25519.PrivateKey
		user, audience string
		left           time.Duration
		want           int
	}{
		{key, "alice", "kafka", time.Hour, http.StatusOK},
		{key, "eve", "kafka", time.Hour, http.StatusForbidden},
		{key, "alice", "mail", time.Hour, http.StatusUnauthorized},
		{key, "alice", "kafka", -time.Hour, http.StatusUnauthorized},
		{other, "alice", "kafka", time.Hour, http.StatusUnauthorized},
	} {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: test.key, KeyID: "k"}}, nil)
		check(t, err)
		token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: "issuer", Subject: test.user, Audience: jwt.Audience{test.audience},
			IssuedAt: jwt.NewNumericDate(time.Now()), Expiry: jwt.NewNumericDate(time.Now().Add(test.left))}).Serialize()
		check(t, err)
		if resp, body := get(t, b.ConsoleURL()+"/metrics", "Authorization", "Bearer "+token); resp.StatusCode != test.want {
			t.Errorf("token %d, metrics: status %d, want %d: %.200s", i, resp.StatusCode, test.want, body)
		}
		resp, body := request(t, http.MethodPost, b.SchemaRegistryURL()+"/subjects/a-value/versions", `{"schema":"\"int\""}`, "Authorization", "Bearer "+token, "Content-Type", "application/json")
		if resp.StatusCode != test.want {
			t.Errorf("token %d, registry: status %d, want %d: %s", i, resp.StatusCode, test.want, body)
		}
	}
}

// TestClientCertificates: a certificate names the user that it names at the SSL listener, until
// that user signs out.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	ports, err := testenv.FreePorts(1)
	check(t, err)
	ca, address := authority.New(t), fmt.Sprint("127.0.0.1:", ports[0])
	settings := ca.Settings(authority.Subject{Name: "node", Hosts: []string{"127.0.0.1"}})
	maps.Copy(settings, map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
		"ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=([^,]*).*$/$1/",
		"ottla.console.listener": "127.0.0.1:0", "ottla.console.tls.listener": address, "ottla.console.trusted.proxies": "127.0.0.1",
		"authorizer.class.name": standardAuthorizer, "super.users": "User:ANONYMOUS;User:carol",
	})
	start(t, settings)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.PEM))
	clientOf := func(by *authority.Authority, name string) *http.Client {
		pem := []byte(by.Sign(authority.Subject{Name: name}))
		certificate, err := tls.X509KeyPair(pem, pem)
		check(t, err)
		jar, err := cookiejar.New(nil)
		check(t, err)
		return &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil }}}}
	}
	carol, dave, stranger := clientOf(ca, "carol"), clientOf(ca, "dave"), clientOf(authority.New(t), "carol")
	for i, step := range []struct {
		client  *http.Client
		request string
		header  http.Header
		status  int
		says    string
	}{
		{carol, "GET /metrics", nil, 200, "ottla_"},
		{dave, "GET /metrics", nil, 403, "DESCRIBE"},
		{stranger, "GET /metrics", nil, 401, "certificate is not accepted"},
		{stranger, "GET /livez", nil, 200, "ok"},
		{carol, "GET /metrics", http.Header{"X-Forwarded-For": {"192.0.2.7"}}, 401, "authenticate"}, // it is a proxy's
		{carol, "POST /sign-out", http.Header{"Origin": {"https://other.test"}}, 403, "Origin"},
		{carol, "POST /sign-out", http.Header{"Origin": {"https://" + address}}, 204, ""},
		{carol, "GET /api/v1/visitor", nil, 401, "signed out"},
		{carol, "GET /sign-in?next=/api/v1/visitor", nil, 200, `"name":"carol"`},
	} {
		method, path, _ := strings.Cut(step.request, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, "https://"+address+path, nil)
		check(t, err)
		maps.Copy(req.Header, step.header)
		resp, err := step.client.Do(req)
		check(t, err)
		body, err := io.ReadAll(resp.Body)
		check(t, err)
		check(t, resp.Body.Close())
		if resp.StatusCode != step.status || !strings.Contains(string(body), step.says) {
			t.Errorf("step %d: status %d, want %d and %q: %.200s", i, resp.StatusCode, step.status, step.says, body)
		}
	}
}

// TestVisitorOwnsTopic: what the console creates counts towards the person's share, not the node's.
func TestVisitorOwnsTopic(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW ALL TOPIC wide")
	made[any](t, s.admin+"/api/v1/configs", `{"configs":{"ottla.memory.partitions.bytes":"1MiB"}}`)
	refused(t, s.vera+"/api/v1/topics?dry_run", `{"name":"wide","partitions":500}`, http.StatusConflict, "User:vera holds")
}
