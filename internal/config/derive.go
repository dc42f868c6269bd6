package config

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// derive sets the network and the defaults that depend on it.
func (c *Config) derive() []error {
	c.sameNodeID()
	roles := c.List("process.roles")
	c.net = network{broker: slices.Contains(roles, "broker"), controller: slices.Contains(roles, "controller")}
	c.defaultListeners()
	for _, step := range []func() error{
		c.deriveProtocols, c.deriveListeners, c.deriveInterBroker, c.deriveQuorum,
	} {
		if err := step(); err != nil {
			return []error{err}
		}
	}
	if c.LoneNode() {
		c.defaultsOfLoneNode()
	}
	return nil
}

// sameNodeID copies broker.id to node.id or the reverse. Source: KafkaConfig.populateSynonyms.
func (c *Config) sameNodeID() {
	node, broker := c.settings["node.id"], c.settings["broker.id"]
	switch {
	case c.IsSet("node.id") && !c.IsSet("broker.id"):
		broker = node
	case c.IsSet("broker.id") && !c.IsSet("node.id"):
		node = broker
	case !c.IsSet("node.id"):
		broker.value = node.value
	}
	c.settings["node.id"], c.settings["broker.id"] = node, broker
}

// defaultListeners sets listeners to what the roles need, if it is not set. If only listeners is
// set, it adds the default listener of the controller. So `--set listeners=PLAINTEXT://:9092` works
// although ottla is a controller by default.
func (c *Config) defaultListeners() {
	const broker, controller = "PLAINTEXT://127.0.0.1:9092", "CONTROLLER://127.0.0.1:9093"
	s := c.settings["listeners"]
	set := func(list ...string) {
		s.list, s.text = list, strings.Join(list, ",")
		c.settings["listeners"] = s
	}
	ownName := !c.IsSet("controller.listener.names")
	switch {
	case c.IsSet("listeners"):
		named := slices.ContainsFunc(s.list, func(l string) bool {
			return strings.HasPrefix(strings.ToUpper(l), "CONTROLLER://")
		})
		alone := !c.IsSet("controller.quorum.voters") && !c.IsSet("controller.quorum.bootstrap.servers")
		if ownName && !named && (!c.IsSet("process.roles") || alone && c.net.broker && c.net.controller) {
			added := controller
			c.net.anyControllerPort = alone
			if c.net.anyControllerPort && s.origin.From == program { // which may start several nodes
				added = "CONTROLLER://127.0.0.1:0"
			}
			set(append(slices.Clone(s.list), added)...)
		}
	case c.net.broker && !c.net.controller:
		set(broker)
	case c.net.controller && ownName && !c.net.broker:
		set(controller)
	case c.net.controller && !ownName:
		list := []string{c.ControllerListenerNames()[0] + "://127.0.0.1:9093"}
		if c.net.broker {
			list = append([]string{broker}, list...)
		}
		set(list...)
	}
}

var protocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// deriveProtocols parses listener.security.protocol.map. If that is not set, controller listeners
// of any name are PLAINTEXT, unless a listener has the name of another protocol.
func (c *Config) deriveProtocols() error {
	const key = "listener.security.protocol.map"
	c.net.protocols = map[string]string{}
	for _, pair := range splitList(c.String(key)) {
		name, protocol, ok := strings.Cut(pair, ":")
		protocol = strings.ToUpper(strings.TrimSpace(protocol))
		if !ok {
			return c.problem(key, fmt.Sprintf("Error parsing configuration property '%s': %q is not NAME:PROTOCOL", key, pair))
		}
		if !slices.Contains(protocols, protocol) {
			return c.problem(key, fmt.Sprintf("Invalid security protocol `%s` defined in %s (allowed: %s)", protocol, key, strings.Join(protocols, ", ")))
		}
		c.net.protocols[strings.ToUpper(strings.TrimSpace(name))] = protocol
	}
	if c.IsSet(key) {
		// An added controller listener is PLAINTEXT only if all the others are.
		open := !slices.ContainsFunc(c.List("listeners"), func(l string) bool {
			name, _, _ := strings.Cut(strings.ToUpper(l), "://")
			return name != "CONTROLLER" && c.net.protocols[name] != "PLAINTEXT"
		})
		if c.net.anyControllerPort && open && c.net.protocols["CONTROLLER"] == "" {
			c.net.protocols["CONTROLLER"] = "PLAINTEXT"
		}
		return nil
	}
	secured := func(name string) bool { return slices.Contains(protocols[1:], strings.ToUpper(name)) }
	for _, l := range c.List("listeners") {
		if name, _, _ := strings.Cut(l, "://"); secured(name) {
			return nil
		}
	}
	if slices.ContainsFunc(c.ControllerListenerNames(), secured) {
		return nil
	}
	for _, name := range c.ControllerListenerNames() {
		c.net.protocols[name] = "PLAINTEXT"
	}
	return nil
}

// deriveListeners parses listeners and advertised.listeners.
func (c *Config) deriveListeners() (err error) {
	if c.net.listeners, err = c.endpoints("listeners", true); err != nil {
		return err
	}
	advertised := c.net.listeners
	if !c.IsNull("advertised.listeners") {
		if advertised, err = c.endpoints("advertised.listeners", false); err != nil {
			return err
		}
	}
	for _, e := range advertised {
		if !c.isController(e) {
			c.net.advertised = append(c.net.advertised, e)
		}
	}
	for _, e := range c.ControllerListeners() {
		if i := slices.IndexFunc(advertised, func(a Endpoint) bool { return a.Name == e.Name }); i >= 0 {
			e = advertised[i]
		}
		c.net.advertisedControllers = append(c.net.advertisedControllers, e)
	}
	return nil
}

// endpointForm matches NAME://host:port, with an IPv6 address in brackets. Source:
// SocketServerConfigs.
var endpointForm = regexp.MustCompile(`^(.*)://\[?([0-9a-zA-Z\-%._:]*)\]?:(-?[0-9]+)$`)

func (c *Config) endpoints(key string, distinctPorts bool) ([]Endpoint, error) {
	list := c.List(key)
	var out []Endpoint
	for _, text := range list {
		m := endpointForm.FindStringSubmatch(text)
		port, err := -1, error(nil)
		if m != nil {
			port, err = strconv.Atoi(m[3])
		}
		if m == nil || err != nil || port < 0 || port > 65535 {
			return nil, c.problem(key, fmt.Sprintf("Unable to parse %s to a broker endpoint (write NAME://host:port)", text))
		}
		e := Endpoint{Name: strings.ToUpper(m[1]), Host: m[2], Port: port}
		if e.SecurityProtocol = c.net.protocols[e.Name]; e.SecurityProtocol == "" {
			return nil, c.problem(key, fmt.Sprintf("No security protocol defined for listener %s (add %s:PLAINTEXT to listener.security.protocol.map)", e.Name, e.Name))
		}
		out = append(out, e)
	}
	return out, c.distinct(key, out, list, distinctPorts)
}

// distinct checks that no name and no port is used twice. Two listeners may share a port if one
// uses IPv4 and the other IPv6.
func (c *Config) distinct(key string, endpoints []Endpoint, list []string, ports bool) error {
	shown := "[" + strings.Join(list, ", ") + "]"
	for i, a := range endpoints {
		for _, b := range endpoints[:i] {
			if a.Name == b.Name {
				return c.problem(key, "Each listener must have a different name, listeners: "+shown)
			}
			if !ports || a.Port != b.Port || a.Port == 0 {
				continue
			}
			ipA, errA := netip.ParseAddr(a.Host)
			ipB, errB := netip.ParseAddr(b.Host)
			if errA != nil || errB != nil || ipA.Is4() == ipB.Is4() {
				return c.problem(key, "Each listener must have a different port unless exactly one listener has an IPv4 address and the other IPv6 address, listeners: "+shown+", port: "+strconv.Itoa(a.Port))
			}
		}
	}
	return nil
}

func (c *Config) deriveInterBroker() error {
	const name, protocol = "inter.broker.listener.name", "security.inter.broker.protocol"
	if c.IsNull(name) {
		c.net.interBroker = c.String(protocol)
		return nil
	}
	if c.IsSet(protocol) {
		return c.problem(name, fmt.Sprintf("Only one of %s and %s should be set.", name, protocol))
	}
	c.net.interBroker = strings.ToUpper(c.String(name))
	if c.net.protocols[c.net.interBroker] == "" {
		return c.problem(name, fmt.Sprintf("Listener with name %s defined in %s not found in listener.security.protocol.map.", c.net.interBroker, name))
	}
	return nil
}

func (c *Config) deriveQuorum() (err error) {
	if c.net.voters, err = parseVoters(c.List("controller.quorum.voters")); err != nil {
		return c.problem("controller.quorum.voters", err.Error())
	}
	if c.net.servers, err = parseServers(c.List("controller.quorum.bootstrap.servers")); err != nil {
		return c.problem("controller.quorum.bootstrap.servers", err.Error())
	}
	if len(c.net.voters) > 0 || len(c.net.servers) > 0 {
		return nil
	}
	if own := c.net.advertisedControllers; c.net.broker && c.net.controller && len(own) > 0 {
		c.net.voters = []Voter{{ID: c.NodeID(), Host: own[0].Host, Port: own[0].Port}}
		return nil
	}
	return c.problem("controller.quorum.voters", "If using process.roles, either controller.quorum.bootstrap.servers must contain the set of bootstrap controllers or controller.quorum.voters must contain a parseable set of controllers.")
}

// defaultsOfLoneNode lets internal topics have a single replica, unless their
// settings say otherwise.
func (c *Config) defaultsOfLoneNode() {
	for _, name := range internalReplicationKeys {
		if !c.IsSet(name) {
			s := c.settings[name]
			s.integer, s.text = 1, "1"
			c.settings[name] = s
		}
	}
}

// problem returns an error about a key whose value does not fit other keys.
func (c *Config) problem(key, sentence string) *InvalidError {
	return &InvalidError{Key: key, Value: Shown(key, c.String(key)), Problem: sentence, Origin: c.Origin(key), bare: true}
}

func parseVoters(list []string) ([]Voter, error) {
	var out []Voter
	for _, text := range list {
		if text == "" {
			continue
		}
		id, address, ok := strings.Cut(text, "@")
		n, err := strconv.ParseInt(id, 10, 32)
		if !ok || err != nil {
			return nil, wholeError{"Invalid configuration value for controller.quorum.voters. Each entry should be in the form `{id}@{host}:{port}`."}
		}
		s, ok := parseServer(address)
		if !ok {
			return nil, wholeError{fmt.Sprintf("Failed to parse host name from entry %s for the configuration controller.quorum.voters. Each entry should be in the form `{id}@{host}:{port}`.", text)}
		}
		out = append(out, Voter{int32(n), s.Host, s.Port})
	}
	return out, nil
}

func parseServers(list []string) ([]Server, error) {
	var out []Server
	for _, text := range list {
		if text == "" {
			continue
		}
		s, ok := parseServer(text)
		if !ok {
			return nil, wholeError{fmt.Sprintf(`Failed to parse host name from %s for the configuration controller.quorum.bootstrap.servers. Each entry should be in the form "{host}:{port}"`, text)}
		}
		out = append(out, s)
	}
	return out, nil
}

var serverForm = regexp.MustCompile(`^(?:[A-Za-z_]+://)?(?:\[([0-9a-fA-F:.%]+)\]|([0-9a-zA-Z\-._]+)):([0-9]+)$`)

func parseServer(text string) (Server, bool) {
	m := serverForm.FindStringSubmatch(text)
	if m == nil {
		return Server{}, false
	}
	port, err := strconv.ParseUint(m[3], 10, 16)
	return Server{m[1] + m[2], int(port)}, err == nil
}
