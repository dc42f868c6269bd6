package broker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/base/sleep"
	"ottla/internal/config"
)

// Visitors are those who open the console. They log in with the name and the password of a user of
// the cluster as soon as anything there asks for a login.
type visitors struct {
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

func newVisitors() *visitors {
	return &visitors{checking: make(chan struct{}, 1), known: map[[sha256.Size]byte]time.Time{}}
}

// Closed reports whether the console must ask who is there, because a listener or an authorizer
// does.
func Closed(c *config.Config) bool {
	if c.String("authorizer.class.name") != "" {
		return true
	}
	for _, l := range c.Listeners() {
		if l.UsesSASL() || l.SecurityProtocol == "SSL" && c.Listener(l.Name).String("ssl.client.auth") == "required" {
			return true
		}
	}
	return false
}

// AsksForLogin reports whether the file or the dynamic settings close the console. The listeners
// follow a dynamic ssl.client.auth.
func (n *Node) AsksForLogin() bool { return Closed(n.static) || Closed(n.config()) }

// ErrNotKnown says that there is no user with this name and password.
var ErrNotKnown = errors.New("there is no user with this name and password")

// Visit checks the name and password of somebody who opens the console from host. It returns
// ErrNotKnown for a wrong password, late. Else allowed says whether the user may describe the
// cluster or, if all is set, alter it.
func (n *Node) Visit(ctx context.Context, user, password, host string, all bool) (allowed bool, err error) {
	began := time.Now()
	if key := n.visitorKey(user, password); !n.visitors.remembers(key) {
		select {
		case n.visitors.checking <- struct{}{}:
		case <-ctx.Done():
			return false, ctx.Err()
		}
		checked := time.Now()
		right := n.isPassword(user, password)
		if !right {
			// Strangers who try passwords get a fifth of a processor, also if they do not wait for
			// the answer.
			_ = sleep.For(context.WithoutCancel(ctx), 4*time.Since(checked)) // it cannot be cancelled
		}
		<-n.visitors.checking
		if !right {
			// All failures take the same time: it must not tell which users there are.
			if err := sleep.For(ctx, time.Until(began.Add(n.static.Duration("connection.failed.authentication.delay.ms")))); err != nil {
				return false, err
			}
			return false, ErrNotKnown
		}
		n.visitors.remember(key)
	}
	session := &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: user}, Host: host, Listener: "console"}
	op := auth.Describe
	if all {
		op = auth.Alter
	}
	return n.authorizeCluster(auth.With(ctx, session), op), nil
}

// isPassword reports whether a user of the cluster, or of this node's file, has the password.
func (n *Node) isPassword(user, password string) bool {
	for _, want := range plainPasswords(n.config(), user) {
		if sasl.SamePassword(want, password) {
			return true
		}
	}
	for _, mechanism := range []string{sasl.SCRAMSHA256, sasl.SCRAMSHA512} {
		credential, ok := n.scramCredential(mechanism)(user)
		if !ok { // it is to take as long as for a user who exists
			credential.Iterations = n.usualIterations(mechanism)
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
func (n *Node) visitorKey(user, password string) [sha256.Size]byte {
	short, _ := n.scramCredential(sasl.SCRAMSHA256)(user)
	long, _ := n.scramCredential(sasl.SCRAMSHA512)(user)
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %x %x", user, password, plainPasswords(n.config(), user), short.StoredKey, long.StoredKey))
}

func (v *visitors) remembers(key [sha256.Size]byte) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Now().Before(v.known[key])
}

func (v *visitors) remember(key [sha256.Size]byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.known) >= mostVisitors {
		clear(v.known)
	}
	v.known[key] = time.Now().Add(rememberVisitors)
}

// LogIn returns how the console logs in to brokers: as this node does. It is nil if they do not ask
// for that.
func (n *Node) LogIn() (kafka.Mechanism, error) {
	login := n.loginAt(n.static.InterBrokerListenerName(), "sasl.mechanism.inter.broker.protocol")
	if login == nil {
		return nil, nil
	}
	return login()
}
