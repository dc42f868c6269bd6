package config

import (
	"maps"
	"slices"
	"strings"

	"ottla/internal/base/lists"
)

func isTLS(key string) bool { return strings.HasPrefix(key, "ssl.") }

// SecurityProtocol returns the protocol of a listener by listener.security.protocol.map: PLAINTEXT,
// SSL, SASL_PLAINTEXT or SASL_SSL. It is empty for a name that has none.
func (c *Config) SecurityProtocol(listener string) string { return c.net.protocols[listener] }

// A TLSListener is a listener with TLS that concerns this node.
type TLSListener struct {
	Name string
	// Own: this node listens there. Else it only connects to other nodes there.
	Own bool
	// AmongNodes: the nodes of the cluster connect to one another there.
	AmongNodes bool
}

// TLSListeners returns the listeners with TLS at which this node listens, or connects to others.
func (c *Config) TLSListeners() (out []TLSListener) {
	amongNodes := []string{c.InterBrokerListenerName(), c.ControllerListenerNames()[0]}
	names := amongNodes
	for _, l := range c.Listeners() {
		names = append(names, l.Name)
	}
	for _, name := range lists.Distinct(names) {
		if !strings.HasSuffix(c.SecurityProtocol(name), "SSL") {
			continue
		}
		own := slices.ContainsFunc(c.Listeners(), func(l Endpoint) bool { return l.Name == name })
		out = append(out, TLSListener{name, own, slices.Contains(amongNodes, name)})
	}
	return out
}

// TLS returns the ssl.* keys as they hold for a listener, by their whole names. Those without a
// value are missing. Some of them are secret.
func (c *Config) TLS(listener string) map[string]string {
	out := map[string]string{}
	for i := range brokerTable.keys {
		k := &brokerTable.keys[i]
		if !isTLS(k.Name) {
			continue
		}
		s, own := c.others["listener.name."+strings.ToLower(listener)+"."+k.Name]
		switch {
		case own:
		case k.Name == "ssl.client.auth" && c.SecurityProtocol(listener) == "SASL_SSL": // see KIP-684
			s = k.defaultSetting()
		default:
			s = c.settings[k.Name]
		}
		if !s.null {
			out[k.Name] = s.text
		}
	}
	return out
}

// listenerWarnings finds the keys that have no effect at a listener. A listener that only
// listener.security.protocol.map names is no mistake: nodes of both roles may share a file. A key
// that demands protection is also refused; see [Config.ignoredClientAuth].
func (c *Config) listenerWarnings() (out []Warning) {
	const key = clientAuthKey
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		k, known := Lookup(name)
		if !known {
			continue
		}
		if state, _ := k.stateOf(name); state != Honoured && state != Different {
			continue // it has a warning already
		}
		listener, _, _ := strings.Cut(strings.TrimPrefix(name, "listener.name."), ".")
		switch protocol := c.SecurityProtocol(strings.ToUpper(listener)); {
		case protocol == "":
			out = append(out, Warning{name, "is ignored: no listener is called " + listener, c.others[name].origin})
		case k.Name == key && !strings.HasSuffix(protocol, "SSL"):
			out = append(out, Warning{name, "is ignored: the listener does not use TLS; see listener.security.protocol.map", c.others[name].origin})
		}
	}
	for _, l := range c.Listeners() {
		if _, own := c.Listener(l.Name).Own(key); !own && l.SecurityProtocol == "SASL_SSL" && c.String(key) != "none" {
			out = append(out, Warning{key, "does not apply to a listener with SASL; set listener.name." + strings.ToLower(l.Name) + "." + key, c.settings[key].origin})
		}
	}
	return out
}
