//go:build slow

package acceptance

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla"
)

// plainLogin is how nodes and clients log in by PLAIN in these tests.
const plainLogin = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="n" user_node="n" user_alice="a";`

// closedProperties has every listener ask for a login, that of the controller included.
func closedProperties() map[string]string {
	return map[string]string{
		"listeners":                                             "CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"listener.security.protocol.map":                        "CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"controller.listener.names":                             "CONTROLLER",
		"inter.broker.listener.name":                            "CLIENTS",
		"sasl.mechanism.inter.broker.protocol":                  "PLAIN",
		"sasl.mechanism.controller.protocol":                    "PLAIN",
		"sasl.enabled.mechanisms":                               "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"ottla.security.accepted.risks":                         "unsigned-tokens",
		"listener.name.controller.sasl.enabled.mechanisms":      "PLAIN",
		"listener.name.clients.plain.sasl.jaas.config":          plainLogin,
		"listener.name.controller.plain.sasl.jaas.config":       plainLogin,
		"listener.name.clients.plain.connections.max.reauth.ms": "3000",
	}
}

// TestLogins: with each mechanism a client gets in with its password, and nobody does without.
func TestLogins(t *testing.T) {
	t.Parallel()
	b := start(t, ottla.Config{Properties: closedProperties()})
	client := func(m ...sasl.Mechanism) *kadm.Client {
		return kadm.NewClient(clientOf(t, b.Addr(), kgo.SASL(m...), kgo.RetryTimeout(2*time.Second), kgo.RequestRetries(1)))
	}
	alice := client(byPassword.Auth{User: "alice", Pass: "a"}.AsMechanism())
	if _, err := alice.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	answers, err := alice.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "bob", Mechanism: kadm.ScramSha256, Password: "b"}, {User: "carol", Mechanism: kadm.ScramSha512, Password: "c"},
	})
	if err != nil || answers.Error() != nil {
		t.Fatal(err, answers.Error())
	}
	sees := func(m ...sasl.Mechanism) string {
		topics, err := client(m...).ListTopics(t.Context())
		return fmt.Sprint(err == nil && topics.Has("t"))
	}
	// The broker learns of new passwords a moment after the controller.
	await(t, "true", func() string { return sees(scram.Auth{User: "carol", Pass: "c"}.AsSha512Mechanism()) })
	token := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." +
		base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"sub":"dave","exp":%d}`, time.Now().Add(time.Hour).Unix())) + "."
	for name, row := range map[string]struct {
		m  sasl.Mechanism
		in bool
	}{
		"SCRAM-SHA-256":                {scram.Auth{User: "bob", Pass: "b"}.AsSha256Mechanism(), true},
		"SCRAM-SHA-512":                {scram.Auth{User: "carol", Pass: "c"}.AsSha512Mechanism(), true},
		"OAUTHBEARER":                  {oauth.Auth{Token: token}.AsMechanism(), true},
		"a wrong password":             {scram.Auth{User: "bob", Pass: "c"}.AsSha256Mechanism(), false},
		"a password for another":       {scram.Auth{User: "bob", Pass: "b"}.AsSha512Mechanism(), false},
		"nobody":                       {scram.Auth{User: "eve", Pass: "b"}.AsSha256Mechanism(), false},
		"a wrong password in the file": {byPassword.Auth{User: "alice", Pass: "b"}.AsMechanism(), false},
	} {
		if in := sees(row.m); in != fmt.Sprint(row.in) {
			t.Errorf("%s: gets in: %s", name, in)
		}
	}
	if sees() != "false" {
		t.Error("somebody gets in without a login")
	}
	answers, err = alice.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "bob", Mechanism: kadm.ScramSha256}}, nil)
	if err != nil || answers.Error() != nil {
		t.Fatal(err, answers.Error())
	}
	await(t, "false", func() string { return sees(scram.Auth{User: "bob", Pass: "b"}.AsSha256Mechanism()) })
}

// TestDelegationToken: who has a token acts for its owner, until the token ends.
func TestDelegationToken(t *testing.T) {
	properties := closedProperties()
	properties["delegation.token.secret.key"] = "s"
	b := start(t, ottla.Config{Properties: properties})
	client := func(m sasl.Mechanism) *kgo.Client {
		return clientOf(t, b.Addr(), kgo.SASL(m), kgo.RetryTimeout(2*time.Second), kgo.RequestRetries(1))
	}
	alice, node := client(byPassword.Auth{User: "alice", Pass: "a"}.AsMechanism()), client(byPassword.Auth{User: "node", Pass: "n"}.AsMechanism())
	create := kmsg.NewPtrCreateDelegationTokenRequest()
	token, err := create.RequestWith(t.Context(), alice)
	if err != nil || token.ErrorCode != 0 || token.PrincipalName != "alice" {
		t.Fatalf("%+v, %v", token, err)
	}
	bearer := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	describe := func(cl *kgo.Client) string {
		resp, err := kmsg.NewPtrDescribeDelegationTokenRequest().RequestWith(t.Context(), cl)
		if err != nil {
			return "no login"
		}
		return words(errorName(resp.ErrorCode), len(resp.TokenDetails))
	}
	await(t, "NONE 1", func() string { return describe(alice) })
	equal(t, "by a token", describe(client(bearer.AsSha256Mechanism())), "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED 0")

	expire := kmsg.NewPtrExpireDelegationTokenRequest()
	expire.HMAC, expire.ExpiryPeriodMillis = token.HMAC, -1
	for _, row := range []struct {
		who  *kgo.Client
		want string
	}{{node, "DELEGATION_TOKEN_OWNER_MISMATCH"}, {alice, "NONE"}, {alice, "DELEGATION_TOKEN_NOT_FOUND"}} {
		resp, err := expire.RequestWith(t.Context(), row.who)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, "expire", errorName(resp.ErrorCode), row.want)
	}
	await(t, "no login", func() string { return describe(client(bearer.AsSha512Mechanism())) })
}
