package security

import (
	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// A kerberosLogin keeps its tickets for all connections, until its own settings change.
type kerberosLogin struct {
	settings  config.KerberosLogin
	initiator kerberos.Initiator
}

// initiator returns how this node authenticates by GSSAPI at a listener of other nodes.
func (a *Authenticator) initiator(c *config.Config, listener string) (kerberos.Initiator, error) {
	settings, err := c.KerberosLogin(listener)
	if err != nil {
		return nil, err
	}
	if last, ok := a.initiators.Load(listener); ok && last.(kerberosLogin).settings == settings {
		return last.(kerberosLogin).initiator, nil
	}
	initiator, err := kerberos.NewInitiator(settings)
	if err == nil {
		a.initiators.Store(listener, kerberosLogin{settings, initiator})
	}
	return initiator, err
}

// kerberosUser returns this node's user at a listener, or why it has none. It asks no KDC.
func (a *Authenticator) kerberosUser(c *config.Config, listener string) (string, error) {
	initiator, err := a.initiator(c, listener)
	if err != nil {
		return "", err
	}
	rules, err := c.Listener(listener).Mechanism(sasl.GSSAPI).KerberosRules()
	if err != nil {
		return "", err
	}
	return initiator.User(rules)
}
