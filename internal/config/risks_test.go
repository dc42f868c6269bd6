package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// withClients returns the settings of a node whose listener CLIENTS has a protocol.
func withClients(protocol string, more ...string) []string {
	return append([]string{"listeners=PLAINTEXT://:1,CLIENTS://:2,CONTROLLER://:3", "sasl.enabled.mechanisms=SCRAM-SHA-256",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:" + protocol}, more...)
}

var singleSignOn = []string{
	"ottla.console.oidc.issuer=https://id.example", "ottla.console.oidc.client.id=c", "ottla.console.session.secret=" + strings.Repeat("s", 32),
}

// TestRisks: each risk refuses the start and fails the check. Its remedy ends that, and so does
// accepting it, but not accepting the others.
func TestRisks(t *testing.T) {
	const required, trust = "ssl.client.auth=required", "ssl.truststore.location=/ca.pem"
	all := []string{riskUnsignedTokens, riskSystemCAs, riskIgnoredClientAuth, riskNoACLs, riskAnyConsoleAccount}
	for _, c := range []struct {
		risk     string
		settings []string
		remedy   string
	}{
		{riskUnsignedTokens, withClients("SASL_SSL", "listener.name.clients.sasl.enabled.mechanisms=OAUTHBEARER",
			"sasl.oauthbearer.expected.audience=a", "sasl.oauthbearer.expected.issuer=i"), "sasl.oauthbearer.jwks.endpoint.url=file:///keys"},
		{riskSystemCAs, withClients("SSL", required), trust},
		{riskSystemCAs, withClients("SASL_SSL", "listener.name.clients.ssl.client.auth=requested"), "listener.name.clients.ssl.truststore.certificates=x"},
		{riskIgnoredClientAuth, withClients("SASL_SSL", required, trust), "listener.name.clients.ssl.client.auth=none"},
		{riskIgnoredClientAuth, withClients("SASL_PLAINTEXT", "listener.name.clients."+required, trust), withClients("SASL_SSL")[2]},
		{riskIgnoredClientAuth, withClients("PLAINTEXT", required, trust), withClients("SSL")[2]},
		{riskNoACLs, []string{"super.users=User:admin"}, "authorizer.class.name=" + StandardAuthorizer},
		{riskNoACLs, []string{"allow.everyone.if.no.acl.found=false"}, "authorizer.class.name=" + StandardAuthorizer},
		{riskAnyConsoleAccount, singleSignOn, "ottla.console.oidc.allowed.domains=example.com"},
		{riskAnyConsoleAccount, singleSignOn, "authorizer.class.name=" + StandardAuthorizer},
	} {
		others := slices.DeleteFunc(slices.Clone(all), func(r string) bool { return r == c.risk })
		for last, want := range map[string]string{
			acceptedRisks + "=" + strings.Join(others, ","): "add " + c.risk + " to " + acceptedRisks, acceptedRisks + "=" + c.risk: "", c.remedy: "",
		} {
			s := Sources{Set: append(slices.Clone(c.settings), last)}
			_, err := Parse(s)
			wantError(t, fmt.Sprint(s.Set), err, want)
			report, err := Check(s)
			if err != nil {
				t.Fatal(err)
			}
			if refused := slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Verdict == "refused" }); refused != (want != "") {
				t.Errorf("%v: the check says %v", s.Set, report)
			}
		}
	}
}

// TestBitnamiDefaultIsNoRequest: the image sets ssl.client.auth=required also where only SASL_SSL
// listeners are.
func TestBitnamiDefaultIsNoRequest(t *testing.T) {
	for variable, want := range map[string]string{"KAFKA_TLS_TYPE=PEM": "", "KAFKA_TLS_CLIENT_AUTH=required": riskIgnoredClientAuth} {
		_, err := Parse(Sources{Env: []string{variable}, Set: withClients("SASL_SSL"), root: t.TempDir()})
		wantError(t, variable, err, want)
	}
}

func TestBitnamiUsersNeedSASL(t *testing.T) {
	for protocol, want := range map[string]string{"PLAINTEXT": "add " + riskIgnoredPasswords, "SASL_PLAINTEXT": ""} {
		_, err := Parse(Sources{Env: []string{"KAFKA_CLIENT_USERS=a", "KAFKA_CLIENT_PASSWORDS=b"}, Set: withClients(protocol), root: t.TempDir()})
		wantError(t, protocol, err, want)
	}
}

func TestDynamicRisks(t *testing.T) {
	unsigned := map[string]string{"listener.name.clients.sasl.enabled.mechanisms": "OAUTHBEARER"}
	c := set(t, withClients("SASL_SSL", "listener.name.clients.ssl.client.auth=required", "ssl.truststore.location=/ca.pem")...)
	stored := c.WithDynamic(unsigned, nil)
	wantError(t, "unsigned tokens", c.CheckNewRisks(stored), riskUnsignedTokens)
	wantError(t, "no trust store", c.CheckNewRisks(c.WithDynamic(map[string]string{"listener.name.clients.ssl.truststore.location": ""}, nil)), riskSystemCAs)
	wantError(t, "another change beside a stored risk", stored.CheckNewRisks(stored), "")
	wantError(t, "the mechanism of a stored risk", stored.CheckLogin("CLIENTS", "OAUTHBEARER"), riskUnsignedTokens)
}
