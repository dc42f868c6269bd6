package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// loginClasses has the ends of the names of Kafka's login modules, by SASL mechanism. The keys are
// the mechanisms that ottla has.
var loginClasses = map[string]string{
	"PLAIN": "PlainLoginModule", "SCRAM-SHA-256": "ScramLoginModule", "SCRAM-SHA-512": "ScramLoginModule", "OAUTHBEARER": "OAuthBearerLoginModule",
	"GSSAPI": "Krb5LoginModule",
}

// UsesSASL reports whether clients of the listener log in.
func (e Endpoint) UsesSASL() bool { return strings.HasPrefix(e.SecurityProtocol, "SASL_") }

// Login returns the login module of a SASL mechanism at a listener: from sasl.jaas.config, or else
// from the entry KafkaServer of the JAAS file. Its options are empty if there is none.
func (c *Config) Login(listener, mechanism string) (LoginModule, error) {
	if text, ok := c.Listener(listener).Mechanism(mechanism).Own("sasl.jaas.config"); ok {
		m, err := ParseLoginModule(text)
		if err == nil && !strings.HasSuffix(m.Class, loginClasses[mechanism]) {
			err = fmt.Errorf("its login module is not for %s", mechanism)
		}
		return m, err
	}
	path := c.others[loginFile].text
	if path == "" {
		return LoginModule{}, nil
	}
	entries, err := c.jvm.ReadLoginFile(path)
	if err != nil {
		return LoginModule{}, err
	}
	for _, entry := range []string{strings.ToLower(listener) + ".KafkaServer", "KafkaServer"} {
		for _, m := range entries[entry] {
			if strings.HasSuffix(m.Class, loginClasses[mechanism]) {
				return m, nil
			}
		}
	}
	return LoginModule{}, nil
}

// ControllerListener returns the name of the listener at which this node reaches the controllers;
// empty if there is none.
func (c *Config) ControllerListener() string {
	if names := c.ControllerListenerNames(); len(names) > 0 {
		return names[0]
	}
	return ""
}

// checkLogins checks that clients and nodes can log in wherever they have to.
func (c *Config) checkLogins(need demand) {
	for _, l := range c.net.listeners {
		if !l.UsesSASL() {
			continue
		}
		const key = "sasl.enabled.mechanisms"
		own := "listener.name." + strings.ToLower(l.Name) + "." + key
		mechanisms := c.Listener(l.Name).List(key)
		need(len(mechanisms) > 0, key, "No SASL mechanisms are enabled")
		for _, m := range mechanisms {
			if err := checkMechanism(m); err != nil {
				need(false, key, "listener "+l.Name+": "+err.Error(), "set "+own+" to "+supportedMechanisms)
				continue
			}
			c.checkLogin(need, l.Name, m)
		}
	}
	for _, l := range c.nodeLogins() {
		c.checkNodeLogin(need, l.listener, l.key)
	}
}

const (
	otherMechanisms     = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER"
	supportedMechanisms = "GSSAPI, " + otherMechanisms
)

// checkMechanism returns an error that names a SASL mechanism, unless ottla supports it.
func checkMechanism(name string) error {
	switch {
	case loginClasses[name] != "":
		return nil
	case loginClasses[strings.ToUpper(name)] != "":
		return fmt.Errorf("there is no SASL mechanism %s: its name is %s", name, strings.ToUpper(name))
	}
	return fmt.Errorf("there is no SASL mechanism %s in ottla", name)
}

// A nodeLogin is a listener at which this node authenticates, and the key that has the mechanism.
type nodeLogin struct{ listener, key string }

func (c *Config) nodeLogins() (all []nodeLogin) {
	if c.net.broker && strings.HasPrefix(c.SecurityProtocol(c.net.interBroker), "SASL_") {
		all = append(all, nodeLogin{c.net.interBroker, "sasl.mechanism.inter.broker.protocol"})
	}
	if to := c.ControllerListener(); strings.HasPrefix(c.SecurityProtocol(to), "SASL_") {
		all = append(all, nodeLogin{to, "sasl.mechanism.controller.protocol"})
	}
	return all
}

// CheckLogin returns what a start would find wrong with a SASL mechanism at a listener, or nil. It
// is for mechanisms that are switched on while the node runs.
func (c *Config) CheckLogin(listener, mechanism string) (err error) {
	if err := checkMechanism(mechanism); err != nil {
		return err
	}
	if refusals := c.unaccepted(c.unsignedTokens(listener)); mechanism == "OAUTHBEARER" && len(refusals) > 0 {
		return fmt.Errorf("%s; %s", refusals[0].Why, refusals[0].Advice)
	}
	c.checkLogin(func(ok bool, _, sentence string, advice ...string) {
		if !ok {
			err = errors.Join(err, errors.New(strings.Join(append([]string{sentence}, advice...), "; ")))
		}
	}, listener, mechanism)
	return err
}

// checkLogin checks how the clients of a listener log in by a mechanism.
func (c *Config) checkLogin(need demand, listener, mechanism string) {
	if mechanism == "GSSAPI" {
		c.checkKerberos(need, listener, "sasl.enabled.mechanisms")
		return
	}
	const key = "sasl.jaas.config"
	own := "listener.name." + strings.ToLower(listener) + "." + strings.ToLower(mechanism) + "." + key
	module, err := c.Login(listener, mechanism)
	need(err == nil, key, fmt.Sprintf("%s: %v", own, err))
	switch mechanism {
	case "PLAIN":
		need(err != nil || module.Class != "", key, fmt.Sprintf("Could not find a 'KafkaServer' or '%s.KafkaServer' entry in the JAAS configuration", strings.ToLower(listener)),
			fmt.Sprintf(`set %s to org.apache.kafka.common.security.plain.PlainLoginModule required user_NAME="PASSWORD";`, own))
	case "OAUTHBEARER":
		s := c.Listener(listener).Mechanism(mechanism)
		if s.String("sasl.oauthbearer.jwks.endpoint.url") == "" {
			const handler = "sasl.server.callback.handler.class" // any but Kafka's validator is refused
			need(s.String(handler) == "", handler, "listener "+listener+" is configured to validate signed tokens, but has no JWKS endpoint", "set sasl.oauthbearer.jwks.endpoint.url")
			return
		}
		for what, set := range map[string]bool{"audience": len(s.List("sasl.oauthbearer.expected.audience")) > 0, "issuer": s.String("sasl.oauthbearer.expected.issuer") != ""} {
			need(set || s.Bool("sasl.oauthbearer.allow.unverified."+what), "sasl.oauthbearer.expected."+what,
				fmt.Sprintf("sasl.oauthbearer.expected.%s must be set together with sasl.oauthbearer.jwks.endpoint.url, or tokens meant for other services would be accepted", what))
		}
	}
}

// checkNodeLogin checks how this node logs in to others.
func (c *Config) checkNodeLogin(need demand, listener, key string) {
	mechanism := c.String(key)
	if err := checkMechanism(mechanism); err != nil {
		need(false, key, err.Error(), "nodes authenticate to each other with "+supportedMechanisms)
		return
	}
	if mechanism == "GSSAPI" {
		if !c.AcceptsKerberos(listener) { // else checkLogin has checked the same
			c.checkKerberos(need, listener, key)
		}
		return
	}
	if mechanism == "OAUTHBEARER" {
		const issuer = "sasl.oauthbearer.token.endpoint.url"
		need(c.Listener(listener).Mechanism(mechanism).String(issuer) != "", key, "this node has no token endpoint for authenticating to other nodes", "set "+issuer)
		return
	}
	module, err := c.Login(listener, mechanism)
	offered := slices.ContainsFunc(c.net.listeners, func(l Endpoint) bool { return l.Name == listener }) &&
		slices.Contains(c.Listener(listener).List("sasl.enabled.mechanisms"), mechanism)
	if err != nil && !offered { // else checkLogin has reported it
		need(false, key, fmt.Sprintf("the login module for %s at listener %s: %v", mechanism, listener, err))
	}
	need(err != nil || module.Options["username"] != "", key, fmt.Sprintf("no login module for %s at listener %s has a username, which this node needs to authenticate to other nodes", mechanism, listener))
}
