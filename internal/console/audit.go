package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/console/pages"
)

// auditPage responds with the entries that the parameters select. They are named like the fields of
// an [audit.Filter].
func auditPage(a *asked) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		f := audit.Filter{User: q.Get("user"), Action: q.Get("action"), Search: q.Get("search"), Resource: q.Get("resource"), Topic: q.Get("topic"), Type: audit.Type(q.Get("resource_type")), SignIns: q.Get("sign_ins") == "true"}
		if f.Type != "" && !slices.Contains(audit.Types, f.Type) {
			refuse(w, http.StatusBadRequest, fmt.Errorf("resource_type must be one of %v", audit.Types))
			return
		}
		var err error
		if f.Since, f.Until, err = parseSpan(q); err != nil {
			refuse(w, http.StatusBadRequest, err)
			return
		}
		answer(a, func(p *pages.Pages, ctx context.Context) (pages.Audit, error) { return p.Audit(ctx, f) }).ServeHTTP(w, r)
	})
}

// parseSpan returns the parameters since and until. One that is missing is zero.
func parseSpan(q url.Values) (since, until time.Time, _ error) {
	for name, to := range map[string]*time.Time{"since": &since, "until": &until} {
		if text := q.Get(name); text != "" && to.UnmarshalText([]byte(text)) != nil {
			return since, until, fmt.Errorf("%s must be a time such as 2026-01-02T15:04:05Z", name)
		}
	}
	return since, until, nil
}

// personOf returns the user of a request, for the audit trail.
func personOf(r *http.Request) *auth.Session {
	return &auth.Session{
		Principal: auth.Principal{Type: auth.UserType, Name: cmp.Or(visitOf(r).user, auth.Anonymous.Name)},
		Host:      senderOf(r).address.String(), ClientID: audit.ConsoleClientID,
	}
}

// writesRecords adds an entry to the audit trail for a change that only produces records. Brokers
// record all other changes themselves.
func writesRecords[T, R any](trail audit.Recorder, action string, to audit.Type, makePlan planFunc[T, R]) planFunc[T, R] {
	return func(p *pages.Pages, ctx context.Context, name string, wanted T) (*admin.Plan[R], error) {
		plan, err := makePlan(p, ctx, name, wanted)
		if err != nil {
			return nil, err
		}
		apply := plan.Apply
		plan.Apply = func(ctx context.Context) (R, error) {
			result, err := apply(ctx)
			e := audit.New(action, to, name)
			if e.Unconfirmed = err != nil && statusOf(err) == http.StatusServiceUnavailable; err == nil || e.Unconfirmed {
				trail.Record(ctx, e)
			}
			return result, err
		}
		return plan, nil
	}
}

const (
	// signInInterval is how long the requests with a user's password, token or certificate from one
	// address count as one sign-in. Each of them authenticates.
	signInInterval = 8 * time.Hour
	maxSignIns     = 10_000 // that are remembered
)

// A signInMemory has when the sign-ins without a session were recorded. The zero value has none.
type signInMemory struct {
	mu sync.Mutex
	at map[audit.Actor]time.Time
}

// isNew reports whether a sign-in is to be recorded now.
func (m *signInMemory) isNew(who audit.Actor) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if at, ok := m.at[who]; ok && time.Since(at) < signInInterval {
		return false
	}
	if m.at == nil || len(m.at) >= maxSignIns {
		m.at = map[audit.Actor]time.Time{}
	}
	m.at[who] = time.Now()
	return true
}

// noteCredentials records that a request's password, token or certificate was accepted for a user,
// or refused. A refusal names no user: people type passwords where the name belongs.
func (g *gate) noteCredentials(r *http.Request, user string, refusal error) {
	if errors.Is(refusal, context.Canceled) { // the check was interrupted
		return
	}
	method, address := audit.MethodOf(r.Header.Get("Authorization")), senderOf(r).address.String()
	if refusal != nil {
		g.audit.Record(r.Context(), audit.SignInRefused(audit.Console, "", address, method, refusal.Error()))
	} else if e := audit.SignIn(user, address, method); g.signIns.isNew(e.Actor) {
		g.audit.Record(r.Context(), e)
	}
}
