package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"

	"ottla/internal/console/pages"
)

// api returns what answers under /api/v1, by path. cluster is nil if there is none to ask.
func api(node Node, cluster *pages.Source, running *streams, clusterName string) map[string]http.Handler {
	a := &asked{node, cluster}
	return map[string]http.Handler{
		"topics/{name}/records":       onlyLocal(records(a, running)),
		"topics/{name}/download":      onlyLocal(download(a, running)),
		"topics/{name}/passed":        passages(a),
		"topics/{name}/reassignments": answerFor(a, (*pages.Pages).Reassignments),
		"topics/{name}/schemas":       answerFor(a, (*pages.Pages).TopicSubjects),
		"topics/{name}/audit":         answerFor(a, (*pages.Pages).TopicAudit),
		"audit":                       auditPage(a),
		"events":                      eventsPage(a),
		"topics/{name}/sample":        answerFor(a, (*pages.Pages).Sample),
		"schemas":                     subjects(a),
		"schemas/subject":             subject(a),
		"transactions":                answer(a, (*pages.Pages).Transactions),
		"mirrors":                     answer(a, (*pages.Pages).Mirrors),
		"mirrors/{name}":              mirror(a),
		"tables":                      answer(a, (*pages.Pages).Tables),
		"tables/{name}":               answerFor(a, (*pages.Pages).Table),
		"cluster":                     answer(a, (*pages.Pages).Overview),
		"history":                     charts(a, (*pages.Pages).History),
		"disks/history":               charts(a, (*pages.Pages).DiskHistory),
		"topics/{name}/history":       chartsOf(a, (*pages.Pages).TopicHistory),
		"groups/{name}/history":       chartsOf(a, (*pages.Pages).GroupHistory),
		"topics":                      answer(a, (*pages.Pages).Topics),
		"topics/{name}":               answerFor(a, (*pages.Pages).Topic),
		"groups":                      answer(a, (*pages.Pages).Groups),
		"groups/{name}":               answerFor(a, (*pages.Pages).Group),
		"brokers":                     answer(a, (*pages.Pages).Brokers),
		"balance":                     answer(a, (*pages.Pages).Balance),
		"disks":                       answer(a, (*pages.Pages).Disks),
		"usage":                       usagePage(a, (*pages.Pages).Usage),
		"policies":                    answerToUser(a, (*pages.Pages).Policies),
		"configs":                     answer(a, (*pages.Pages).Settings),
		"access":                      answer(a, (*pages.Pages).Access),
		"visitor": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			visitor := a.pagesFor(r).Visitor(visitOf(r).user)
			visitor.CanSignOut, visitor.ClusterName = visitOf(r).canSignOut, clusterName
			if session := visitOf(r).session; session != nil {
				visitor.Groups = session.Groups
			}
			sendNew(w, http.StatusOK, visitor)
		}),
	}
}

// An asked cluster answers if a broker is in service.
type asked struct {
	node   Node
	source *pages.Source // nil if there is no cluster to ask
}

// pagesFor returns the pages of the visitor who sent a request.
func (a *asked) pagesFor(r *http.Request) *pages.Pages { return a.source.For(visitOf(r).rights) }

// unready says why nothing can be asked yet, or nil.
func (a *asked) unready() error {
	if a.source == nil || !a.source.Reachable() {
		return fmt.Errorf("this node knows of no broker in service; its own state is %s, and /readyz and its log say what it waits for", a.node.State())
	}
	return nil
}

// answer answers with what a page shows.
func answer[T any](a *asked, page func(*pages.Pages, context.Context) (T, error)) http.Handler {
	return answerFor(a, func(p *pages.Pages, ctx context.Context, _ string) (T, error) { return page(p, ctx) })
}

// answerToUser answers with what a page shows to the user who has sent the request.
func answerToUser[T any](a *asked, page func(p *pages.Pages, ctx context.Context, user string) (T, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer(a, func(p *pages.Pages, ctx context.Context) (T, error) { return page(p, ctx, visitOf(r).user) }).ServeHTTP(w, r)
	})
}

// whenReady answers if the cluster can be asked.
func whenReady(a *asked, answer http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := a.unready(); err != nil {
			refuse(w, http.StatusServiceUnavailable, err)
			return
		}
		answer(w, r)
	})
}

// answerFor answers with what a page shows about the thing that the path names.
func answerFor[T any](a *asked, page func(p *pages.Pages, ctx context.Context, name string) (T, error)) http.Handler {
	return whenReady(a, func(w http.ResponseWriter, r *http.Request) {
		value, err := page(a.pagesFor(r), r.Context(), r.PathValue("name"))
		if err != nil {
			refuse(w, statusOfQuery(err), err)
			return
		}
		body, err := json.Marshal(value)
		if err != nil {
			refuse(w, http.StatusInternalServerError, err)
			return
		}
		send(w, r, "application/json", append(body, '\n'))
	})
}

// statusOfQuery returns the status for an error of a request that changes nothing.
func statusOfQuery(err error) int {
	switch {
	case errors.As(err, new(*pages.DeniedError)):
		return http.StatusForbidden
	case errors.As(err, new(*pages.NotFoundError)):
		return http.StatusNotFound
	case errors.Is(err, errNoRoom):
		return http.StatusTooManyRequests
	}
	return http.StatusServiceUnavailable
}

// send sends a body, unless the client says that it has it.
func send(w http.ResponseWriter, r *http.Request, contentType string, body []byte) {
	sum := fnv.New64a()
	_, _ = sum.Write(body) // never fails
	tag := fmt.Sprintf(`"%016x"`, sum.Sum64())
	w.Header().Set("Cache-Control", "private, no-cache") // kept, but asked for again
	w.Header().Set("Etag", tag)
	if r.Header.Get("If-None-Match") == tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	w.Header().Set("Content-Type", contentType)
	_, _ = w.Write(body) // the reader has gone: nobody is left to tell
}

// refuse says as JSON why there is no answer.
func refuse(w http.ResponseWriter, status int, err error) {
	sendNew(w, status, struct {
		Error string `json:"error"`
	}{err.Error()})
}

// sendNew sends a value as JSON that nobody is to keep.
func sendNew(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value) // the reader has gone: nobody is left to tell
}
