// Package sasl has the mechanisms by which clients log in: PLAIN, SCRAM and OAUTHBEARER. Each
// login is an [Exchange], which turns the client's messages into answers until the client has shown
// who it is. The transport carries the messages.
//
// The credentials are the broker's: it gives functions that look them up. The package reads no
// files, and uses no network.
//
// Nothing that a client is told says whether a user exists.
package sasl

import (
	"context"
	"maps"
	"slices"
	"time"
)

// The mechanisms, by the names that clients ask for.
const (
	PLAIN       = "PLAIN"
	SCRAMSHA256 = "SCRAM-SHA-256"
	SCRAMSHA512 = "SCRAM-SHA-512"
	OAUTHBEARER = "OAUTHBEARER"
	GSSAPI      = "GSSAPI" // see package kerberos
)

// A Mechanism begins the login of one client.
type Mechanism func() Exchange

// An Exchange is the login of one client. One goroutine uses it.
type Exchange interface {
	// Step takes the client's next message, and returns the answer to it. The client has logged in
	// once the Identity is not nil. The login has failed if there is an error; a *DeniedError has
	// what the client may know about it. ctx ends with the connection.
	Step(ctx context.Context, message []byte) (answer []byte, who *Identity, err error)
}

// An Identity is who has logged in.
type Identity struct {
	User    string
	Expires time.Time // when the credentials do; zero if they do not
	TokenID string    // of the delegation token; empty for other credentials
	Groups  []string  // at the identity provider; nil if none were looked for
	// LegacyScram says that Apache Kafka 4 would have refused the client's SCRAM nonce.
	LegacyScram bool
}

// A DeniedError says why a login has failed.
type DeniedError struct {
	// Told is for the client. If it is empty, the client hears only that its credentials are wrong.
	Told string
	Why  string // for the broker's log
}

func (e *DeniedError) Error() string { return e.Why }

// Mechanisms are those that a listener offers, by name.
type Mechanisms map[string]Mechanism

// Names returns the names in the order of the alphabet.
func (m Mechanisms) Names() []string { return slices.Sorted(maps.Keys(m)) }

// differentID is Kafka's answer to a client that wants to act for another user.
const differentID = "Authentication failed: Client requested an authorization id that is different from username"
