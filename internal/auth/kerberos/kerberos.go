// Package kerberos is the seam between ottla and the SASL mechanism GSSAPI, and has what needs no
// Kerberos library: the reader of krb5.conf, the replay cache, and the renewal of tickets. Package
// gssapi has the rest. Only package ottla links that.
package kerberos

import (
	"errors"
	"fmt"

	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// A Library speaks Kerberos. Its methods read the files that a login names, and ask no KDC. Their
// errors have no secret.
type Library interface {
	// Acceptor returns how a listener authenticates its clients, as the principal of a login.
	Acceptor(l config.KerberosLogin, rules config.KerberosRules, replays *Replays) (sasl.Mechanism, error)
	// Initiator returns how to authenticate to brokers.
	Initiator(l config.KerberosLogin) (Initiator, error)
	// Inline returns the options of a login module that replace the files of a login.
	Inline(l config.KerberosLogin) (map[string]string, error)
}

// An Initiator authenticates to brokers, and keeps its tickets for all connections. It is safe for
// concurrent use, and needs no Close.
type Initiator interface {
	kafka.Mechanism
	// User returns the user that rules make of its principal.
	User(rules config.KerberosRules) (string, error)
}

var library Library

var errNotLinked = errors.New("this program has no Kerberos: run the ottla binary, or import package ottla")

// Register links a library. It must not run concurrently with other functions.
func Register(l Library) { library = l }

// NewInitiator calls [Library.Initiator].
func NewInitiator(l config.KerberosLogin) (Initiator, error) {
	if library == nil {
		return nil, errNotLinked
	}
	return library.Initiator(l)
}

// Inline calls [Library.Inline].
func Inline(l config.KerberosLogin) (map[string]string, error) {
	if library == nil {
		return nil, errNotLinked
	}
	return library.Inline(l)
}

// Check reads the keytabs and the krb5.conf of a node, and returns why it cannot start, or nil.
func Check(c *config.Config) (errs error) {
	for _, listener := range c.KerberosListeners() {
		if err := c.CheckLogin(listener, sasl.GSSAPI); err != nil {
			return err // it names the listener
		}
		if _, err := Acceptor(c, listener, nil); err != nil {
			errs = errors.Join(errs, fmt.Errorf("GSSAPI at listener %s: %w", listener, err))
		}
	}
	return errs
}

// CheckChange returns why a node would lose GSSAPI with the next configuration, or nil. Nobody
// might be able to authenticate and take such a change back.
func CheckChange(now, next *config.Config) error {
	if err := Check(next); err != nil && Check(now) == nil {
		return err
	}
	return nil
}

// Acceptor returns how a node authenticates the clients of a listener.
func Acceptor(c *config.Config, listener string, replays *Replays) (sasl.Mechanism, error) {
	if library == nil {
		return nil, errNotLinked
	}
	login, err := c.KerberosLogin(listener)
	if err != nil {
		return nil, err
	}
	rules, err := c.Listener(listener).Mechanism(sasl.GSSAPI).KerberosRules()
	if err != nil {
		return nil, err
	}
	return library.Acceptor(login, rules, replays)
}
