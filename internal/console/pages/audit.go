package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/observe/health"
)

// ActingFor returns pages whose requests name a person, so that the audit trail has the person's
// changes under that name. The caller must call done.
func (p *Pages) ActingFor(person *auth.Session) (_ *Pages, done func(), err error) {
	acting := *p
	acting.client, err = kgo.NewClient(append(slices.Clone(p.client.Opts()), kgo.ClientID(audit.ClientIDFor(person)))...)
	if err != nil {
		return nil, nil, fmt.Errorf("make a client: %w", err)
	}
	return &acting, acting.client.Close, nil
}

func (p *Pages) ask() *admin.Cluster { return admin.New(p.client, patience) }

func (p *Pages) admin() *kadm.Client { return kadm.NewClient(p.client) }

// Audit is the page of the audit trail.
type Audit struct {
	Answer Answer `json:"answer"`
	admin.AuditPage
}

// The number of entries on the page Audit, and on a topic's page.
const (
	auditEntries        = 200
	auditEntriesOfTopic = 10
)

// Audit lists the newest entries that a filter selects and the visitor may see.
func (p *Pages) Audit(ctx context.Context, f audit.Filter) (Audit, error) {
	page, err := p.visibleAudit(ctx, f, auditEntries)
	switch {
	case errors.Is(err, admin.ErrNoAuditTrail):
		return Audit{Answer{health.Warning, "There is no audit trail: the active controller runs Apache Kafka or an earlier release."}, page}, nil
	case len(page.Entries) == 0:
		return Audit{Answer{Text: "No entry that you may see matches."}, page}, err
	}
	e := page.Entries[0]
	newest := strings.TrimSpace(fmt.Sprintf("%s %s %s", e.Action, e.Type, e.Resource))
	return Audit{Answer{Text: fmt.Sprintf("The newest entry is “%s”, by %s.", newest, cmp.Or(strings.TrimPrefix(e.Principal, "User:"), e.Address))}, page}, err
}

// TopicAudit lists the newest changes of a topic, and of its ACLs, subjects and tables.
func (p *Pages) TopicAudit(ctx context.Context, topic string) (admin.AuditPage, error) {
	if err := p.require(auth.Describe, auth.Topic, topic); err != nil {
		return admin.AuditPage{}, err
	}
	page, err := p.visibleAudit(ctx, audit.Filter{Topic: topic}, auditEntriesOfTopic)
	if errors.Is(err, admin.ErrNoAuditTrail) {
		err = nil
	}
	return page, err
}

// visibleAudit reads the trail as the node, until it has limit entries that the visitor may see.
// Mostly the first, small request is enough.
func (p *Pages) visibleAudit(ctx context.Context, f audit.Filter, limit int) (admin.AuditPage, error) {
	visible := admin.AuditPage{Entries: []audit.Entry{}}
	for size := limit + 1; ; size = admin.AuditPageSize {
		page, err := p.readAudit(ctx, f, size)
		if err != nil {
			return visible, err
		}
		for _, e := range page.Entries {
			e, ok := e.ShownTo(p.rights.May)
			if !ok {
				continue
			}
			// A link to older entries names a time, so no two of the same time are separated.
			if n := len(visible.Entries); n >= limit && !e.Time.Equal(visible.Entries[n-1].Time) {
				visible.More = true
				return visible, nil
			}
			visible.Entries = append(visible.Entries, e)
		}
		if !page.More {
			return visible, nil
		}
		f.Until = page.Entries[len(page.Entries)-1].Time
	}
}

// readAudit shares only the first page of a topic, which its page asks for every two seconds. Other
// filters are the visitors' own, and their results could take any amount of memory.
func (p *Pages) readAudit(ctx context.Context, f audit.Filter, size int) (admin.AuditPage, error) {
	read := func(ctx context.Context) (admin.AuditPage, error) {
		return admin.New(p.client, auditTimeout).Audit(ctx, f, size)
	}
	if size > auditEntriesOfTopic+1 {
		return read(ctx)
	}
	return remember(ctx, &p.memory, "audit "+f.Topic, read)
}

// auditTimeout is how long a page waits for an active controller. A topic's page works without one.
const auditTimeout = time.Second
