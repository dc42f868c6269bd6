//go:build interop

package interop

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ottla/test/authority"
)

const (
	user     = "duke"
	password = "se-cret"
)

// An issuer hands a token for user to whoever asks with POST, and its public key to others.
func issuer(t *testing.T) (address string) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}})
			return
		}
		token, err := jwt.Signed(signer).Claims(jwt.Claims{
			Issuer: "us", Audience: jwt.Audience{"kafka"}, Subject: user, IssuedAt: jwt.NewNumericDate(time.Now()), Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour)),
		}).Serialize()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]any{"access_token": token, "token_type": "Bearer", "expires_in": 3600})
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// TestLogins: over TLS, each client logs in by each mechanism that it has, and does what an ACL
// allows its user. The password and the ACL come from Apache's tools.
func TestLogins(t *testing.T) {
	const security = "org.apache.kafka.common.security."
	a, tokens := authority.New(t), issuer(t)
	// Apache's clients and brokers ask only issuers that this names.
	t.Setenv("JAVA_TOOL_OPTIONS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+tokens)
	port, closed := freePort(t), fmt.Sprint("127.0.0.1:", freePort(t))
	b := startBrokerAt(t, port, t.TempDir(), append(pairs(a.Settings(authority.Subject{Name: "broker"})),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_SSL",
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d,CLIENTS://%s", port, port+1, closed),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"listener.name.clients.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		fmt.Sprintf("listener.name.clients.plain.sasl.jaas.config=%splain.PlainLoginModule required user_%s=%q;", security, user, password),
		"listener.name.clients.scram-sha-256.sasl.jaas.config="+security+"scram.ScramLoginModule required;",
		"listener.name.clients.scram-sha-512.sasl.jaas.config="+security+"scram.ScramLoginModule required;",
		"listener.name.clients.oauthbearer.sasl.jaas.config="+security+"oauthbearer.OAuthBearerLoginModule required;",
		"listener.name.clients.oauthbearer.sasl.server.callback.handler.class="+security+"oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url="+tokens, "sasl.oauthbearer.expected.audience=kafka", "sasl.oauthbearer.expected.issuer=us")...)
	for _, tool := range []string{
		fmt.Sprintf("org.apache.kafka.tools.ConfigCommand --bootstrap-server %s --alter --entity-type users --entity-name %s --add-config SCRAM-SHA-%d=[password=%s]", b.address, user, 256, password),
		fmt.Sprintf("org.apache.kafka.tools.ConfigCommand --bootstrap-server %s --alter --entity-type users --entity-name %s --add-config SCRAM-SHA-%d=[password=%s]", b.address, user, 512, password),
		fmt.Sprintf("org.apache.kafka.tools.AclCommand --bootstrap-server %s --add --allow-principal User:%s --producer --consumer --group * --topic duke- --resource-pattern-type prefixed", b.address, user),
		fmt.Sprintf("org.apache.kafka.tools.AclCommand --bootstrap-server %s --add --allow-principal User:%s --operation Read --group *", b.address, user),
	} {
		if out, status := runHosted(t, tool); status != 0 {
			t.Fatalf("%s: exit status %d, %s", tool, status, out)
		}
	}
	trust := a.Settings(authority.Subject{Name: "unused"})
	clients := map[string]*toolbox{
		"confluent": startToolbox(t, python("client.py", "confluent")),
		"aiokafka":  startToolbox(t, python("client.py", "aiokafka")),
		"kafkajs":   startToolbox(t, node("client.js")),
	}
	for mechanism, module := range map[string]string{
		"PLAIN": "plain.PlainLoginModule", "SCRAM-SHA-256": "scram.ScramLoginModule", "SCRAM-SHA-512": "scram.ScramLoginModule",
		"OAUTHBEARER": "oauthbearer.OAuthBearerLoginModule",
	} {
		settings := []string{
			"security.protocol=SASL_SSL", "ssl.truststore.type=PEM", "ssl.truststore.location=" + trust["ssl.truststore.location"], "sasl.mechanism=" + mechanism,
			fmt.Sprintf("sasl.jaas.config=%s%s required username=%q password=%q;", security, module, user, password),
		}
		if mechanism == "OAUTHBEARER" {
			settings[4] = fmt.Sprintf("sasl.jaas.config=%s%s required clientId=%q clientSecret=%q;", security, module, user, password)
			settings = append(settings, "sasl.oauthbearer.token.endpoint.url="+tokens, "sasl.login.callback.handler.class="+security+"oauthbearer.OAuthBearerLoginCallbackHandler")
		}
		name := func(client string) string { return "duke-" + client + "-" + strings.ToLower(mechanism) }
		t.Run("java/"+mechanism, func(t *testing.T) {
			b.createTopic(t, name("java"))
			run(t, java("Client", append([]string{"produce", closed, name("java"), "lz4", "java", fmt.Sprint(count)}, settings...)...))
			want := b.read(t, name("java"))
			checkRecords(t, want, "java", true)
			if got := sortedLines(run(t, java("Client", append([]string{"consume", closed, name("java")}, settings...)...))); got != want {
				t.Error(firstDifference(got, want))
			}
		})
		for client := range goClients {
			if client == "kafka-go" && mechanism == "OAUTHBEARER" {
				continue // it does not have that
			}
			t.Run(client+"/"+mechanism, func(t *testing.T) {
				b.createTopic(t, name(client))
				got := newGoLogin(t, closed, mechanism, a.PEM, tokens).roundTrip(t, client, name(client))
				checkRecords(t, got, client, true)
			})
		}
		for client, box := range clients {
			t.Run(client+"/"+mechanism, func(t *testing.T) {
				b.createTopic(t, name(client))
				box.run(t, "login", mechanism, user, password, trust["ssl.truststore.location"], tokens)
				box.run(t, "produce", closed, name(client), "gzip", client, fmt.Sprint(count))
				want := b.read(t, name(client))
				checkRecords(t, want, client, true)
				args := []string{"consume", closed, name(client)}
				if client == "kafkajs" {
					args = []string{"consume", closed, name(client), fmt.Sprint(count), name(client)}
				}
				got := box.run(t, args...)
				if got = sortedLines(strings.ReplaceAll(got, name(client)+" ", "")); got != want {
					t.Error(firstDifference(got, want))
				}
			})
		}
	}
}
