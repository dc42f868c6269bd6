package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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

// Create implements [Table].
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
	// The table comes first, since the principal may have no right to create namespaces.
	if created, err := t.post(ctx, t.tablesRoute(), request); !errors.Is(err, ErrNotFound) {
		return created, err
	}
	_, err = t.catalog.call(ctx, "/namespaces", object{"namespace": []string{t.namespace}, "properties": object{}})
	if err != nil && !errors.Is(err, ErrConflict) {
		return nil, fmt.Errorf("create the namespace %q: %w", t.namespace, err)
	}
	return t.post(ctx, t.tablesRoute(), request)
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
