package broker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/config"
	"ottla/internal/metadata"
)

// A guard decides by the ACLs in the metadata who may do what. A node has one if
// authorizer.class.name asks for it. Many goroutines use it.
type guard struct {
	rules *acl.Rules
	image func() *metadata.Image
	// loaded says that the image has all ACLs that were committed before the node started. Until
	// then only super users may do anything.
	loaded atomic.Bool
	denied atomic.Int64
	audit  auditLog
}

// newGuard returns nil if everybody may do everything.
func newGuard(c *config.Config, image func() *metadata.Image, audit *slog.Logger) *guard {
	if c.String("authorizer.class.name") == "" {
		return nil
	}
	return &guard{
		rules: acl.NewRules(c.String("super.users"), c.Bool("allow.everyone.if.no.acl.found")),
		image: image, audit: auditLog{to: audit},
	}
}

// authorize implements [auth.Authorizer].
func (g *guard) authorize(ctx context.Context, op auth.Operation, resource auth.ResourceType, name string) bool {
	s := auth.From(ctx)
	q := acl.Request{Principal: s.Principal, Host: s.Host, Operation: op, Resource: resource, Name: name}
	if auth.IsNode(ctx) || g.rules.IsSuper(q.Principal) || g.loaded.Load() && g.rules.Allows(g.image().Permissions(), &q) {
		return true
	}
	g.refused(ctx, &q)
	return false
}

// authorizeAny reports whether the session in ctx may do op to any resource of a type.
func (g *guard) authorizeAny(ctx context.Context, op auth.Operation, resource auth.ResourceType) bool {
	s := auth.From(ctx)
	q := acl.Request{Principal: s.Principal, Host: s.Host, Operation: op, Resource: resource, Name: acl.Any}
	if g.rules.IsSuper(q.Principal) || g.loaded.Load() && g.rules.AllowsAny(g.image().Permissions(), &q) {
		return true
	}
	g.refused(ctx, &q)
	return false
}

func (g *guard) refused(ctx context.Context, q *acl.Request) {
	if !auth.IsQuiet(ctx) {
		g.denied.Add(1)
		g.audit.denied(q)
	}
}

// auditLines is how many lines the audit log takes in a second.
const auditLines = 100

// auditName is how many bytes of a resource's name the audit log takes. No topic has more.
const auditName = 255

// An auditLog has a line for each refusal. If there are too many it counts them instead, so that
// nobody can fill the disk by asking for what is forbidden.
type auditLog struct {
	to *slog.Logger
	mu struct {
		sync.Mutex
		second  int64 // since 1970
		lines   int   // in that second
		dropped int   // since the last line
	}
}

func (l *auditLog) denied(q *acl.Request) {
	now := time.Now().Unix()
	l.mu.Lock()
	if l.mu.second != now {
		l.mu.second, l.mu.lines = now, 0
	}
	l.mu.lines++
	dropped := l.mu.dropped
	if l.mu.lines > auditLines {
		l.mu.dropped++
		l.mu.Unlock()
		return
	}
	l.mu.dropped = 0
	l.mu.Unlock()
	if dropped > 0 {
		l.to.Info("denied more than the audit log has lines for", "count", dropped)
	}
	name := q.Name
	if len(name) > auditName {
		name = name[:auditName] + "…"
	}
	l.to.Info("denied", "principal", q.Principal.String(), "host", q.Host, "operation", kmsg.ACLOperation(q.Operation).String(),
		"resourceType", kmsg.ACLResourceType(q.Resource).String(), "resource", name)
}

var (
	aclCount    = prometheus.NewDesc("ottla_acls", "ACLs in the metadata.", nil, nil)
	deniedCount = prometheus.NewDesc("ottla_denied_total",
		"Things that clients and nodes asked this node for and may not do. The audit log has the details.", nil, nil)
)

// Describe implements prometheus.Collector.
func (g *guard) Describe(descs chan<- *prometheus.Desc) { descs <- aclCount; descs <- deniedCount }

// Collect implements prometheus.Collector.
func (g *guard) Collect(metrics chan<- prometheus.Metric) {
	metrics <- prometheus.MustNewConstMetric(aclCount, prometheus.GaugeValue, float64(g.image().ACLCount()))
	metrics <- prometheus.MustNewConstMetric(deniedCount, prometheus.CounterValue, float64(g.denied.Load()))
}
