package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"ottla/internal/table/format"
)

// A restTable is a [Table] of an external catalog.
type restTable struct {
	catalog         *REST
	namespace, name string
}

func (t restTable) tablesRoute() string {
	return "/namespaces/" + url.PathEscape(t.namespace) + "/tables"
}

func (t restTable) route() string { return t.tablesRoute() + "/" + url.PathEscape(t.name) }

// Create implements [Table]. If the catalog refuses the location, it may choose one itself.
func (t restTable) Create(ctx context.Context, d format.Definition) (*format.Metadata, error) {
	m, err := format.New(d, time.Now())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	m.Properties["format-version"] = strconv.Itoa(m.FormatVersion)
	request := object{"name": t.name, "schema": m.Schemas[0], "partition-spec": m.Specs[0], "properties": m.Properties, "stage-create": false}
	if m.Location != "" {
		request["location"] = m.Location
	}
	created, err := t.create(ctx, request)
	if !errors.Is(err, ErrRefused) || m.Location == "" {
		return created, err
	}
	delete(request, "location")
	created, again := t.create(ctx, request)
	if again != nil && again.Error() != err.Error() {
		return nil, fmt.Errorf("%s; without a location: %w", err.Error(), again)
	}
	return created, again
}

func (t restTable) create(ctx context.Context, request object) (*format.Metadata, error) {
	// The table comes first, since the principal may have no right to create namespaces.
	if created, err := t.post(ctx, t.tablesRoute(), request); !errors.Is(err, ErrNotFound) {
		return created, err
	}
	_, err := t.catalog.call(ctx, "/namespaces", object{"namespace": []string{t.namespace}, "properties": object{}})
	if err != nil && !errors.Is(err, ErrConflict) {
		return nil, fmt.Errorf("create the namespace %q: %w", t.namespace, err)
	}
	return t.post(ctx, t.tablesRoute(), request)
}

// Drop removes a table from the catalog, and leaves its files.
func (r *REST) Drop(ctx context.Context, namespace, name string) error {
	prefix, err := r.routePrefix(ctx)
	if err != nil {
		return err
	}
	status, data, err := r.send(ctx, http.MethodDelete, r.url+prefix+restTable{r, namespace, name}.route(), nil)
	if err != nil {
		return err
	}
	return statusError(status, data)
}

// Load implements [Table].
func (t restTable) Load(ctx context.Context) (*format.Metadata, error) {
	data, err := t.catalog.call(ctx, t.route()+"?snapshots=all", nil)
	if err != nil {
		return nil, err
	}
	return parseResult(data)
}

// Commit implements [Table].
func (t restTable) Commit(ctx context.Context, _ *format.Metadata, c format.Commit) (*format.Metadata, error) {
	return t.post(ctx, t.route(), c)
}

func (t restTable) post(ctx context.Context, route string, body any) (*format.Metadata, error) {
	data, err := t.catalog.call(ctx, route, body)
	if err != nil {
		return nil, err
	}
	m, err := parseResult(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return m, nil
}

func parseResult(data []byte) (*format.Metadata, error) {
	var result loadTableResult
	if err := json.Unmarshal(data, &result); err != nil {
		return nil, fmt.Errorf("decode the catalog's response: %w", err)
	}
	return format.Parse(result.MetadataLocation, result.Metadata)
}
