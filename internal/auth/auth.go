// Package auth has the principals, operations and resources of Kafka's authorizer, and the session
// that a request belongs to. It does no I/O.
//
// The transport makes the [Session] of a connection. The broker asks an [Authorizer]
// before it handles a request, also before it hands one to its controller.
package auth

import "context"

// ClusterName is the name of the only resource of type [Cluster].
const ClusterName = "kafka-cluster"

// A Principal is the user that sent a request. Source: Kafka's KafkaPrincipal.
type Principal struct {
	Type string // UserType, unless an authenticator says otherwise
	Name string
}

// UserType is the type of every principal that Kafka itself creates.
const UserType = "User"

// Anonymous is the principal of a connection that did not authenticate.
var Anonymous = Principal{Type: UserType, Name: "ANONYMOUS"}

// String returns type:name, as ACLs and Kafka's tools write it.
func (p Principal) String() string { return p.Type + ":" + p.Name }

// An Operation is something that can be done to a resource. The codes are those of Kafka's
// AclOperation, which appear on the wire and in metadata records.
type Operation int8

// The operations. AnyOperation matches in filters only.
const (
	UnknownOperation Operation = iota
	AnyOperation
	All
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// A ResourceType is a kind of resource. The codes are those of Kafka's ResourceType
// (org.apache.kafka.common.resource).
type ResourceType int8

// The resource types. AnyResource matches in filters only.
const (
	UnknownResource ResourceType = iota
	AnyResource
	Topic
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

// An Authorizer reports whether the session in ctx may do op to the resource of that type and name.
// Many goroutines call it, often once for each topic of a request, so it must not block.
type Authorizer func(ctx context.Context, op Operation, resource ResourceType, name string) bool

// AllowAll allows everything. It is the Authorizer of a cluster without a configured one.
func AllowAll(context.Context, Operation, ResourceType, string) bool { return true }

// A Session describes the connection that a request came over. For a forwarded request it describes
// the connection between the client and the first broker. A Session is immutable.
type Session struct {
	Principal Principal
	Listener  string // name of the listener, such as PLAINTEXT
	Host      string // address of the client without port
	ClientID  string // of the request's header; empty if null
	ByToken   bool   // the client logged in with a delegation token
	// Groups are those of the user at an identity provider. They are nil if none were looked for.
	Groups []string
}

type sessionKey struct{}

// With returns a context that carries s.
func With(ctx context.Context, s *Session) context.Context {
	return context.WithValue(ctx, sessionKey{}, s)
}

// nobody is the session of work that no client asked for.
var nobody = &Session{Principal: Anonymous}

// From returns the session that ctx carries. Without one it returns that of an anonymous client
// that has no address. The session is never nil and must not be changed.
func From(ctx context.Context) *Session {
	if s, ok := ctx.Value(sessionKey{}).(*Session); ok {
		return s
	}
	return nobody
}

type quietKey struct{}

// Quietly returns a context in which a refusal is not worth noting. Use it for what a client did
// not ask for by name, such as each topic of a list that leaves out what the client may not see.
func Quietly(ctx context.Context) context.Context { return context.WithValue(ctx, quietKey{}, true) }

// IsQuiet reports whether ctx, or one that it was made from, comes from Quietly.
func IsQuiet(ctx context.Context) bool { return ctx.Value(quietKey{}) != nil }

// node is the session of what a node does by itself.
var node = &Session{Principal: Anonymous}

// AsNode returns a context for what a node does on its own behalf, perhaps while it handles a
// client's request. Nobody restricts that.
func AsNode(ctx context.Context) context.Context { return With(ctx, node) }

// IsNode reports whether ctx, or one that it was made from, comes from AsNode.
func IsNode(ctx context.Context) bool { return From(ctx) == node }
