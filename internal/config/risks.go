package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file finds settings that ask for protection, and that another key's default leaves without
// effect. Apache Kafka starts with them. ottla does so only if the operator has accepted the risk.

// acceptedRisks is the key that lists the risks with which a node may start.
const acceptedRisks = "ottla.security.accepted.risks"

// The values of acceptedRisks.
const (
	riskUnsignedTokens    = "unsigned-tokens"
	riskSystemCAs         = "system-cas"
	riskIgnoredClientAuth = "ignored-client-auth"
	riskNoACLs            = "no-acls"
	riskAnyConsoleAccount = "any-console-account"
	riskIgnoredPasswords  = "ignored-passwords"
)

const clientAuthKey = "ssl.client.auth"

// A risk is a setting that would leave the node more open than it says.
type risk struct {
	name        string // a value of acceptedRisks
	key         string // as it was set, with the prefix of a listener
	why, remedy string
}

// unacceptedRisks returns a refusal for each risk that acceptedRisks does not list. The listeners
// must be valid.
func (c *Config) unacceptedRisks() []*RefusedError {
	var unsigned []risk
	for _, l := range c.Listeners() {
		if l.UsesSASL() && slices.Contains(c.Listener(l.Name).List("sasl.enabled.mechanisms"), "OAUTHBEARER") {
			unsigned = append(unsigned, c.unsignedTokens(l.Name)...)
		}
	}
	return c.unaccepted(slices.Concat(unsigned, c.systemCAs(), c.ignoredClientAuth(), c.idleACLKeys(), c.anyConsoleAccount()))
}

func (c *Config) unaccepted(risks []risk) (errs []*RefusedError) {
	for _, r := range risks {
		if slices.Contains(c.List(acceptedRisks), r.name) {
			continue
		}
		s, prefixed := c.others[r.key]
		if !prefixed {
			s = c.settings[r.key]
		}
		errs = append(errs, &RefusedError{
			Key: r.key, Value: Shown(r.key, s.text), Origin: s.origin, Why: r.why,
			Advice: fmt.Sprintf("%s, or add %s to %s", r.remedy, r.name, acceptedRisks),
		})
	}
	return errs
}

// CheckNewRisks returns an error if next, the same node with other dynamic settings, has a risk
// that is not accepted and that c does not have. A stored risk thus blocks no other change.
func (c *Config) CheckNewRisks(next *Config) error {
	present := map[string]bool{}
	for _, r := range c.unacceptedRisks() {
		present[r.Why] = true
	}
	for _, r := range next.unacceptedRisks() {
		if !present[r.Why] {
			return fmt.Errorf("%s; %s in the node's file", r.Why, r.Advice)
		}
	}
	return nil
}

// nameAt returns the name under which a key is set for a listener: with its prefix, or without.
func (c *Config) nameAt(listener, key string) string {
	if _, own := c.Listener(listener).Own(key); own {
		return "listener.name." + strings.ToLower(listener) + "." + key
	}
	return key
}

// unsignedTokens returns the risk of OAUTHBEARER at a listener, if that verifies no signatures.
func (c *Config) unsignedTokens(listener string) []risk {
	const keys = "sasl.oauthbearer.jwks.endpoint.url"
	if c.Listener(listener).Mechanism("OAUTHBEARER").String(keys) != "" {
		return nil
	}
	return []risk{{
		riskUnsignedTokens, c.nameAt(listener, "sasl.enabled.mechanisms"),
		"listener " + listener + " would accept unsigned OAUTHBEARER tokens, so any client could authenticate as any user", "set " + keys,
	}}
}

// systemCAs finds the listeners that ask for client certificates and have no trust store. That
// includes "requested", because a certificate that is accepted names a principal.
func (c *Config) systemCAs() (out []risk) {
	for _, l := range c.TLSListeners() {
		if l.Own {
			out = append(out, c.systemCAsAt(l.Name)...)
		}
	}
	return out
}

func (c *Config) systemCAsAt(listener string) []risk {
	s := c.TLS(listener)
	if s[clientAuthKey] == "none" || strings.TrimSpace(s["ssl.truststore.location"]+s["ssl.truststore.certificates"]) != "" {
		return nil
	}
	return []risk{{
		riskSystemCAs, c.nameAt(listener, clientAuthKey),
		"listener " + listener + " has no trust store, so it would accept a client certificate of any public CA", "set ssl.truststore.location",
	}}
}

// CheckClientTrust returns an error if a listener would trust the system's CAs for its clients, and
// that risk is not accepted. It is for stored dynamic settings, which may not have passed
// [Config.CheckNewRisks] with the node's present file.
func (c *Config) CheckClientTrust(listener string) error {
	own := slices.ContainsFunc(c.Listeners(), func(l Endpoint) bool { return l.Name == listener })
	if refusals := c.unaccepted(c.systemCAsAt(listener)); own && len(refusals) > 0 {
		return fmt.Errorf("%s; %s in the node's file", refusals[0].Why, refusals[0].Advice)
	}
	return nil
}

// ignoredClientAuth finds where ssl.client.auth=required would let in clients without certificates.
// Without a prefix the key says nothing about the plaintext listeners of a node that also uses TLS.
func (c *Config) ignoredClientAuth() (out []risk) {
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		listener, key, _ := strings.Cut(strings.TrimPrefix(name, "listener.name."), ".")
		listener = strings.ToUpper(listener)
		if key == clientAuthKey && c.others[name].text == "required" && strings.HasSuffix(c.SecurityProtocol(listener), "PLAINTEXT") {
			out = append(out, risk{
				riskIgnoredClientAuth, name,
				"listener " + listener + " does not use TLS, so its clients would need no certificate", "give it SSL in listener.security.protocol.map",
			})
		}
	}
	// Bitnami's image sets the key for every node with TLS, so there the operator has not asked.
	if c.String(clientAuthKey) != "required" || c.Origin(clientAuthKey).From == bitnamiDefaults {
		return out
	}
	if len(c.TLSListeners()) == 0 {
		out = append(out, risk{
			riskIgnoredClientAuth, clientAuthKey,
			"no listener uses TLS, so clients would need no certificate", "give the listeners SSL in listener.security.protocol.map",
		})
	}
	for _, l := range c.Listeners() {
		if _, own := c.Listener(l.Name).Own(clientAuthKey); !own && l.SecurityProtocol == "SASL_SSL" { // see KIP-684
			out = append(out, risk{
				riskIgnoredClientAuth, clientAuthKey,
				"the key does not apply to a listener with SASL, so the clients of " + l.Name + " would need no certificate",
				"set listener.name." + strings.ToLower(l.Name) + "." + clientAuthKey + " to required or none",
			})
		}
	}
	return out
}

// idleACLKeys finds the keys that restrict nothing, because there is no authorizer.
func (c *Config) idleACLKeys() (out []risk) {
	for i := range authorizerKeys {
		name := authorizerKeys[i].Name
		restricts := c.IsSet(name) && c.String(name) != "true" && c.String(name) != ""
		if restricts && c.String("authorizer.class.name") == "" {
			out = append(out, risk{
				riskNoACLs, name,
				"there is no authorizer, so every client would have full access", "set authorizer.class.name=" + StandardAuthorizer,
			})
		}
	}
	return out
}

// anyConsoleAccount finds a single sign-on that admits all accounts, and limits none of them.
func (c *Config) anyConsoleAccount() []risk {
	const oidc = "ottla.console.oidc."
	limited := c.String("authorizer.class.name") != "" || len(c.List(oidc+"allowed.domains")) > 0 || len(c.List(oidc+"allowed.groups")) > 0
	if c.String(oidc+"issuer") == "" || limited {
		return nil
	}
	return []risk{{
		riskAnyConsoleAccount, oidc + "issuer",
		"every account of the provider would have full access to the console",
		"set authorizer.class.name, " + oidc + "allowed.domains or " + oidc + "allowed.groups",
	}}
}
