package audit

import (
	"context"
	"strings"

	"ottla/internal/auth"
)

// An Actor is the sender of a request.
type Actor struct {
	Principal string `json:"principal" doc:"such as User:alice; Node:1 for a node's own change; empty if a refused sign-in has no known user"`
	Address   string `json:"address" doc:"of the client"`
	ClientID  string `json:"client_id"`
	Via       string `json:"via,omitempty" doc:"for a change in the console, the principal with which the node has sent the request"`
}

// ConsoleClientID is the client id of the console.
const ConsoleClientID = "ottla-console"

// The words of a client id that names a person.
const (
	forPerson = ConsoleClientID + " for "
	atAddress = " at "
)

// maxClientIDBytes is the longest client id that franz-go accepts.
const maxClientIDBytes = 256

// ClientIDFor returns the client id by which the console names the person for whom it makes a
// change. The console authenticates as its node. Unlike a tagged field, a client id fits every API,
// and every broker passes it on to the controller. A name that does not fit is truncated.
func ClientIDFor(person *auth.Session) string {
	at := atAddress + truncate(person.Host, maxClientIDBytes/4) // an IPv6 zone has any length
	return truncate(forPerson+person.Principal.String(), maxClientIDBytes-len(at)) + at
}

// ActorOf returns the sender of the request in ctx; zero if no client has sent one. Any client can
// choose its id, so the person of [ClientIDFor] counts only if the sender may act as a node.
func ActorOf(ctx context.Context, authorize auth.Authorizer) Actor {
	s := auth.From(ctx)
	if s.Host == "" {
		return Actor{}
	}
	sender := Actor{Principal: s.Principal.String(), Address: s.Host, ClientID: s.ClientID}
	person, named := strings.CutPrefix(s.ClientID, forPerson)
	at := strings.LastIndex(person, atAddress)
	if !named || at < 0 || !authorize(auth.Quietly(ctx), auth.ClusterAction, auth.Cluster, auth.ClusterName) {
		return sender
	}
	return Actor{Principal: person[:at], Address: person[at+len(atAddress):], ClientID: ConsoleClientID, Via: sender.Principal}
}
