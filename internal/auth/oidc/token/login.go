// Package token checks the tokens with which clients authenticate by OAUTHBEARER, and retrieves
// those of ottla itself: of a node for other nodes, and of the command line for a cluster. It goes
// by Kafka's settings (KIP-768, KIP-1139).
//
// A retrieved token is used until it is due for renewal, and beyond that while the issuer does not
// answer. No error has a secret or a token in it.
//
// Read [Library.Check], then key_set.go; and [Library.LogIn], then retrieve.go.
package token

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	kafka "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"ottla/internal/base/sleep"
	"ottla/internal/config"
)

// Library implements [oidc.Library].
type Library struct{}

// LogIn implements [oidc.Library].
func (Library) LogIn(s config.Scope, options map[string]string) (kafka.Mechanism, error) {
	retrieve, err := newRetriever(s, options)
	if err != nil {
		return nil, err
	}
	extensions := map[string]string{} // KIP-342
	for name, value := range options {
		if extension, ok := strings.CutPrefix(name, "extension_"); ok {
			extensions[extension] = value
		}
	}
	k := newKeeper(s, retrieve)
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := k.token(ctx)
		return oauth.Auth{Token: token, Extensions: extensions}, err
	}), nil
}

// A keeper has the current token. The login that finds it due gets the next one.
type keeper struct {
	settings config.Scope
	retrieve retriever
	asking   chan struct{} // has room for one
	held     atomic.Pointer[holding]
}

// A holding is what came of the last tries to get a token. It is immutable.
type holding struct {
	token        string
	expires, due time.Time     // due is when to try next
	err          error         // of the last try
	backoff      sleep.Backoff // between failed tries
}

func newKeeper(s config.Scope, retrieve retriever) *keeper {
	k := &keeper{settings: s, retrieve: retrieve, asking: make(chan struct{}, 1)}
	k.held.Store(new(holding))
	return k
}

// How long an issuer may take. While the old token is good, a heartbeat may be waiting for the
// login, and must not cost its broker the session.
const patience, patienceWithToken = 10 * time.Second, time.Second

func (k *keeper) token(ctx context.Context) (string, error) {
	h, wait := k.held.Load(), patience
	if time.Now().Before(h.expires) {
		wait = patienceWithToken
		if len(k.asking) > 0 {
			return h.token, nil
		}
	}
	select {
	case k.asking <- struct{}{}:
		defer func() { <-k.asking }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if h = k.held.Load(); !time.Now().Before(h.due) {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		h = k.renew(ctx, *h)
		k.held.Store(h)
	}
	if h.err != nil && !time.Now().Before(h.expires) {
		return "", fmt.Errorf("get a token from sasl.oauthbearer.token.endpoint.url: %w", h.err)
	}
	return h.token, nil
}

func (k *keeper) renew(ctx context.Context, old holding) *holding {
	s := k.settings
	token, err := k.retrieve(ctx)
	if err != nil {
		old.backoff.Min, old.backoff.Max = s.Duration("sasl.login.retry.backoff.ms"), s.Duration("sasl.login.retry.backoff.max.ms")
		old.err, old.due = err, time.Now().Add(old.backoff.Next())
		return &old
	}
	expires := expiryOf(token) // a token that does not say is good for this login only
	life := max(time.Until(expires), 0)
	use := time.Duration(float64(life) * min(1, s.Double("sasl.login.refresh.window.factor")+rand.Float64()*s.Double("sasl.login.refresh.window.jitter")))
	// Source: Kafka's ExpiringCredentialRefreshingLogin.
	if least, buffer := s.Duration("sasl.login.refresh.min.period.seconds"), s.Duration("sasl.login.refresh.buffer.seconds"); least+buffer <= life {
		use = min(max(use, least), life-buffer)
	}
	return &holding{token: token, expires: expires, due: time.Now().Add(use)}
}
