package security

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"ottla/internal/auth/oidc"
	"ottla/internal/auth/sasl"
	"ottla/internal/config"
)

// maxTokenBytes bounds what is parsed before a client has authenticated, as at a SASL listener.
const maxTokenBytes = 64 << 10

// bearerTokens checks the tokens of HTTP requests (RFC 6750) as the node's OAUTHBEARER listeners
// do. It accepts no unsigned tokens: a listener that does may be reachable by fewer clients.
type bearerTokens struct {
	authenticator *Authenticator
	current       atomic.Pointer[tokenChecks]
}

// tokenChecks has a check for each listener that takes signed tokens under one configuration.
// Those that read groups come first, so that a token which several accept keeps its groups.
type tokenChecks struct {
	config *config.Config
	checks []sasl.TokenCheck
}

// bearerToken returns the token in a request's Authorization header.
func bearerToken(r *http.Request) (token string, ok bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}

// errNoTokens says that no listener takes signed tokens.
var errNoTokens = errors.New("this node accepts no bearer token: send a user name and a password, or configure a listener with OAUTHBEARER and sasl.oauthbearer.jwks.endpoint.url")

// user returns whose token it is. The error is a sentence for the client.
func (b *bearerTokens) user(ctx context.Context, token string) (sasl.Identity, error) {
	checks := b.checks()
	if len(checks) == 0 {
		return sasl.Identity{}, errNoTokens
	}
	if len(token) > maxTokenBytes {
		return sasl.Identity{}, errors.New("the bearer token is longer than 64 KiB")
	}
	ctx = context.WithoutCancel(ctx) // a client that leaves must not fail the fetch of keys for all
	for _, check := range checks {
		who, err := check(ctx, token)
		if err == nil {
			return *who, nil
		}
		b.authenticator.logger.Debug("a bearer token is not valid", "error", err)
		if errors.Is(err, oidc.ErrUnknownGroups) { // a listener that reads none would accept it
			break
		}
	}
	return sasl.Identity{}, errors.New("the bearer token is not valid; check its expiry, issuer, audience and claims")
}

func (b *bearerTokens) checks() []sasl.TokenCheck {
	c := b.authenticator.view.Config()
	if current := b.current.Load(); current != nil && current.config == c {
		return current.checks
	}
	next := &tokenChecks{config: c}
	var withoutGroups []sasl.TokenCheck
	for _, l := range c.Listeners() {
		switch check := listenerTokens(c, l); {
		case check == nil:
		case listenerReadsGroups(c, l):
			next.checks = append(next.checks, check)
		default:
			withoutGroups = append(withoutGroups, check)
		}
	}
	next.checks = append(next.checks, withoutGroups...)
	b.current.Store(next)
	return next.checks
}

// listenerTokens returns how a listener checks signed tokens, or nil if it takes none. The listener
// itself logs invalid settings.
func listenerTokens(c *config.Config, l config.Endpoint) sasl.TokenCheck {
	scope := c.Listener(l.Name)
	if !l.UsesSASL() || !slices.Contains(scope.List("sasl.enabled.mechanisms"), sasl.OAUTHBEARER) || c.CheckLogin(l.Name, sasl.OAUTHBEARER) != nil {
		return nil
	}
	module, err := c.Login(l.Name, sasl.OAUTHBEARER)
	settings := scope.Mechanism(sasl.OAUTHBEARER)
	if err != nil || settings.String("sasl.oauthbearer.jwks.endpoint.url") == "" {
		return nil
	}
	check, _ := oidc.Check(settings, module.Options)
	return check
}
