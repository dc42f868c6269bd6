package catalog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/table/format"
)

const (
	requestTimeout = time.Minute
	// statusTokenExpired is the specification's alternative to 401.
	statusTokenExpired = 419
)

// RESTConfig describes an external catalog. At most one of Token, ClientSecret and SigV4Region is
// set.
type RESTConfig struct {
	URL       string       // without /v1
	Warehouse string       // optional
	HTTP      *http.Client // nil means the default client

	Token string // a fixed bearer token
	// These are for OAuth2's client credentials grant. An empty TokenURL means the catalog's own.
	ClientID, ClientSecret, TokenURL, Scope string
	// With these, requests are signed with AWS Signature Version 4 and the environment's keys.
	SigV4Region, SigV4Service string
}

// REST is the client of an external catalog. It caches the catalog's configuration and the access
// token, so tables should share it. Many goroutines may use it.
//
// It follows neither redirects nor a uri in the catalog's configuration, so credentials go only to
// the configured hosts.
type REST struct {
	url       string // ends with /v1
	warehouse string
	http      *http.Client
	auth      authenticator
	prefix    atomic.Pointer[string] // of the routes; nil until the catalog has been asked
}

// NewREST returns a client. It sends no request yet.
func NewREST(c RESTConfig) (*REST, error) {
	u, err := url.Parse(c.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(c.URL, "?#") {
		return nil, errors.New("the catalog's URL must look like https://host/path, without a password or a query")
	}
	client := *cmp.Or(c.HTTP, http.DefaultClient)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	r := &REST{url: strings.TrimRight(c.URL, "/") + "/v1", warehouse: c.Warehouse, http: &client}
	c.HTTP, c.TokenURL = r.http, cmp.Or(c.TokenURL, r.url+"/oauth/tokens")
	r.auth = newAuthenticator(c)
	return r, nil
}

// Table returns the entry of a table in a namespace of one level. The table need not exist.
func (r *REST) Table(namespace, name string) Table { return restTable{r, namespace, name} }

// call sends a GET to a route, or a POST if there is a body, and returns the response's body.
func (r *REST) call(ctx context.Context, route string, body any) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	prefix, err := r.routePrefix(ctx)
	if err != nil {
		return nil, err
	}
	method, payload := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		if payload, err = json.Marshal(body); err != nil {
			return nil, fmt.Errorf("encode a catalog request: %w", err)
		}
	}
	status, data, err := r.send(ctx, method, r.url+prefix+route, payload)
	if err == nil {
		err = statusError(status, data)
	}
	if err != nil && body != nil && !errors.Is(err, ErrConflict) && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrRefused) {
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return data, err
}

// routePrefix returns the path between /v1 and a route.
func (r *REST) routePrefix(ctx context.Context) (string, error) {
	if prefix := r.prefix.Load(); prefix != nil {
		return *prefix, nil
	}
	address := r.url + "/config"
	if r.warehouse != "" {
		address += "?warehouse=" + url.QueryEscape(r.warehouse)
	}
	status, data, err := r.send(ctx, http.MethodGet, address, nil)
	if err != nil {
		return "", err
	}
	var config catalogConfig
	if status == http.StatusNotFound || status == http.StatusOK && json.Unmarshal(data, &config) != nil {
		return "", fmt.Errorf("%w: %s returns no catalog configuration: check the URL and the warehouse", ErrRefused, address)
	}
	if err := statusError(status, data); err != nil {
		return "", err
	}
	// The catalog has already escaped the prefix.
	prefix := strings.TrimRight("/"+strings.TrimLeft(cmp.Or(config.Overrides["prefix"], config.Defaults["prefix"]), "/"), "/")
	r.prefix.Store(&prefix)
	return prefix, nil
}

// send repeats a request once with new credentials if the catalog has rejected the cached ones.
func (r *REST) send(ctx context.Context, method, address string, payload []byte) (status int, data []byte, err error) {
	status, data, err = r.sendOnce(ctx, method, address, payload)
	if err == nil && r.auth.rejected(status) {
		return r.sendOnce(ctx, method, address, payload)
	}
	return status, data, err
}

func (r *REST) sendOnce(ctx context.Context, method, address string, payload []byte) (status int, data []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(payload))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "ottla")
	if payload != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if err := r.auth.authenticate(req, payload); err != nil {
		return 0, nil, err
	}
	resp, err := r.http.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	if data, err = io.ReadAll(io.LimitReader(resp.Body, format.MaxFileBytes+1)); err != nil {
		return 0, nil, fmt.Errorf("read the catalog's response: %w", err)
	}
	if len(data) > format.MaxFileBytes {
		return 0, nil, fmt.Errorf("the catalog's response has more than %d MiB: expire the table's snapshots", format.MaxFileBytes>>20)
	}
	return resp.StatusCode, data, nil
}

// statusError returns the error that a response stands for, or nil.
func statusError(status int, body []byte) error {
	if status/100 == 2 {
		return nil
	}
	var response struct {
		errorResponse
		Message string `json:"message"` // of AWS gateways
	}
	_ = json.Unmarshal(body, &response) // a proxy's response is not JSON
	detail := fmt.Sprintf("HTTP status %d", status)
	if message := cmp.Or(response.Error.Message, response.Message); message != "" {
		detail += fmt.Sprintf(": %.500q", message)
	}
	switch {
	case status == http.StatusConflict:
		return fmt.Errorf("%w: %s", ErrConflict, detail)
	case status == http.StatusNotFound && response.Error != errorModel{}:
		return fmt.Errorf("%w: %s", ErrNotFound, detail)
	case status == http.StatusNotFound, // from a proxy that has no route to the catalog
		status == http.StatusRequestTimeout, status == http.StatusTooManyRequests, status/100 != 4:
		return fmt.Errorf("the catalog is unavailable: %s", detail)
	}
	return fmt.Errorf("%w: %s", ErrRefused, detail)
}
