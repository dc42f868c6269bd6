package security

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/base/sleep"
	"ottla/internal/config"
	"ottla/internal/host/view"
)

// ConsoleUsers are those who open the console. They authenticate as users of the cluster as soon as
// anything there asks for a login.
type ConsoleUsers struct {
	view          *view.View
	authenticator *Authenticator
	authorizer    *Authorizer
	tokens        bearerTokens

	checking chan struct{} // has room for the one password that is checked at a time: that costs a processor milliseconds
	mu       sync.Mutex
	known    map[[sha256.Size]byte]time.Time // until when a name with its password is known to be right
}

const (
	// rememberVisitors is for how long a password is not checked again. A page asks every two
	// seconds.
	rememberVisitors = time.Minute
	// mostVisitors is how many are remembered.
	mostVisitors = 1000
)

// NewConsoleUsers returns what checks the users of a node's console.
func NewConsoleUsers(v *view.View, authenticator *Authenticator, authorizer *Authorizer) *ConsoleUsers {
	return &ConsoleUsers{
		view: v, authenticator: authenticator, authorizer: authorizer, tokens: bearerTokens{authenticator: authenticator},
		checking: make(chan struct{}, 1), known: map[[sha256.Size]byte]time.Time{},
	}
}

// consoleIsSecured reports whether the console must ask who is there, because a listener or an
// authorizer does, or because it has an identity provider.
func consoleIsSecured(c *config.Config) bool {
	if c.String("authorizer.class.name") != "" || c.String("ottla.console.oidc.issuer") != "" {
		return true
	}
	return slices.ContainsFunc(c.Listeners(), func(l config.Endpoint) bool {
		return l.UsesSASL() || l.SecurityProtocol == "SSL" && c.Listener(l.Name).String("ssl.client.auth") == "required"
	})
}

// ConsoleMayBeSecured reports whether the console must ask who is there as long as the dynamic
// settings are unknown. A dynamic ssl.client.auth can secure any SSL listener.
func ConsoleMayBeSecured(c *config.Config) bool {
	return consoleIsSecured(c) || slices.ContainsFunc(c.Listeners(), func(l config.Endpoint) bool { return l.SecurityProtocol == "SSL" })
}

// Required reports whether the file or the dynamic settings close the console. Until the metadata
// is loaded, it is enough that they could.
func (u *ConsoleUsers) Required() bool {
	if !u.authorizer.loaded.Load() {
		return ConsoleMayBeSecured(u.view.Static)
	}
	return consoleIsSecured(u.view.Static) || consoleIsSecured(u.view.Config())
}

// ErrNotKnown says that there is no user with this name and password.
var ErrNotKnown = errors.New("there is no user with this name and password")

// HeaderUser returns the name and the groups of the user whose password or bearer token is in a
// request's Authorization header. The name is "" if that has neither. The error is a sentence for
// the client.
func (u *ConsoleUsers) HeaderUser(ctx context.Context, r *http.Request) (user string, groups []string, err error) {
	if token, ok := bearerToken(r); ok {
		who, err := u.tokens.user(ctx, token)
		return who.User, who.Groups, err
	}
	user, password, ok := r.BasicAuth()
	if !ok {
		return "", nil, nil
	}
	if err := u.Check(ctx, user, password); err != nil {
		return "", nil, err
	}
	return user, nil, nil
}

// Check checks a user's password. It returns ErrNotKnown for a wrong one, late.
func (u *ConsoleUsers) Check(ctx context.Context, user, password string) error {
	began := time.Now()
	if key := u.visitorKey(user, password); !u.remembers(key) {
		select {
		case u.checking <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		checked := time.Now()
		right := u.isPassword(user, password)
		if !right {
			// Strangers who try passwords get a fifth of a processor, also if they do not wait for
			// the answer.
			_ = sleep.For(context.WithoutCancel(ctx), 4*time.Since(checked)) // it cannot be cancelled
		}
		<-u.checking
		if !right {
			// All failures take the same time: it must not tell which users there are.
			// A client that does not wait is refused all the same.
			_ = sleep.For(ctx, time.Until(began.Add(u.view.Static.Duration("connection.failed.authentication.delay.ms"))))
			return ErrNotKnown
		}
		u.remember(key)
	}
	return nil
}

// Named returns the rights of a user who has authenticated from host. member is nil for a user
// without groups.
func (u *ConsoleUsers) Named(user string, member func(group string) bool, host string) *ConsoleUser {
	session := &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: user}, Host: host, Listener: "console"}
	return &ConsoleUser{authorizer: u.authorizer, session: session, member: member}
}

// isPassword reports whether a user of the cluster, or of this node's file, has the password.
func (u *ConsoleUsers) isPassword(user, password string) bool {
	for _, want := range plainPasswords(u.view.Config(), user) {
		if sasl.SamePassword(want, password) {
			return true
		}
	}
	for _, mechanism := range []string{sasl.SCRAMSHA256, sasl.SCRAMSHA512} {
		credential, ok := u.authenticator.scramCredential(mechanism)(user)
		if !ok { // it is to take as long as for a user who exists
			credential.Iterations = u.authenticator.usualIterations(mechanism)
		}
		if credential.Fits(mechanism, password) && ok {
			return true
		}
	}
	return false
}

// plainPasswords returns the passwords with which a user can log in by PLAIN at some listener.
func plainPasswords(c *config.Config, user string) (passwords []string) {
	for _, l := range c.Listeners() {
		if !l.UsesSASL() || !slices.Contains(c.Listener(l.Name).List("sasl.enabled.mechanisms"), sasl.PLAIN) {
			continue
		}
		if module, err := c.Login(l.Name, sasl.PLAIN); err == nil && module.Options["user_"+user] != "" {
			passwords = append(passwords, module.Options["user_"+user])
		}
	}
	return passwords
}

// visitorKey hashes a login with all that it is checked against. So a login is checked again as
// soon as the user's password is changed or deleted.
func (u *ConsoleUsers) visitorKey(user, password string) [sha256.Size]byte {
	short, _ := u.authenticator.scramCredential(sasl.SCRAMSHA256)(user)
	long, _ := u.authenticator.scramCredential(sasl.SCRAMSHA512)(user)
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %x %x", user, password, plainPasswords(u.view.Config(), user), short.StoredKey, long.StoredKey))
}

func (u *ConsoleUsers) remembers(key [sha256.Size]byte) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return time.Now().Before(u.known[key])
}

func (u *ConsoleUsers) remember(key [sha256.Size]byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.known) >= mostVisitors {
		clear(u.known)
	}
	u.known[key] = time.Now().Add(rememberVisitors)
}
