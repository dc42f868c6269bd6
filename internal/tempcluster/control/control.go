// Package control offers the faults of a temporary cluster by HTTP, for tests in other languages
// than Go. docs/start/other-tests.md describes the requests. Only `ottla serve --temp` serves it.
package control

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"ottla/internal/base/rebinding"
	"ottla/internal/tempcluster"
	"ottla/internal/tempcluster/faults"
)

const (
	timeout      = 30 * time.Second // of a request
	maxBodyBytes = 64 << 10
)

// Handler returns the handler of all requests. It refuses browsers, so that no web page can reach
// the cluster through a developer's machine.
func Handler(c *tempcluster.Cluster) http.Handler {
	mux := http.NewServeMux()
	handle(mux, "POST /faults", func(_ context.Context, f fault) (any, error) {
		return nil, c.Faults.Add(faults.Fault{
			API: f.API, Topic: f.Topic, ClientID: f.ClientID, Times: f.Times,
			Error: f.Error, Delay: time.Duration(f.DelayMs) * time.Millisecond, LoseResponse: f.LoseResponse,
		})
	})
	mux.HandleFunc("DELETE /faults", func(w http.ResponseWriter, _ *http.Request) {
		var left []fault
		for _, f := range c.Faults.Clear() {
			left = append(left, fault{f.API, f.Topic, f.ClientID, f.Times, f.Error, int32(f.Delay.Milliseconds()), f.LoseResponse})
		}
		respond(w, http.StatusOK, map[string]any{"left": left})
	})
	handle(mux, "POST /kill", func(_ context.Context, n nodes) (any, error) { return nil, c.Kill(n.Nodes...) })
	handle(mux, "POST /restart", func(ctx context.Context, n nodes) (any, error) { return nil, c.Restart(ctx, n.Nodes...) })
	handle(mux, "POST /leader", func(ctx context.Context, l leader) (_ any, err error) {
		if l.Node == 0 {
			l.Node, err = c.Leader(ctx, l.Topic, l.Partition)
			return l, err
		}
		return l, c.MoveLeader(ctx, l.Topic, l.Partition, l.Node)
	})
	handle(mux, "POST /coordinator", func(ctx context.Context, g coordinator) (_ any, err error) {
		if g.Node == 0 {
			g.Node, err = c.Coordinator(ctx, g.Group)
			return g, err
		}
		return g, c.MoveCoordinator(ctx, g.Group, g.Node)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rebinding.IsBrowser(r) {
			refuse(w, http.StatusForbidden, errors.New("a browser has sent this request: send it from the test's process"))
			return
		}
		mux.ServeHTTP(w, r)
	})
}

type fault struct {
	API          string `json:"api"`
	Topic        string `json:"topic,omitzero"`
	ClientID     string `json:"client_id,omitzero"`
	Times        int    `json:"times,omitzero"`
	Error        string `json:"error,omitzero"`
	DelayMs      int32  `json:"delay_ms,omitzero"`
	LoseResponse bool   `json:"lose_response,omitzero"`
}

type nodes struct {
	Nodes []int32 `json:"nodes"`
}

type leader struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Node      int32  `json:"node"` // 0 only asks
}

type coordinator struct {
	Group string `json:"group"`
	Node  int32  `json:"node"` // 0 only asks
}

// handle serves a pattern whose requests have a Body as JSON. A nil result is sent as {}.
func handle[Body any](mux *http.ServeMux, pattern string, do func(context.Context, Body) (any, error)) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		var body Body
		if err := json.UnmarshalRead(io.LimitReader(r.Body, maxBodyBytes), &body, json.RejectUnknownMembers(true)); err != nil {
			refuse(w, http.StatusBadRequest, fmt.Errorf("read the body of %s: %w", pattern, err))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		switch result, err := do(ctx, body); {
		case errors.Is(err, context.DeadlineExceeded):
			refuse(w, http.StatusGatewayTimeout, err)
		case err != nil:
			refuse(w, http.StatusBadRequest, err)
		case result == nil:
			respond(w, http.StatusOK, struct{}{})
		default:
			respond(w, http.StatusOK, result)
		}
	})
}

func refuse(w http.ResponseWriter, status int, err error) {
	respond(w, status, map[string]string{"error": err.Error()})
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.MarshalWrite(w, body) // the client has gone
}
