package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
)

// maxConcurrentLoads bounds the memory for parsing table metadata.
const maxConcurrentLoads = 4

// An Entry is a table that the handler serves.
type Entry struct {
	Namespace, Name string // a namespace has one level
	Table           Builtin
	// Config has the Iceberg properties by which readers find the store, such as s3.endpoint. It
	// must have no credentials.
	Config map[string]string
}

// NewHandler returns the read-only REST catalog, whose routes begin with /v1/. The caller
// authenticates requests. visible returns the tables that a request may read; others look as if
// they did not exist. Its errors and those of the store are logged, and the response is 503.
func NewHandler(visible func(*http.Request) ([]Entry, error), logger *slog.Logger) http.Handler {
	h := &handler{visible: visible, logger: logger, loads: make(chan struct{}, maxConcurrentLoads)}
	mux := http.NewServeMux()
	config := catalogConfig{Defaults: map[string]string{}, Overrides: map[string]string{}}
	for pattern, serve := range map[string]route{
		"GET /v1/namespaces":                             listNamespaces,
		"GET /v1/namespaces/{namespace}":                 loadNamespace,
		"HEAD /v1/namespaces/{namespace}":                loadNamespace,
		"GET /v1/namespaces/{namespace}/tables":          listTables,
		"GET /v1/namespaces/{namespace}/tables/{table}":  h.loadTable,
		"HEAD /v1/namespaces/{namespace}/tables/{table}": h.loadTable,
	} {
		mux.Handle(pattern, h.serve(serve))
		config.Endpoints = append(config.Endpoints, strings.Replace(pattern, "/v1/", "/v1/{prefix}/", 1))
	}
	slices.Sort(config.Endpoints)
	mux.HandleFunc("GET /v1/config", func(w http.ResponseWriter, _ *http.Request) { respond(w, http.StatusOK, config) })
	// Clients that predate the list of endpoints report each scan, and log a refusal.
	mux.HandleFunc("POST /v1/namespaces/{namespace}/tables/{table}/metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent)
	})
	mux.HandleFunc("/", refuse)
	return mux
}

type handler struct {
	visible func(*http.Request) ([]Entry, error)
	logger  *slog.Logger
	loads   chan struct{} // a semaphore
}

// A route returns the body of a response, given the request's visible tables.
type route func(r *http.Request, tables []Entry) (any, *errorModel)

func (h *handler) serve(serve route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		tables, err := h.visible(r)
		if err != nil {
			respondError(w, h.unavailable(r, err))
			return
		}
		switch body, failure := serve(r, tables); {
		case failure != nil:
			respondError(w, failure)
		case r.Method == http.MethodHead:
			w.WriteHeader(http.StatusNoContent)
		default:
			respond(w, http.StatusOK, body)
		}
	}
}

// unavailable keeps the cause from the client: a store's error can name the broker's credentials.
func (h *handler) unavailable(r *http.Request, cause error) *errorModel {
	if r.Context().Err() == nil {
		h.logger.Warn("catalog request failed", "path", r.URL.EscapedPath(), "error", cause)
	}
	return &errorModel{"The table metadata cannot be read now. The broker's log has the cause.", "ServiceUnavailableException", http.StatusServiceUnavailable}
}

func listNamespaces(r *http.Request, tables []Entry) (any, *errorModel) {
	namespaces := [][]string{}
	if parent := r.URL.Query().Get("parent"); parent != "" {
		return object{"namespaces": namespaces}, checkNamespace(tables, parent)
	}
	for _, t := range tables {
		namespaces = append(namespaces, []string{t.Namespace})
	}
	slices.SortFunc(namespaces, slices.Compare)
	return object{"namespaces": slices.CompactFunc(namespaces, slices.Equal)}, nil
}

func loadNamespace(r *http.Request, tables []Entry) (any, *errorModel) {
	namespace := r.PathValue("namespace")
	return object{"namespace": []string{namespace}, "properties": object{}}, checkNamespace(tables, namespace)
}

func checkNamespace(tables []Entry, namespace string) *errorModel {
	if slices.ContainsFunc(tables, func(t Entry) bool { return t.Namespace == namespace }) {
		return nil
	}
	return &errorModel{fmt.Sprintf("The namespace %q has no table that you may read.", namespace), "NoSuchNamespaceException", http.StatusNotFound}
}

func listTables(r *http.Request, tables []Entry) (any, *errorModel) {
	type identifier struct {
		Namespace []string `json:"namespace"`
		Name      string   `json:"name"`
	}
	namespace := r.PathValue("namespace")
	var found []identifier
	for _, t := range tables {
		if t.Namespace == namespace {
			found = append(found, identifier{[]string{namespace}, t.Name})
		}
	}
	slices.SortFunc(found, func(a, b identifier) int { return strings.Compare(a.Name, b.Name) })
	return object{"identifiers": found}, checkNamespace(tables, namespace)
}

func (h *handler) loadTable(r *http.Request, tables []Entry) (any, *errorModel) {
	namespace, name := r.PathValue("namespace"), r.PathValue("table")
	noSuchTable := func(why string) *errorModel {
		return &errorModel{fmt.Sprintf("The table %q %s.", namespace+"."+name, why), "NoSuchTableException", http.StatusNotFound}
	}
	i := slices.IndexFunc(tables, func(t Entry) bool { return t.Namespace == namespace && t.Name == name })
	if i < 0 {
		return nil, noSuchTable("does not exist, or you may not read its topic")
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	select {
	case h.loads <- struct{}{}:
		defer func() { <-h.loads }()
	case <-ctx.Done():
		return nil, h.unavailable(r, ctx.Err())
	}
	v, err := tables[i].Table.published(ctx)
	if errors.Is(err, ErrNotFound) {
		return nil, noSuchTable("has no commit yet")
	}
	if err != nil {
		return nil, h.unavailable(r, err)
	}
	return loadTableResult{MetadataLocation: v.metadata.File, Metadata: v.data, Config: tables[i].Config}, nil
}

func refuse(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		respondError(w, &errorModel{"The catalog has no such route.", "NotFoundException", http.StatusNotFound})
		return
	}
	respondError(w, &errorModel{"The catalog is read-only. Manage its tables with the command `ottla table`.", "ForbiddenException", http.StatusForbidden})
}

func respondError(w http.ResponseWriter, e *errorModel) { respond(w, e.Code, errorResponse{*e}) }

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // it fails only if the client has gone
}
