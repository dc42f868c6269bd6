// Package security decides who a client is and what it may do, and holds the node's own
// credentials. [Certificates] has TLS, [Authenticator] has SASL, [Authorizer] has the ACLs, and
// [ConsoleUsers] applies the last two to the console. All of them follow the node's view, and may
// be used by many goroutines.
package security

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/host/view"
	"ottla/internal/protocol/records"
)

// An Authorizer decides by the ACLs in the metadata what a principal may do. Every handler asks it
// before it acts. It allows everything unless authorizer.class.name is set.
type Authorizer struct {
	// Decide makes each decision. Tests replace it.
	Decide auth.Authorizer

	view  *view.View
	rules *acl.Rules // nil without ACLs
	// loaded says that the image has all ACLs that were committed before the node started. Until
	// then only super users may do anything.
	loaded atomic.Bool
	denied atomic.Int64
	audit  auditLog
}

// NewAuthorizer returns the authorizer of a node. It writes each denial to audit.
func NewAuthorizer(v *view.View, audit *slog.Logger) *Authorizer {
	a := &Authorizer{Decide: auth.AllowAll, view: v, audit: auditLog{to: audit}}
	if c := v.Static; c.String("authorizer.class.name") != "" {
		a.Decide, a.rules = a.decideByACLs, acl.NewRules(c.String("super.users"), c.Bool("allow.everyone.if.no.acl.found"))
	}
	return a
}

// Enabled reports whether ACLs are in force.
func (a *Authorizer) Enabled() bool { return a.rules != nil }

// Loading reports whether ACLs are in force, and the image may still lack some.
func (a *Authorizer) Loading() bool { return a.Enabled() && !a.loaded.Load() }

// Loaded reports whether SetLoaded was called.
func (a *Authorizer) Loaded() bool { return a.loaded.Load() }

// SetLoaded notes that the image has all ACLs that were committed before the node started.
func (a *Authorizer) SetLoaded() { a.loaded.Store(true) }

// decideByACLs implements [auth.Authorizer].
func (a *Authorizer) decideByACLs(ctx context.Context, op auth.Operation, resource auth.ResourceType, name string) bool {
	if source, ok := records.DeadLetterSource(name); ok && resource == auth.Topic {
		return a.allowsDeadLetters(ctx, op, name, source)
	}
	s := auth.From(ctx)
	q := acl.Request{Principal: s.Principal, Groups: s.Groups, Host: s.Host, Operation: op, Resource: resource, Name: name}
	if auth.IsNode(ctx) || a.rules.IsSuper(q.Principal) || a.loaded.Load() && a.rules.Allows(a.view.Image().Permissions(), &q) {
		return true
	}
	a.refused(ctx, &q)
	return false
}

// AllowsAll reports whether the client may do op to every resource of a type, existing or not. It
// logs no denial.
func (a *Authorizer) AllowsAll(ctx context.Context, op auth.Operation, resource auth.ResourceType) bool {
	// Names that match the same ACLs get the same decision. So it is enough to try a name that
	// matches only wildcards, each literal name, and an otherwise unknown name with each prefix.
	const unknown = "\x00"
	ctx = auth.Quietly(ctx)
	if !a.Allows(ctx, op, resource, unknown) {
		return false
	}
	for entry := range a.view.Image().ACLs() {
		name := entry.ResourceName
		if acl.PatternType(entry.PatternType) == acl.Prefixed {
			name += unknown
		}
		if auth.ResourceType(entry.ResourceType) == resource && !a.Allows(ctx, op, resource, name) {
			return false
		}
	}
	return true
}

// AllowsAny reports whether the session in ctx may do op to any resource of a type.
func (a *Authorizer) AllowsAny(ctx context.Context, op auth.Operation, resource auth.ResourceType) bool {
	if !a.Enabled() {
		return true
	}
	s := auth.From(ctx)
	q := acl.Request{Principal: s.Principal, Groups: s.Groups, Host: s.Host, Operation: op, Resource: resource, Name: acl.Any}
	if a.rules.IsSuper(q.Principal) || a.loaded.Load() && a.rules.AllowsAny(a.view.Image().Permissions(), &q) {
		return true
	}
	a.refused(ctx, &q)
	return false
}

func (a *Authorizer) refused(ctx context.Context, q *acl.Request) {
	if !auth.IsQuiet(ctx) {
		a.denied.Add(1)
		a.audit.denied(q)
	}
}

var (
	aclCount    = prometheus.NewDesc("ottla_acls", "ACLs in the metadata.", nil, nil)
	deniedCount = prometheus.NewDesc("ottla_denied_total",
		"Operations of clients and nodes that this node's authorizer has denied. The audit log has the details.", nil, nil)
)

// Describe implements prometheus.Collector.
func (a *Authorizer) Describe(descs chan<- *prometheus.Desc) { descs <- aclCount; descs <- deniedCount }

// Collect implements prometheus.Collector.
func (a *Authorizer) Collect(metrics chan<- prometheus.Metric) {
	metrics <- prometheus.MustNewConstMetric(aclCount, prometheus.GaugeValue, float64(a.view.Image().ACLCount()))
	metrics <- prometheus.MustNewConstMetric(deniedCount, prometheus.CounterValue, float64(a.denied.Load()))
}
