package admin

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Cause returns the message of an error without the address and operation that package net adds.
func Cause(err error) string {
	if timedOut(err) {
		return "timed out"
	}
	if errors.As(err, new(*kgo.ErrFirstReadEOF)) {
		return "the server closed the connection immediately: the port may be a controller's, or require TLS or SASL"
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	return err.Error()
}

// timedOut reports whether the deadline of a context or a connection has passed.
func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// WhereAndWhy is ErrorName, with the address of the broker if the network failed.
func WhereAndWhy(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil {
		return op.Addr.String() + ": " + Cause(err)
	}
	return ErrorName(err)
}

// NotReached reports whether a request failed because there was no connection to a broker.
func NotReached(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// failure reports that something failed at a broker: what was tried, why it failed, what may help.
type failure struct {
	what    string // "create topic hello"
	err     error
	message string // the broker's own sentence, or ""
	hint    string // the next step, or ""
}

const majorityHint = "a majority of the controllers must be running; see: ottla cluster health"

// Failed returns a failure, or nil if err is nil.
func Failed(what string, err error, message, hint string) error {
	if err == nil {
		return nil
	}
	switch {
	case hint != "":
	case errors.Is(err, kerr.NotController):
		hint = majorityHint
	case errors.Is(err, kerr.CoordinatorNotAvailable), errors.Is(err, kerr.InvalidReplicationFactor) && message == "": // of a topic that is made, a broker says more
		hint = "the coordinator needs at least offsets.topic.replication.factor brokers, or transaction.state.log.replication.factor for transactions; see: ottla broker list"
	case errors.Is(err, kerr.RequestTimedOut), timedOut(err):
		hint = "see: ottla cluster health"
	case errors.Is(err, kerr.ClusterAuthorizationFailed), errors.Is(err, kerr.TopicAuthorizationFailed),
		errors.Is(err, kerr.GroupAuthorizationFailed):
		hint = "no ACL allows it; the node's log names the operation that was denied"
	}
	return &failure{what, err, message, hint}
}

func (e *failure) Unwrap() error { return e.err }

func (e *failure) Error() string {
	s := e.what + ": " + WhereAndWhy(e.err)
	if e.message != "" {
		s += ": " + strings.TrimSuffix(strings.TrimSpace(e.message), ".")
	}
	if e.hint != "" {
		s += " (" + e.hint + ")"
	}
	return s
}

// ErrorName is Kafka's own name of an error if it is one of Kafka's.
func ErrorName(err error) string {
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		return k.Message
	}
	return Cause(err)
}
