package security

import (
	"context"
	"strings"
	"sync/atomic"

	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// LoginAt returns how this node logs in at a listener of other nodes, which has the settings that
// it has here. It is nil if the listener has no SASL. key has the mechanism.
func (a *Authenticator) LoginAt(listener, key string) func() (kafka.Mechanism, error) {
	if !strings.HasPrefix(a.view.Static.SecurityProtocol(listener), "SASL_") {
		return nil
	}
	mechanism := a.view.Static.String(key)
	var last atomic.Pointer[tokenLogin]
	return func() (kafka.Mechanism, error) {
		c := a.view.Config()
		if mechanism == sasl.GSSAPI {
			return a.initiator(c, listener)
		}
		module, err := c.Login(listener, mechanism)
		if err != nil {
			return nil, err
		}
		if mechanism != sasl.OAUTHBEARER {
			return sasl.LogInAs(module.Options["username"], module.Options["password"], mechanism)
		}
		if l := last.Load(); l != nil && l.config == c {
			return l.mechanism, nil
		}
		m, err := oidc.LogIn(c.Listener(listener).Mechanism(mechanism), module.Options)
		if err == nil {
			last.Store(&tokenLogin{c, m})
		}
		return m, err
	}
}

// A tokenLogin keeps its token for all connections, until the node's configuration changes.
type tokenLogin struct {
	config    *config.Config
	mechanism kafka.Mechanism
}

// A currentLogin looks its credentials up for each connection: they can change while the node runs.
type currentLogin struct {
	name  string
	login func() (kafka.Mechanism, error)
}

func (l currentLogin) Name() string { return l.name }

func (l currentLogin) Authenticate(ctx context.Context, host string) (kafka.Session, []byte, error) {
	m, err := l.login()
	if err != nil {
		return nil, nil, err
	}
	return m.Authenticate(ctx, host)
}

// ClientMechanism returns what [Authenticator.LoginAt] does, for a franz-go client; nil if the
// listener has no SASL.
func (a *Authenticator) ClientMechanism(listener, key string) kafka.Mechanism {
	login := a.LoginAt(listener, key)
	if login == nil {
		return nil
	}
	return currentLogin{a.view.Static.String(key), login}
}
