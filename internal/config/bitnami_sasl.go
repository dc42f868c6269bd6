package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// addSASL adds the login modules of the listeners with SASL, and the first SCRAM users. The image
// once had default passwords. Here a user without a password does not exist.
func (b bitnami) addSASL(protocols map[string]string) error {
	clients, variable, err := b.clients()
	if err != nil {
		return err
	}
	listeners := slices.DeleteFunc(slices.Sorted(maps.Keys(protocols)), func(name string) bool { return !strings.HasPrefix(protocols[name], "SASL_") })
	if len(listeners) == 0 {
		// A dedicated controller has no clients, and may share the brokers' variables.
		if len(clients) > 0 && b.text("process.roles") != "controller" && !slices.Contains(splitList(b.text(acceptedRisks)), riskIgnoredPasswords) {
			return fmt.Errorf("%s: no listener uses SASL, so clients would need no password; "+
				"give one SASL_SSL in listener.security.protocol.map, or add %s to %s", variable, riskIgnoredPasswords, acceptedRisks)
		}
		return nil
	}
	const enabled = "sasl.enabled.mechanisms"
	b.fill(enabled, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "")
	if path, ok := b.mounted("kafka_jaas.conf"); ok {
		b.fill(loginFile, path, "")
	}
	broker, controller := b.node("KAFKA_INTER_BROKER", "user"), b.node("KAFKA_CONTROLLER", "controller_user")
	brokerMechanism, controllerMechanism := b.text("sasl.mechanism.inter.broker.protocol"), b.text("sasl.mechanism.controller.protocol")
	interBroker := strings.ToUpper(cmp.Or(b.text("inter.broker.listener.name"), b.text("security.inter.broker.protocol")))
	for _, name := range listeners {
		prefix := "listener.name." + strings.ToLower(name) + "."
		if slices.Contains(b.controllerListeners(), name) {
			b.fill(prefix+enabled, controllerMechanism, "")
			b.addModule(prefix, controllerMechanism, controller, nil, "KAFKA_CONTROLLER_PASSWORD")
			continue
		}
		for _, mechanism := range splitList(cmp.Or(b.text(prefix+enabled), b.text(enabled))) {
			if name == interBroker {
				b.addModule(prefix, mechanism, broker, clients, "KAFKA_INTER_BROKER_PASSWORD")
			} else {
				b.addModule(prefix, mechanism, nil, clients, variable)
			}
		}
	}
	var users []string
	for _, mechanism := range slices.Sorted(maps.Keys(saltedBytes)) {
		accounts := map[string]string{} // a node's password replaces that of a client of the same name
		for _, group := range []struct {
			used     bool
			accounts []account
		}{{strings.Contains(b.text(enabled), mechanism), clients}, {brokerMechanism == mechanism, broker}, {controllerMechanism == mechanism, controller}} {
			for _, a := range group.accounts {
				if group.used {
					accounts[a.name] = a.password
				}
			}
		}
		for _, name := range slices.Sorted(maps.Keys(accounts)) {
			users = append(users, fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, Quote(name), Quote(accounts[name])))
		}
	}
	b.fill(initialUsersKey, strings.Join(users, ","), variable)
	return nil
}

// clients returns the accounts of the clients, and the variable that has their names.
func (b bitnami) clients() (all []account, variable string, err error) {
	variable, secrets := "KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"
	if b.vars[variable] == "" && b.vars["KAFKA_BROKER_USER"] != "" { // their names in old images
		variable, secrets = "KAFKA_BROKER_USER", "KAFKA_BROKER_PASSWORD"
	}
	split := func(name string) []string {
		return strings.FieldsFunc(b.vars[name], func(r rune) bool { return r == ',' || r == ';' || r <= ' ' })
	}
	names, passwords := split(variable), split(secrets)
	if len(names) != len(passwords) {
		return nil, "", fmt.Errorf("%s has %d entries, and %s has %d: give each user one password, without comma, semicolon or space", variable, len(names), secrets, len(passwords))
	}
	for i, name := range names {
		all = append(all, account{name, passwords[i]})
	}
	return all, variable, nil
}

// node returns the account in the variables PREFIX_USER and PREFIX_PASSWORD, or none.
func (b bitnami) node(prefix, defaultName string) []account {
	if b.vars[prefix+"_PASSWORD"] == "" {
		return nil
	}
	return []account{{cmp.Or(b.vars[prefix+"_USER"], defaultName), b.vars[prefix+"_PASSWORD"]}}
}

// addModule adds the login module of a mechanism at the listener whose keys begin with prefix,
// unless a JAAS file has the modules. own is the account of this node there, or empty.
func (b bitnami) addModule(prefix, mechanism string, own, clients []account, variable string) {
	if b.text(loginFile) != "" || b.text(prefix+"sasl.jaas.config") != "" || mechanism != "PLAIN" && !isScram(mechanism) {
		return
	}
	class, options := "scram.ScramLoginModule", ""
	for _, a := range own {
		options += fmt.Sprintf(" username=%s password=%s", Quote(a.name), Quote(a.password))
	}
	if mechanism == "PLAIN" {
		class = "plain.PlainLoginModule"
		for _, a := range slices.Concat(clients, own) {
			options += fmt.Sprintf(" %s=%s", Quote("user_"+a.name), Quote(a.password))
		}
	}
	if options != "" {
		b.fill(prefix+strings.ToLower(mechanism)+".sasl.jaas.config", "org.apache.kafka.common.security."+class+" required"+options+";", variable)
	}
}
