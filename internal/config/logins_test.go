package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestLogins: a listener with SASL starts only if clients and nodes can log in there.
func TestLogins(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(file, []byte(`KafkaServer { a.PlainLoginModule required username="n" password="geheim" user_n="geheim"; a.ScramLoginModule required username="s"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	const plain = `listener.name.sasl_plaintext.plain.sasl.jaas.config=a.PlainLoginModule required username="n" password="geheim" user_n="geheim";`
	const kerberos = `listener.name.sasl_plaintext.gssapi.sasl.jaas.config=a.Krb5LoginModule required useKeyTab=true principal="kafka/h" serviceName=kafka;`
	for _, test := range []struct {
		says string // empty: it starts
		env  string
		sets []string
	}{
		{"GSSAPI (Kerberos), which is the default, needs a Krb5LoginModule", "", nil},
		{"", "", []string{kerberos}},
		{"a node needs a keytab", "", []string{strings.Replace(kerberos, "useKeyTab", "useTicketCache", 1)}},
		{"no principal", "", []string{strings.Replace(kerberos, "principal", "name", 1)}},
		{"remove one", "", []string{kerberos, "sasl.kerberos.service.name=other"}},
		{"$2 is neither", "", []string{kerberos, "sasl.kerberos.principal.to.local.rules=RULE:[1:$2]"}},
		{"there is no SASL mechanism DIGEST", "", []string{"sasl.enabled.mechanisms=DIGEST"}},
		{"Could not find a 'KafkaServer'", "", []string{"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN"}},
		{"or set sasl.mechanism.inter.broker.protocol to PLAIN", "", []string{"sasl.enabled.mechanisms=PLAIN", plain}},
		{"", "", []string{"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", plain}},
		{"; after the last", "", []string{"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", strings.TrimSuffix(plain, ";")}},
		{"is not for SCRAM-SHA-256", "", []string{"sasl.enabled.mechanisms=SCRAM-SHA-256", strings.Replace(plain, ".plain.", ".scram-sha-256.", 1)}},
		{"has no token endpoint", "", []string{"sasl.enabled.mechanisms=OAUTHBEARER", "sasl.mechanism.inter.broker.protocol=OAUTHBEARER"}},
		{"has no JWKS endpoint", "", []string{"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", "sasl.mechanism.inter.broker.protocol=PLAIN", plain,
			"listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"}},
		{"has a username", "", []string{"sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256"}},
		{"", "KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config=" + file, []string{"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256"}},
		{"no such file", "KAFKA_OPTS=-Djava.security.auth.login.config=" + file + "x", []string{"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN"}},
		{"sasl.oauthbearer.expected.issuer must be set", "", []string{"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", "sasl.mechanism.inter.broker.protocol=PLAIN", plain,
			"sasl.oauthbearer.jwks.endpoint.url=https://x", "sasl.oauthbearer.expected.audience=kafka"}},
		{"", "", []string{"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", "sasl.mechanism.inter.broker.protocol=PLAIN", plain,
			"listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url=https://x", "sasl.oauthbearer.expected.audience=kafka", "sasl.oauthbearer.allow.unverified.issuer=true"}},
	} {
		sets := append([]string{"listeners=SASL_PLAINTEXT://:9092,C://:9093", "controller.listener.names=C", "inter.broker.listener.name=SASL_PLAINTEXT",
			"listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,C:PLAINTEXT"}, test.sets...)
		_, err := Parse(Sources{Env: []string{test.env}, Set: sets})
		if test.says == "" && err != nil || test.says != "" && (err == nil || !strings.Contains(err.Error(), test.says)) {
			t.Errorf("%s %q:\n%v\nwant %q", test.env, test.sets, err, test.says)
		}
		if err != nil && strings.Contains(err.Error(), "geheim") {
			t.Errorf("the error shows a password: %v", err)
		}
	}
}
