package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Options of Krb5LoginModule that only ottla knows. With them a mirror's login names no file.
const (
	InlineKeytabOption   = "ottla.keytab"    // a keytab in base64
	InlineKrb5ConfOption = "ottla.krb5.conf" // the text of a krb5.conf
)

// ticketRenewal is why the keys about it are ignored.
const ticketRenewal = "ottla renews a ticket when a connection needs it and 80% of its lifetime have passed"

// A KerberosLogin says as whom a node or a command takes part in Kerberos. It is comparable.
type KerberosLogin struct {
	Principal string // without a realm it is in the default one; empty for that of the ticket cache
	Service   string // the first component of the brokers' principals

	UseKeytab    bool   // otherwise the ticket cache is used
	Keytab       string // a path; empty for the default
	InlineKeytab string // replaces Keytab, and is secret
	TicketCache  string // a path; empty for the default

	Krb5Conf       string // a path; empty for the default
	InlineKrb5Conf string // replaces Krb5Conf
	Realm, KDCs    string // override the default realm and its KDCs, which have colons between them
}

// KerberosLogin reads the options of a Krb5LoginModule, and Java's system properties for Kerberos.
// service is sasl.kerberos.service.name, or empty.
func (p SystemProperties) KerberosLogin(options map[string]string, service string) (KerberosLogin, error) {
	path := func(text string) string { // Java takes these prefixes in any case
		for _, prefix := range []string{"file://", "file:"} {
			if strings.HasPrefix(strings.ToLower(text), prefix) {
				return text[len(prefix):]
			}
		}
		return text
	}
	l := KerberosLogin{
		Principal: options["principal"], Service: cmp.Or(options["serviceName"], service, "kafka"),
		Keytab: path(options["keyTab"]), InlineKeytab: options[InlineKeytabOption], TicketCache: path(options["ticketCache"]),
		Krb5Conf: p.Get("java.security.krb5.conf"), InlineKrb5Conf: options[InlineKrb5ConfOption],
		Realm: p.Get("java.security.krb5.realm"), KDCs: p.Get("java.security.krb5.kdc"),
	}
	l.UseKeytab = strings.EqualFold(options["useKeyTab"], "true") || l.InlineKeytab != ""
	if l.Principal == "" && strings.EqualFold(options["useTicketCache"], "true") {
		l.UseKeytab = false // Java tries the cache first, and only that names a principal
	}
	switch {
	case service != "" && l.Service != service:
		return l, fmt.Errorf("the login module has serviceName=%q, but sasl.kerberos.service.name is %s; remove one", l.Service, service)
	case l.UseKeytab && l.Principal == "":
		return l, errors.New(`the login module has useKeyTab=true, but no principal="…"`)
	case (l.Realm == "") != (l.KDCs == ""):
		return l, errors.New("set both of the system properties java.security.krb5.realm and java.security.krb5.kdc, or neither")
	}
	return l, nil
}

// KerberosLogin returns this node's login at a listener, for its clients and for other nodes.
func (c *Config) KerberosLogin(listener string) (KerberosLogin, error) {
	module, err := c.Login(listener, "GSSAPI")
	if err != nil {
		return KerberosLogin{}, err
	}
	if module.Class == "" {
		return KerberosLogin{}, errNoKerberosModule
	}
	return c.jvm.KerberosLogin(module.Options, c.Listener(listener).Mechanism("GSSAPI").String("sasl.kerberos.service.name"))
}

var errNoKerberosModule = errors.New("the SASL mechanism GSSAPI (Kerberos), which is the default, needs a Krb5LoginModule")

// AcceptsKerberos reports whether the clients of one of this node's listeners may use GSSAPI.
func (c *Config) AcceptsKerberos(listener string) bool {
	return slices.ContainsFunc(c.net.listeners, func(l Endpoint) bool { return l.Name == listener && l.UsesSASL() }) &&
		slices.Contains(c.Listener(listener).List("sasl.enabled.mechanisms"), "GSSAPI")
}

// KerberosListeners returns the names of the listeners at which this node accepts GSSAPI, or
// authenticates to others by it.
func (c *Config) KerberosListeners() (names []string) {
	for _, l := range c.net.listeners {
		if c.AcceptsKerberos(l.Name) {
			names = append(names, l.Name)
		}
	}
	for _, l := range c.nodeLogins() {
		if c.String(l.key) == "GSSAPI" && !slices.Contains(names, l.listener) {
			names = append(names, l.listener)
		}
	}
	return names
}

// checkKerberos checks the settings of GSSAPI at a listener. key is the one that asks for it.
func (c *Config) checkKerberos(need demand, listener, key string) {
	module := "listener.name." + strings.ToLower(listener) + ".gssapi.sasl.jaas.config"
	l, err := c.KerberosLogin(listener)
	if errors.Is(err, errNoKerberosModule) {
		need(false, key, fmt.Sprintf("listener %s: %v", listener, err), fmt.Sprintf(
			`set %s to com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="FILE" principal="kafka/HOST@REALM"; or set %s to %s`,
			module, key, otherMechanisms))
		return
	}
	need(err == nil, "sasl.jaas.config", fmt.Sprintf("%s: %v", module, err))
	need(err != nil || l.UseKeytab, "sasl.jaas.config", module+": a node needs a keytab for GSSAPI", `add useKeyTab=true keyTab="FILE" principal="kafka/HOST@REALM"`)
	_, err = c.Listener(listener).Mechanism("GSSAPI").KerberosRules()
	need(err == nil, kerberosRulesKey, fmt.Sprintf("listener %s: %v", listener, err))
}
