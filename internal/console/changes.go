package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/console/pages"
)

// maxChange is how large the JSON of a change may be, in bytes. A record to write is the largest.
const maxChange = 2 << 20

// handleChanges answers requests that change the cluster. Each is a POST of JSON, and is answered
// with a [pages.Change]. With the parameter dry_run nothing changes, and the answer is the plan.
// The parameter plan confirms that one: the node plans again, and applies only the same.
//
// guard.go decides from where changes are accepted; GET /api/v1/changes tells a page beforehand.
// Package pages checks the rights of the visitor.
func handleChanges(mux *http.ServeMux, a *asked, o Options) {
	mux.Handle("GET /api/v1/changes", onlyWhoMayChange(o.ReadOnly, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		sendNew(w, http.StatusOK, map[string]bool{"allowed": true})
	})))
	for path, h := range changeRoutes(a, o.Audit) {
		mux.Handle("POST /api/v1/"+path, onlyWhoMayChange(o.ReadOnly, onlyFromHere(h)))
	}
}

// changeRoutes returns the handlers of the changes, by their paths under /api/v1.
func changeRoutes(a *asked, trail audit.Recorder) map[string]http.Handler {
	return map[string]http.Handler{
		"topics":                      change(a, (*pages.Pages).CreateTopic),
		"topics/{name}/partitions":    change(a, (*pages.Pages).AddPartitions),
		"topics/{name}/configs":       change(a, (*pages.Pages).AlterTopic),
		"topics/{name}/records":       change(a, writesRecords(trail, "produce", audit.Topic, (*pages.Pages).Produce)),
		"topics/{name}/delete":        change(a, (*pages.Pages).DeleteTopic),
		"topics/{name}/reassignments": change(a, (*pages.Pages).Reassign),
		"transactions/{name}/abort":   change(a, (*pages.Pages).AbortTransaction),
		"groups/{name}/seek":          change(a, (*pages.Pages).Seek),
		"groups/{name}/replay":        change(a, writesRecords(trail, "replay", audit.Group, (*pages.Pages).ReplayDeadLetters)),
		"groups/{name}/delete":        change(a, (*pages.Pages).DeleteGroup),
		"configs":                     change(a, (*pages.Pages).AlterBrokers),
		"balance":                     change(a, (*pages.Pages).PauseBalance),
		"mirrors/{name}/pause":        change(a, (*pages.Pages).PauseMirror),
		"users":                       change(a, (*pages.Pages).CreateUser),
		"users/{name}/password":       change(a, (*pages.Pages).ChangePassword),
		"users/{name}/delete":         change(a, (*pages.Pages).DeleteUser),
		"acls":                        change(a, (*pages.Pages).CreateACLs),
		"acls/delete":                 change(a, (*pages.Pages).DeleteACLs),
		"quotas":                      change(a, (*pages.Pages).LimitUser),
	}
}

// change answers a request for a change. The path names what is changed, the body says how.
func change[T, R any](a *asked, makePlan planFunc[T, R]) http.Handler {
	return whenReady(a, func(w http.ResponseWriter, r *http.Request) {
		var wanted T
		if err := decode(http.MaxBytesReader(w, r.Body, maxChange), &wanted); err != nil {
			refuse(w, http.StatusBadRequest, err)
			return
		}
		a.source.Forget() // so that the decision is not about what was a second ago
		defer a.source.Forget()
		person := personOf(r)
		p, done, err := a.pagesFor(r).ActingFor(person)
		if err != nil {
			refuse(w, http.StatusInternalServerError, err)
			return
		}
		defer done()
		ctx, name := auth.With(r.Context(), person), r.PathValue("name")
		plan, err := makePlan(p, ctx, name, wanted)
		if err != nil {
			refuse(w, statusOf(err), err)
			return
		}
		made := pages.Preview(plan)
		if !r.URL.Query().Has("dry_run") {
			if made, err = pages.Apply(ctx, plan, r.URL.Query().Get("plan"), name, wanted); err != nil {
				refuse(w, statusOf(err), err)
				return
			}
		}
		sendNew(w, http.StatusOK, made)
	})
}

// A planFunc is a method of [pages.Pages] that plans a change. Its context has the person.
type planFunc[T, R any] func(p *pages.Pages, ctx context.Context, name string, wanted T) (*admin.Plan[R], error)

// decode reads a value from JSON, and nothing behind it.
func decode(from io.Reader, into any) error {
	in := json.NewDecoder(from)
	in.DisallowUnknownFields()
	err := in.Decode(into)
	if err == nil && in.More() {
		err = errors.New("more data follows it")
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && reflect.Zero(e.Type).CanInt() {
		return fmt.Errorf("%s must be a whole number of at most %s", e.Field, humanize.Count(int64(math.MaxInt64)>>(64-e.Type.Bits())))
	}
	if errors.As(err, new(*time.ParseError)) {
		return errors.New("the time must be one such as 2026-01-02T15:04:05Z, with a year of four digits")
	}
	if errors.As(err, new(*http.MaxBytesError)) {
		return fmt.Errorf("a change may have at most %s here; use the command line for a larger one", humanize.ExactBytes(maxChange))
	}
	if err != nil {
		return fmt.Errorf("the body is not the JSON of this change: %w", err)
	}
	return nil
}

// statusOf returns the status for an error about a change.
func statusOf(err error) int {
	var kafka *kerr.Error
	switch {
	case errors.As(err, new(*pages.InputError)):
		return http.StatusBadRequest
	case errors.Is(err, admin.ErrStale):
		return http.StatusPreconditionFailed
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.GroupIDNotFound), errors.Is(err, kerr.ResourceNotFound):
		return http.StatusNotFound
	case errors.As(err, &kafka) && !kafka.Retriable:
		return http.StatusConflict
	}
	return statusOfQuery(err)
}
