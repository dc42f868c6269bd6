// Package rest serves the REST API of Confluent's schema registry. It authorizes each request for
// the session in its context; see package auth. docs/reference/schema-registry.md lists the
// endpoints, and the rights that each needs.
//
// routes.go has the table of endpoints. Their handlers are in subjects.go, schemas.go and
// settings.go. access.go decides what a client may do, and memory.go when it has to wait.
package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"strings"
	"time"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/state"
)

// MaxBodyBytes is the size limit of a request's body.
const MaxBodyBytes = state.MaxRecordBytes

// Options say what a [Handler] serves.
type Options struct {
	Registry  *registry.Registry
	Authorize auth.Authorizer
	Audit     audit.Recorder // may be nil
	// RegisterOperation is the permission on a topic that a new version needs: Write or Alter.
	RegisterOperation auth.Operation
	// HasTopic reports whether a topic exists. It must not block.
	HasTopic  func(name string) bool
	ClusterID string
	Release   string // ottla's version
}

// A Handler serves the API. It is safe for concurrent use.
type Handler struct{ o Options }

// New returns a handler.
func New(o Options) *Handler { return &Handler{o} }

// A schemaText is a response that is sent as it is, not as a JSON string.
type schemaText string

// ServeHTTP implements [http.Handler].
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	accepted := negotiate(strings.Join(r.Header.Values("Accept"), ","))
	if accepted == "" {
		WriteError(w, statusError(state.NotAcceptable))
		return
	}
	w.Header().Set("Content-Type", accepted)
	req := &request{Options: &h.o, ctx: r.Context(), query: r.URL.Query(), began: time.Now()}
	defer req.releaseMemory()
	response, err := h.handle(r, req)
	req.body = nil
	if req.releaseMemory(); err == nil {
		_, buffered := w.(*recorder)
		err = req.hold(h.o.Registry.Budget().Responses, encodingBytes(response, buffered))
	}
	if err != nil {
		WriteError(w, registry.ExplainBusy(err))
		return
	}
	write(w, http.StatusOK, response)
}

func (h *Handler) handle(r *http.Request, req *request) (response any, err error) {
	// Any web page can have a browser post to a registry that needs no password.
	if r.Header.Get("Origin") != "" {
		return nil, state.Errorf(state.Forbidden, "The registry refuses requests of web pages, which have the header Origin. Use the console, or a proxy that removes it.")
	}
	route, err := req.route(r.Method, r.URL.EscapedPath())
	if err != nil {
		return nil, err
	}
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		if err := h.readBody(r, req); err != nil {
			return nil, err
		}
	}
	if route.writes {
		return h.handleWrite(route, req)
	}
	err = h.o.Registry.Confirm(req.ctx, func() (err error) {
		response, err = route.handle(req)
		return err
	})
	return response, err
}

// handleWrite handles a request again if this broker had not replayed a change of its subject's
// alias. The leader cannot redirect the write itself, since the other subject needs other rights.
func (h *Handler) handleWrite(route *route, req *request) (any, error) {
	response, err := route.handle(req)
	if e, ok := errors.AsType[*state.Error](err); !ok || e.Code != state.AliasChanged {
		return response, err
	}
	if err := h.o.Registry.Sync(req.ctx); err != nil {
		return nil, err
	}
	return route.handle(req)
}

// readBody gives req the body of r.
func (h *Handler) readBody(r *http.Request, req *request) error {
	if header := r.Header.Get("Content-Type"); header != "" {
		if t, _, _ := mime.ParseMediaType(header); !strings.HasSuffix(t, "json") && t != "application/octet-stream" {
			return statusError(state.UnsupportedMediaType)
		}
	}
	if r.ContentLength > MaxBodyBytes {
		return errBodyTooLarge
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, freeBytes))
	if err == nil && len(body) == freeBytes {
		if err := req.hold(h.o.Registry.Budget().Bodies, cmp.Or(max(r.ContentLength, 0), MaxBodyBytes)); err != nil {
			return err
		}
		body, err = io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(body), r.Body), MaxBodyBytes+1))
	}
	switch {
	case err != nil:
		return state.Errorf(state.BadRequest, "The request's body cannot be read: %v.", err)
	case len(body) > MaxBodyBytes:
		return errBodyTooLarge
	}
	return req.setBody(body)
}

var errBodyTooLarge = state.Errorf(state.BodyTooLarge, "The request's body exceeds %s. Split the schema with references.", humanize.ExactBytes(MaxBodyBytes))

// statusError returns the error for a code that is a plain HTTP status, worded as Confluent's.
func statusError(code state.Code) error {
	return state.Errorf(code, "HTTP %d %s", code, http.StatusText(int(code)))
}

// WriteError responds with an error, in the API's form. One that is no *[state.Error] has the
// status 500.
func WriteError(w http.ResponseWriter, err error) {
	e, ok := errors.AsType[*state.Error](err)
	if !ok {
		e = &state.Error{Code: http.StatusInternalServerError, Message: err.Error()}
	}
	if len(e.Message) > freeBytes { // it may quote the whole body, and is sent without a lease
		e = &state.Error{Code: e.Code, Message: e.Message[:freeBytes] + "…"}
	}
	write(w, e.Code.Status(), e)
}

// write ignores errors: they mean that the client has gone.
func write(w http.ResponseWriter, status int, response any) {
	if response == nil {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", cmp.Or(w.Header().Get("Content-Type"), contentType))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	if text, ok := response.(schemaText); ok {
		_, _ = io.WriteString(w, string(text))
		return
	}
	if items, ok := response.(list); ok {
		writeList(w, items)
		return
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(response)
}

// writeList encodes one item at a time, since a list can have all schemas.
func writeList(w io.Writer, items list) {
	pending, separator := bytes.NewBufferString("["), ""
	e := json.NewEncoder(pending)
	e.SetEscapeHTML(false)
	for item := range items {
		pending.WriteString(separator)
		if separator = ","; e.Encode(item) != nil {
			return
		}
		pending.Truncate(pending.Len() - len("\n"))
		if pending.Len() < freeBytes/copies {
			continue
		}
		if _, err := pending.WriteTo(w); err != nil {
			return
		}
	}
	pending.WriteString("]\n")
	_, _ = pending.WriteTo(w)
}
