package broker

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/transport"
)

// logins returns how the clients of a listener log in; nil if it has no SASL.
func (n *Node) logins(l config.Endpoint) *transport.Logins {
	if !l.UsesSASL() {
		return nil
	}
	offer := &offer{node: n, listener: l.Name}
	maxBytes := n.static.Listener(l.Name).Int("sasl.server.max.receive.size")
	if maxBytes < 0 { // no limit of its own. Source: NetworkReceive.UNLIMITED
		maxBytes = n.static.Int("socket.request.max.bytes")
	}
	return &transport.Logins{
		Mechanisms: offer.mechanisms, MaxBytes: maxBytes,
		Delay: n.static.Duration("connection.failed.authentication.delay.ms"),
		Lifetime: func(mechanism string) time.Duration {
			return n.config().Listener(l.Name).Mechanism(mechanism).Duration("connections.max.reauth.ms")
		},
	}
}

// An offer is the SASL mechanisms of a listener. It changes with the node's dynamic configuration.
type offer struct {
	node     *Node
	listener string
	made     atomic.Pointer[madeOffer]
}

type madeOffer struct {
	config     *config.Config
	mechanisms sasl.Mechanisms
}

func (o *offer) mechanisms() sasl.Mechanisms {
	c := o.node.config()
	if made := o.made.Load(); made != nil && made.config == c {
		return made.mechanisms
	}
	all := sasl.Mechanisms{}
	for _, name := range c.Listener(o.listener).List("sasl.enabled.mechanisms") {
		m, err := o.node.mechanism(c, o.listener, name)
		if err != nil { // a dynamic setting is wrong, or a file that the login module names
			o.node.logger.Error("nobody can log in by a mechanism: its settings are wrong", "listener", o.listener, "mechanism", name, "error", err)
			continue
		}
		all[name] = m
	}
	o.made.Store(&madeOffer{c, all})
	return all
}

// mechanism returns how clients log in by a SASL mechanism.
func (n *Node) mechanism(c *config.Config, listener, name string) (sasl.Mechanism, error) {
	if err := c.CheckLogin(listener, name); err != nil {
		return nil, err
	}
	module, err := c.Login(listener, name)
	if err != nil {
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
				Mechanism: name, Secret: n.saltSecret(), Iterations: n.usualIterations(name),
				User: n.scramCredential(name), Token: n.tokenCredential(name),
			}).Begin()
		}, nil
	case sasl.OAUTHBEARER:
		return n.oauthBearer(c.Listener(listener).Mechanism(name), module)
	}
	return nil, fmt.Errorf("there is no SASL mechanism %s", name)
}

// saltSecret returns sasl.Scram.Secret: the id of the first broker's first log directory. That is
// random, outlasts restarts, and all nodes know it. Unlike the cluster's id, nobody learns it who
// may not list the users anyway.
func (n *Node) saltSecret() []byte {
	for br := range n.image().Brokers() {
		if len(br.LogDirs) > 0 {
			return br.LogDirs[0][:]
		}
	}
	return n.incarnation[:] // the metadata has no directories yet
}

// usualIterations returns how often the passwords of a mechanism are hashed in this cluster. It
// looks at the first users only, because each login of a stranger asks.
func (n *Node) usualIterations(mechanism string) int {
	const sample = 32
	usual, seen, times := sasl.MinIterations, 0, map[int]int{}
	for c := range n.image().ScramCredentials() {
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
func (n *Node) scramCredential(mechanism string) func(user string) (sasl.ScramCredential, bool) {
	return func(user string) (sasl.ScramCredential, bool) {
		for number, name := range metadata.ScramMechanisms {
			if name != mechanism {
				continue
			}
			if c := n.images.early.credential(n.image(), metadata.ScramUser{Name: user, Mechanism: number}); c != nil {
				return sasl.ScramCredential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}, true
			}
		}
		return sasl.ScramCredential{}, false
	}
}

func (n *Node) oauthBearer(s config.Scope, module config.LoginModule) (sasl.Mechanism, error) {
	want := sasl.Claims{
		Audience: s.List("sasl.oauthbearer.expected.audience"), Issuer: s.String("sasl.oauthbearer.expected.issuer"),
		User: s.String("sasl.oauthbearer.sub.claim.name"), Skew: s.Duration("sasl.oauthbearer.clock.skew.seconds"),
	}
	if url := s.String("sasl.oauthbearer.jwks.endpoint.url"); url != "" {
		client, err := oidc.HTTPClient(module.Options)
		if err != nil {
			return nil, err
		}
		return sasl.OAuthBearer(sasl.SignedTokens(sasl.NewKeySet(url, s.Duration("sasl.oauthbearer.jwks.endpoint.refresh.ms"), client), want)), nil
	}
	n.logger.Warn("anybody can log in by OAUTHBEARER as anybody: nothing checks who has made a token; set sasl.oauthbearer.jwks.endpoint.url")
	if claim := module.Options["unsecuredValidatorPrincipalClaimName"]; claim != "" {
		want.User = claim
	}
	return sasl.OAuthBearer(sasl.UnsignedTokens(want)), nil
}

// loginAt returns how this node logs in at a listener of other nodes, which has the settings that
// it has here. It is nil if the listener has no SASL. key has the mechanism.
func (n *Node) loginAt(listener, key string) func() (kafka.Mechanism, error) {
	if !strings.HasPrefix(n.static.SecurityProtocol(listener), "SASL_") {
		return nil
	}
	mechanism := n.static.String(key)
	var last atomic.Pointer[tokenLogin]
	return func() (kafka.Mechanism, error) {
		c := n.config()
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
