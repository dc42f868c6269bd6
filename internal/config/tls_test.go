package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestTLSOfListener: a listener's own settings come before those of the node. A listener with SASL
// asks for certificates only if it says so itself (KIP-684).
func TestTLSOfListener(t *testing.T) {
	c := set(t, "process.roles=broker", "controller.quorum.voters=9@c:9093", "controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=CLIENTS:SSL,BROKERS:SSL,PLAIN:PLAINTEXT,CONTROLLER:SSL,LOGIN:SASL_SSL", "inter.broker.listener.name=BROKERS",
		"listeners=CLIENTS://:1,BROKERS://:2,PLAIN://:3", "ssl.keystore.location=/all.p12", "ssl.truststore.location=/ca.pem", "ssl.client.auth=required",
		"listener.name.clients.ssl.keystore.location=/clients.p12", "listener.name.clients.ssl.client.auth=none")
	want := []TLSListener{{"BROKERS", true, true}, {"CONTROLLER", false, true}, {"CLIENTS", true, false}}
	if diff := cmp.Diff(want, c.TLSListeners()); diff != "" {
		t.Error(diff)
	}
	for name, want := range map[string][2]string{
		"CLIENTS": {"/clients.p12", "none"}, "BROKERS": {"/all.p12", "required"}, "CONTROLLER": {"/all.p12", "required"}, "LOGIN": {"/all.p12", "none"},
	} {
		got := c.TLS(name)
		if got["ssl.keystore.location"] != want[0] || got["ssl.client.auth"] != want[1] || got["ssl.enabled.protocols"] != "TLSv1.2,TLSv1.3" {
			t.Errorf("%s has %v", name, got)
		}
		if _, has := got["ssl.key.password"]; has {
			t.Errorf("%s has a password that nobody set", name)
		}
	}
	dynamic := c.WithDynamic(map[string]string{"listener.name.clients.ssl.keystore.location": "/new.p12"}, nil)
	if got := dynamic.TLS("CLIENTS")["ssl.keystore.location"]; got != "/new.p12" {
		t.Errorf("after a dynamic change it is %s", got)
	}
}

// TestSecretsOfImage: users of Apache's image name files in a folder of it.
func TestSecretsOfImage(t *testing.T) {
	got := map[string]string{}
	for _, s := range readEnv([]string{"KAFKA_SSL_KEYSTORE_FILENAME=a.jks", "KAFKA_SSL_KEYSTORE_CREDENTIALS=a_creds", "KAFKA_SSL_KEY_CREDENTIALS=k_creds",
		"KAFKA_SSL_TRUSTSTORE_FILENAME=b.jks", "KAFKA_SSL_CLIENT_AUTH=required"}) {
		got[s.key] = s.text
	}
	want := map[string]string{
		"ssl.keystore.location": "/etc/kafka/secrets/a.jks", "ssl.keystore.password": "${dir:/etc/kafka/secrets:a_creds}", "ssl.key.password": "${dir:/etc/kafka/secrets:k_creds}",
		"ssl.truststore.location": "/etc/kafka/secrets/b.jks", "ssl.client.auth": "required",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// TestProtectionWithoutEffect: the operator is told of a key that protects less than it seems to.
func TestProtectionWithoutEffect(t *testing.T) {
	for setting, want := range map[string]string{
		"listener.name.clinets.ssl.client.auth=requested":  "no listener is called clinets",
		"listener.name.plaintext.ssl.client.auth=required": "does not use TLS",
		"ssl.client.auth=required":                         "set listener.name.clients.ssl.client.auth",
		"listener.name.clients.ssl.client.auth=required":   "",
		"listener.name.elsewhere.ssl.client.auth=required": "",
	} {
		all := []string{setting, "listeners=PLAINTEXT://:1,CLIENTS://:2,CONTROLLER://:3", "sasl.enabled.mechanisms=SCRAM-SHA-256",
			"ssl.truststore.location=/ca.pem", acceptedRisks + "=" + riskIgnoredClientAuth,
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:SASL_SSL,CONTROLLER:SSL,ELSEWHERE:SSL"}
		if got := set(t, all...).Warnings(); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: warnings %v, want %q", setting, got, want)
		}
		if report, err := Check(Sources{Set: all}); err != nil || !strings.Contains(fmt.Sprint(report), want) {
			t.Errorf("%s: the check does not say %q: %v", setting, want, err)
		}
	}
}
