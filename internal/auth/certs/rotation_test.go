package certs

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ottla/test/authority"
)

// A rotatingNode has the files and the keeper of a listener on which nodes connect with mTLS.
type rotatingNode struct {
	*Keeper
	settings Settings
}

func newRotatingNode(t *testing.T, ca *authority.Authority, subject authority.Subject) *rotatingNode {
	n := &rotatingNode{settings: ca.Settings(subject)}
	n.settings["ssl.client.auth"] = "required"
	n.restart(t)
	return n
}

func (n *rotatingNode) restart(t *testing.T) {
	t.Helper()
	var err error
	if n.Keeper, err = Keep(n.settings, true, true); err != nil {
		t.Fatal(err)
	}
}

// update replaces the keystore or the truststore. The outcome must last.
func (n *rotatingNode) update(t *testing.T, store, text string, want error) {
	t.Helper()
	replace(t, n.settings["ssl."+store+".location"], text)
	for range 2 {
		if _, err := n.Look(); !errors.Is(err, want) || !errors.Is(n.Failure(), want) {
			t.Fatalf("after a new %s: %v, want %v", store, err, want)
		}
	}
}

// TestNewCA: with a bundle of both CAs, nodes can connect after each step of each node, whether the
// bundle or the new certificate comes first.
func TestNewCA(t *testing.T) {
	old, next, subject := authority.New(t), authority.New(t), authority.Subject{Name: "broker"}
	for _, bundleFirst := range []bool{true, false} {
		nodes := []*rotatingNode{newRotatingNode(t, old, subject), newRotatingNode(t, old, subject)}
		each := func(step func(*rotatingNode)) {
			t.Helper()
			for i, n := range nodes {
				step(n)
				for j := range nodes {
					if _, atServer, atClient := meet(t, nodes[j].Store(), nodes[1-j].Store(), "localhost:9092"); atServer != nil || atClient != nil {
						t.Fatalf("after node %d: the server says %v, the client %v", i, atServer, atClient)
					}
				}
			}
		}
		if bundleFirst {
			each(func(n *rotatingNode) { n.update(t, "truststore", old.PEM+next.PEM, nil) })
			each(func(n *rotatingNode) { n.update(t, "keystore", next.Sign(subject), nil) })
		} else {
			each(func(n *rotatingNode) { n.update(t, "keystore", next.Sign(subject), errSplit) })
			each(func(n *rotatingNode) { n.update(t, "truststore", next.PEM, errSplit) })
			each(func(n *rotatingNode) { n.update(t, "truststore", old.PEM+next.PEM, errHeldBack) })
			each(func(n *rotatingNode) { n.restart(t) })
		}
		each(func(n *rotatingNode) { n.update(t, "truststore", next.PEM, nil) })
	}
}

func TestHeldBackCertificateReplacesAnExpiredOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next := authority.New(t), authority.New(t)
		n := newRotatingNode(t, old, authority.Subject{Name: "broker", Expires: time.Now().Add(time.Hour)})
		n.update(t, "keystore", next.Sign(authority.Subject{Name: "broker"}), errSplit)
		n.update(t, "truststore", old.PEM+next.PEM, errHeldBack)
		time.Sleep(2 * time.Hour)
		if replaced, err := n.Look(); !replaced || err != nil || n.Store().Expires().Before(time.Now()) {
			t.Errorf("replaced: %v, %v; the certificate expires at %v", replaced, err, n.Store().Expires())
		}
	})
}
