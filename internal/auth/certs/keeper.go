package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// A Keeper has the store of one listener, and replaces it when its files or settings change. If the
// new store cannot be used, the old one stays in force.
//
// One goroutine calls [Keeper.Look]; all other methods may be called by many.
type Keeper struct {
	own     bool // see Keep
	among   bool // likewise
	store   atomic.Pointer[Store]
	wanted  atomic.Pointer[Settings]
	failure atomic.Pointer[failure]
}

// A failure is why a new store cannot be used.
type failure struct{ error }

// Keep loads the store of a listener. If it is this node's own, it must have a certificate. If
// nodes of the cluster connect to one another there, each with the store of its own listener, it
// also has to trust itself.
func Keep(settings Settings, own, amongNodes bool) (*Keeper, error) {
	k := &Keeper{own: own, among: own && amongNodes}
	first, err := k.Try(settings)
	if err != nil {
		return nil, err
	}
	k.store.Store(first)
	k.wanted.Store(&settings)
	return k, nil
}

// Store returns the store that is in force.
func (k *Keeper) Store() *Store { return k.store.Load() }

// Failure returns why the last change of files or settings is not in force, or nil.
func (k *Keeper) Failure() error {
	if f := k.failure.Load(); f != nil {
		return f.error
	}
	return nil
}

// Untrusted returns an error if the store in force does not trust a chain that a client has shown
// at a time. That it has expired since is no error: a client that never reloads its certificate
// keeps its connections, as in Kafka.
func (k *Keeper) Untrusted(chain []*x509.Certificate, shown time.Time) error {
	trusted := k.Store().trusted
	if trusted.verifyAt(chain, x509.ExtKeyUsageClientAuth, shown) == nil {
		return nil
	}
	return trusted.verify(chain, x509.ExtKeyUsageClientAuth) // the CA may have been renewed since
}

// Want changes the settings. They are in force after the next Look.
func (k *Keeper) Want(settings Settings) { k.wanted.Store(&settings) }

// Look loads the store again if its files or settings have changed, and reports whether it did. The
// error says why the old one, or its certificate, stays in force.
func (k *Keeper) Look() (replaced bool, err error) {
	now, wanted := k.store.Load(), *k.wanted.Load()
	if maps.Equal(now.settings, wanted) && now.current() {
		if !now.heldBack {
			k.failure.Store(nil)
			return false, nil
		}
		if now.admits(now) == nil { // else the old certificate has expired
			k.failure.Store(&failure{errHeldBack})
			return false, errHeldBack
		}
	}
	next, err := k.Try(wanted)
	if errors.Is(err, errSplit) && k.trustFirst(wanted) {
		err = errHeldBack
	}
	if err != nil {
		k.failure.Store(&failure{err})
		return false, err
	}
	k.store.Store(next)
	k.failure.Store(nil)
	return true, nil
}

var (
	errSplit    = errors.New("nodes with the new certificates and nodes with the old ones would not talk to each other")
	errHeldBack = errors.New("the new trust store is in force, but other nodes may not trust the CA of the new certificate yet: " +
		"once all have that trust store, restart them one at a time")
)

// trustFirst puts a new trust store in force with the old certificate, if it trusts both that and
// the new one, and reports whether it did. A certificate of a new CA may arrive before the trust
// store that has the CA. Refusing both would lock out each node that restarts with them.
func (k *Keeper) trustFirst(settings Settings) bool {
	now := k.store.Load()
	next, err := Load(settings)
	if err != nil || next.chain == nil || next.admits(now) != nil || next.admits(next) != nil {
		return false
	}
	next.chain, next.heldBack = now.chain, true
	next.server.Certificates, next.client.Certificates = now.Certificates(), now.Certificates()
	k.store.Store(next)
	return true
}

// Try loads a store, and returns an error if it may not replace the one in force. Source: Kafka's
// SslFactory.
func (k *Keeper) Try(settings Settings) (*Store, error) {
	next, err := Load(settings)
	if err != nil {
		return nil, err
	}
	if next.chain == nil && k.own {
		return nil, errors.New("a listener with TLS needs a certificate: set ssl.keystore.location")
	}
	if now := k.store.Load(); now != nil {
		if err := next.mayReplace(now); err != nil {
			return nil, err
		}
		if k.among && now.admits(now) == nil { // else they are out of date, and any other is better
			if err := errors.Join(now.admits(next), next.admits(now)); err != nil {
				return nil, fmt.Errorf("%w (to change the CA, first give all nodes a trust store with both CAs, or restart all at once): %w", errSplit, err)
			}
		}
	}
	if k.among {
		if err := next.admits(next); err != nil {
			return nil, fmt.Errorf("nodes with these certificates would not talk to each other: %w", err)
		}
	}
	return next, nil
}

// admits returns an error if a node with this store would not talk to one with the other.
func (s *Store) admits(other *Store) error {
	if err := s.trusted.verify(other.chain, x509.ExtKeyUsageServerAuth); err != nil {
		return fmt.Errorf("ssl.truststore.location does not trust the certificate of a node: %w", err)
	}
	if s.server.ClientAuth == tls.NoClientCert {
		return nil
	}
	if err := s.trusted.verify(other.chain, x509.ExtKeyUsageClientAuth); err != nil {
		return fmt.Errorf("ssl.client.auth asks for a certificate, and that of a node cannot be one of a client: %w", err)
	}
	return nil
}

// mayReplace checks that the new certificate has the name of the old one, which ACLs may name, and
// the hosts by which it is reached.
func (s *Store) mayReplace(old *Store) error {
	if s.chain == nil || old.chain == nil {
		return nil
	}
	is, was := s.chain[0], old.chain[0]
	if !s.allows("ssl.allow.dn.changes") && !bytes.Equal(is.RawSubject, was.RawSubject) {
		name, err := DistinguishedName(is.RawSubject)
		before, errBefore := DistinguishedName(was.RawSubject)
		if err := errors.Join(err, errBefore); err != nil {
			return err
		}
		if !strings.EqualFold(name, before) {
			return fmt.Errorf("the new certificate is of %s, the old one of %s: ssl.allow.dn.changes=true in the node's file allows that", name, before)
		}
	}
	if !s.allows("ssl.allow.san.changes") {
		names := alternativeNames(is)
		for _, name := range alternativeNames(was) {
			if !slices.Contains(names, name) {
				return fmt.Errorf("the new certificate is not for %s, as the old one is: ssl.allow.san.changes=true in the node's file allows that", name)
			}
		}
	}
	return nil
}

func (s *Store) allows(key string) bool { return strings.EqualFold(s.settings.get(key, ""), "true") }

// alternativeNames returns for whom a certificate is besides its subject.
func alternativeNames(c *x509.Certificate) []string {
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return names
}

// Listen returns a listener whose connections are the server's ends of TLS, each with the store
// that is in force when it comes. Accept does no handshake.
func (k *Keeper) Listen(l net.Listener) net.Listener { return listener{l, k} }

type listener struct {
	net.Listener
	keeper *Keeper
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.keeper.Store().Server(conn), nil
}
