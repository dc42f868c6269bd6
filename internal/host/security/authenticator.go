package security

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/auth/kerberos"
	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/transport"
)

// An Authenticator verifies the SASL credentials of clients, and supplies those of this node.
type Authenticator struct {
	view   *view.View
	logger *slog.Logger
	early  earlyUsers // stand in for the users of an image that is not there yet
	// verdicts has the last scramVerdict on this node's own password, by listener.
	verdicts sync.Map
	replays  kerberos.Replays
	// initiators has a kerberosLogin by listener.
	initiators sync.Map
}

// NewAuthenticator returns the authenticator of a node.
func NewAuthenticator(v *view.View, logger *slog.Logger) *Authenticator {
	return &Authenticator{view: v, logger: logger}
}

// Logins returns how the clients of a listener log in; nil if it has no SASL.
func (a *Authenticator) Logins(l config.Endpoint) *transport.Logins {
	if !l.UsesSASL() {
		return nil
	}
	offer := &offer{authenticator: a, listener: l.Name}
	maxBytes := a.view.Static.Listener(l.Name).Int("sasl.server.max.receive.size")
	if maxBytes < 0 { // no limit of its own. Source: NetworkReceive.UNLIMITED
		maxBytes = a.view.Static.Int("socket.request.max.bytes")
	}
	return &transport.Logins{
		Mechanisms: func() sasl.Mechanisms { return offer.current().mechanisms }, Revoked: offer.revoked, MaxBytes: maxBytes,
		AmongNodes: l.Name == a.view.Static.InterBrokerListenerName() || slices.Contains(a.view.Static.ControllerListenerNames(), l.Name),
		Delay:      a.view.Static.Duration("connection.failed.authentication.delay.ms"),
		Lifetime: func(mechanism string) time.Duration {
			return a.view.Config().Listener(l.Name).Mechanism(mechanism).Duration("connections.max.reauth.ms")
		},
	}
}

// An offer is the SASL mechanisms of a listener. It changes with the node's dynamic configuration.
type offer struct {
	authenticator *Authenticator
	listener      string
	made          atomic.Pointer[madeOffer]
}

type madeOffer struct {
	config     *config.Config
	mechanisms sasl.Mechanisms
	modules    map[string]config.LoginModule // of those mechanisms
}

func (o *offer) current() *madeOffer {
	c := o.authenticator.view.Config()
	if made := o.made.Load(); made != nil && made.config == c {
		return made
	}
	made := &madeOffer{c, sasl.Mechanisms{}, map[string]config.LoginModule{}}
	for _, name := range c.Listener(o.listener).List("sasl.enabled.mechanisms") {
		var m sasl.Mechanism
		module, err := c.Login(o.listener, name)
		if err == nil {
			m, err = o.authenticator.mechanism(c, o.listener, name, module)
		}
		if err != nil { // a dynamic setting is wrong, or a file that the login module names
			o.authenticator.logger.Error("a SASL mechanism is disabled: its settings are invalid", "listener", o.listener, "mechanism", name, "error", err)
			continue
		}
		made.mechanisms[name], made.modules[name] = m, module
	}
	o.made.Store(made)
	return made
}

// mechanism returns how clients log in by a SASL mechanism.
func (a *Authenticator) mechanism(c *config.Config, listener, name string, module config.LoginModule) (sasl.Mechanism, error) {
	if err := c.CheckLogin(listener, name); err != nil {
		return nil, err
	}
	switch name {
	case sasl.PLAIN:
		return sasl.Plain(func(user string) (string, bool) {
			password, ok := module.Options["user_"+user]
			return password, ok
		}), nil
	case sasl.SCRAMSHA256, sasl.SCRAMSHA512:
		return func() sasl.Exchange {
			return (&sasl.Scram{
				Mechanism: name, Secret: a.saltSecret(), Iterations: a.usualIterations(name),
				User: a.scramCredential(name), Token: a.tokenCredential(name),
			}).Begin()
		}, nil
	case sasl.OAUTHBEARER:
		check, err := oidc.Check(c.Listener(listener).Mechanism(name), module.Options) // CheckLogin has seen that the risk of unsigned tokens is accepted
		if err != nil {
			return nil, err
		}
		return sasl.OAuthBearer(check), nil
	case sasl.GSSAPI:
		return kerberos.Acceptor(c, listener, &a.replays)
	}
	return nil, fmt.Errorf("there is no SASL mechanism %s", name)
}

// saltSecret returns sasl.Scram.Secret: the id of the first broker's first log directory. That is
// random, outlasts restarts, and all nodes know it. Unlike the cluster's id, nobody learns it who
// may not list the users anyway.
func (a *Authenticator) saltSecret() []byte {
	for br := range a.view.Image().Brokers() {
		if len(br.LogDirs) > 0 {
			return br.LogDirs[0][:]
		}
	}
	return a.view.Incarnation[:] // the metadata has no directories yet
}

// usualIterations returns how often the passwords of a mechanism are hashed in this cluster. It
// looks at the first users only, because each login of a stranger asks.
func (a *Authenticator) usualIterations(mechanism string) int {
	const sample = 32
	usual, seen, times := sasl.MinIterations, 0, map[int]int{}
	for c := range a.view.Image().ScramCredentials() {
		if i := int(c.Iterations); metadata.ScramMechanisms[c.Mechanism] == mechanism {
			if times[i]++; times[i] > times[usual] {
				usual = i
			}
		}
		if seen++; seen == sample {
			break
		}
	}
	return usual
}

// scramCredential returns a function that looks up the credentials of users in the metadata.
func (a *Authenticator) scramCredential(mechanism string) func(user string) (sasl.ScramCredential, bool) {
	return func(user string) (sasl.ScramCredential, bool) {
		for number, name := range metadata.ScramMechanisms {
			if name != mechanism {
				continue
			}
			if c := a.early.credential(a.view.Image(), metadata.ScramUser{Name: user, Mechanism: number}); c != nil {
				return sasl.ScramCredential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}, true
			}
		}
		return sasl.ScramCredential{}, false
	}
}
