// Package sso signs users in to the console by OpenID Connect: the authorization code flow with
// PKCE (RFC 7636).
//
// A sign-in in progress and a session are both encrypted values that the browser keeps. So any node
// with the same secret can continue what another has begun. No token of the provider is kept.
//
// Read [Provider.Begin] and [Provider.Finish], then admission.go and [Sessions].
package sso

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"

	issuer "ottla/internal/auth/oidc/token"
	"ottla/internal/config"
)

// AttemptLifetime is how long a user may take at the provider.
const AttemptLifetime = 15 * time.Minute

// A Provider is an OpenID provider, as the console's client sees it. It is safe for concurrent use.
type Provider struct {
	// Sessions are those of the users who have signed in.
	Sessions *Sessions

	issuer    string
	client    oauth2.Config // without the endpoints and the redirect URL
	admission admission
	http      *http.Client
	attempts  sealer

	discovering singleflight.Group
	discovered  atomic.Pointer[oidc.Provider]
}

// New returns the provider of ottla.console.oidc.issuer, or nil if there is none. It sends no
// request, so that a node starts while the provider is down.
func New(c *config.Config, signOuts SignOuts) (*Provider, error) {
	p := &Provider{
		issuer: c.String("ottla.console.oidc.issuer"), admission: newAdmission(c),
		client: oauth2.Config{ClientID: c.String("ottla.console.oidc.client.id"), ClientSecret: c.String("ottla.console.oidc.client.secret"), Scopes: c.List("ottla.console.oidc.scopes")},
	}
	if p.issuer == "" {
		return nil, nil
	}
	if !slices.Contains(p.client.Scopes, oidc.ScopeOpenID) {
		p.client.Scopes = append([]string{oidc.ScopeOpenID}, p.client.Scopes...)
	}
	trust := map[string]string{}
	if path := c.String("ottla.console.oidc.truststore.location"); path != "" {
		trust["ssl.truststore.location"], trust["ssl.truststore.type"] = path, "PEM"
	}
	var err error
	if p.http, err = issuer.HTTPClient(trust); err != nil {
		return nil, fmt.Errorf("ottla.console.oidc.truststore.location: %w", err)
	}
	// A change of who may sign in, or of what a user's name means, ends all sessions.
	secret, scope := c.String("ottla.console.session.secret"), fmt.Sprintf("%q %q %s", p.issuer, p.client.ClientID, p.admission)
	if p.attempts, err = newSealer(secret, "attempt "+scope); err != nil {
		return nil, err
	}
	sessions, err := newSealer(secret, "session "+scope)
	if err != nil {
		return nil, err
	}
	groupKey, err := deriveKey(secret, "groups "+scope)
	if err != nil {
		return nil, err
	}
	p.Sessions = &Sessions{sealer: sessions, groupKey: groupKey, lifetime: c.Duration("ottla.console.session.lifetime.ms"), signOuts: signOuts, unshared: map[string]time.Time{}}
	return p, nil
}

// discover returns the provider's metadata. It is requested until that has succeeded once.
func (p *Provider) discover(ctx context.Context) (*oidc.Provider, error) {
	if found := p.discovered.Load(); found != nil {
		return found, nil
	}
	_, err, _ := p.discovering.Do("", func() (any, error) {
		found, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), p.http), p.issuer)
		if err != nil {
			return nil, failed("the node cannot read the identity provider's metadata", err,
				"check that ottla.console.oidc.issuer matches the provider's exactly, including a final slash, and that the node can reach it; a private CA needs ottla.console.oidc.truststore.location")
		}
		p.discovered.Store(found)
		return nil, nil
	})
	return p.discovered.Load(), err
}

// An attempt is a sign-in in progress.
type attempt struct {
	State, Nonce, Verifier string
	Callback, Next         string
	Expires                time.Time
}

func (p *Provider) clientOf(found *oidc.Provider, a attempt) *oauth2.Config {
	client := p.client
	client.Endpoint, client.RedirectURL = found.Endpoint(), a.Callback
	if client.ClientSecret == "" { // a public client
		client.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return &client
}

// A Begun is a sign-in that waits for the provider's response.
type Begun struct {
	URL    string // to send the browser to
	State  string // the parameter state of the response
	Sealed string // what the browser must bring with the response
}

// Begin begins a sign-in whose response goes to the URL callback. Finish returns next. With
// reauthenticate, the provider asks who the user is even if there is a session there. The error is
// a [*RefusedError] if the provider cannot be reached.
func (p *Provider) Begin(ctx context.Context, callback, next string, reauthenticate bool) (Begun, error) {
	found, err := p.discover(ctx)
	if err != nil {
		return Begun{}, err
	}
	a := attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Callback: callback, Next: next, Expires: time.Now().Add(AttemptLifetime)}
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)}
	if reauthenticate {
		prompt := "login"
		if p.admission.google { // it documents only none, consent and this
			prompt = "select_account"
		}
		options = append(options, oauth2.SetAuthURLParam("prompt", prompt))
	}
	sealed, err := p.attempts.seal(a, nil)
	return Begun{p.clientOf(found, a).AuthCodeURL(a.State, options...), a.State, sealed}, err
}

// failed returns the refusal for a request to the provider that has failed.
func failed(reason string, cause error, remedy string) error {
	return &RefusedError{Reason: reason, Remedy: remedy + ". The node's log has the details", Cause: cause}
}

// Finish completes the sign-in for which Begin has returned sealed. response is the query that the
// provider has sent the browser back with. The error is a [*RefusedError]; next is known with most.
func (p *Provider) Finish(ctx context.Context, sealed string, response url.Values) (u User, next string, err error) {
	var a attempt
	switch _, ok := p.attempts.open(sealed, &a); {
	case sealed == "" || ok && (time.Now().After(a.Expires) || a.State != response.Get("state")):
		return u, a.Next, &RefusedError{Reason: "this sign-in has expired, or began in another browser", Remedy: "sign in again, and allow cookies for this site"}
	case !ok:
		return u, "", &RefusedError{Reason: "this sign-in began at a node with other settings",
			Remedy: "sign in again; if that fails too, give all nodes the same ottla.console.session.secret and ottla.console.oidc.* settings"}
	case response.Get("error") != "":
		return u, a.Next, &RefusedError{Reason: fmt.Sprintf("the identity provider refused the sign-in: %.50s %.300s", response.Get("error"), response.Get("error_description")),
			Remedy: "have its administrator assign you to this application, and check ottla.console.oidc.scopes"}
	}
	claims, err := p.redeem(oidc.ClientContext(ctx, p.http), a, response.Get("code"))
	if err != nil {
		return u, a.Next, err
	}
	u, refusal := p.admission.admit(claims)
	if refusal != nil {
		return u, a.Next, refusal
	}
	return u, a.Next, nil
}

// redeem exchanges an authorization code for the verified claims about its user.
func (p *Provider) redeem(ctx context.Context, a attempt, code string) (claims map[string]any, err error) {
	found, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	tokens, err := p.clientOf(found, a).Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return nil, failed("the identity provider has not redeemed the authorization code", err,
			"sign in again; if that fails too, check ottla.console.oidc.client.id and ottla.console.oidc.client.secret, which may have expired")
	}
	raw, _ := tokens.Extra("id_token").(string) // Verify refuses an empty one
	id, err := found.Verifier(&oidc.Config{ClientID: p.client.ClientID}).Verify(ctx, raw)
	if err == nil && id.Nonce != a.Nonce {
		err = errors.New("it has the nonce of another sign-in")
	}
	if err == nil {
		err = id.Claims(&claims)
	}
	if err != nil {
		return nil, failed("the identity provider's ID token is not valid", err,
			"check the node's clock and ottla.console.oidc.issuer; the provider must sign the token with a published key, and must not encrypt it")
	}
	if !p.admission.lacks(claims) || found.UserInfoEndpoint() == "" {
		return claims, nil
	}
	info, err := userInfo(ctx, found, tokens, id.Subject)
	if err != nil {
		return nil, failed("the identity provider's UserInfo endpoint has not supplied the claims that the ID token lacks", err,
			"sign in again; if that fails too, check ottla.console.oidc.scopes, or have the provider put the claims into the ID token")
	}
	complete(claims, info)
	return claims, nil
}

// userInfo requests the claims that a provider may leave out of an ID token (OpenID Connect Core,
// 5.4).
func userInfo(ctx context.Context, found *oidc.Provider, tokens *oauth2.Token, subject string) (claims map[string]any, err error) {
	info, err := found.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return nil, err
	}
	if info.Subject != subject {
		return nil, errors.New("the response is about another user than the ID token")
	}
	err = info.Claims(&claims)
	return claims, err
}
