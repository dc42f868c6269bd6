package catalog

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/table/format"
)

// inProcess is a transport that calls a handler.
type inProcess http.HandlerFunc

func (serve inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	serve(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func connect(c RESTConfig, serve inProcess) *REST {
	c.URL, c.HTTP = "http://catalog.invalid/", &http.Client{Transport: serve}
	return must(NewREST(c))
}

// respondTable is also a valid, empty configuration.
func respondTable(w http.ResponseWriter) {
	respond(w, 200, loadTableResult{Metadata: must(json.Marshal(must(format.New(definition, time.Now()))))})
}

func TestCommitOutcomes(t *testing.T) {
	const noResponse, noTable = 0, `{"error":{"type":"NoSuchTableException","message":"\u001b[2J","code":404}}`
	for _, c := range []struct {
		status int
		body   string
		want   error
	}{
		{409, "", ErrConflict}, {404, noTable, ErrNotFound}, {400, "", ErrRefused}, {401, "", ErrRefused}, {403, "", ErrRefused},
		{404, "<html>", ErrUnknownOutcome}, {200, "{", ErrUnknownOutcome}, {307, "", ErrUnknownOutcome}, {429, "", ErrUnknownOutcome},
		{500, "", ErrUnknownOutcome}, {503, "", ErrUnknownOutcome}, {noResponse, "", ErrUnknownOutcome},
	} {
		synctest.Test(t, func(t *testing.T) {
			posts := 0
			_, err := connect(RESTConfig{}, func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet {
					respondTable(w)
					return
				}
				if posts++; c.status == noResponse {
					<-r.Context().Done()
					return
				}
				w.Header().Set("Location", "/elsewhere")
				http.Error(w, c.body, c.status)
			}).Table("n", "t").Commit(t.Context(), nil, format.Commit{})
			for _, outcome := range []error{ErrConflict, ErrNotFound, ErrRefused, ErrUnknownOutcome} {
				if errors.Is(err, outcome) != errors.Is(c.want, outcome) || posts != 1 || strings.Contains(err.Error(), "\x1b") {
					t.Fatalf("status %d: got %q after %d requests, want %v", c.status, err, posts, c.want)
				}
			}
		})
	}
}

func TestCreateWithPrefixAndNamespace(t *testing.T) {
	var requests []string
	must(connect(RESTConfig{Warehouse: "a&b", Token: "fixed"}, func(w http.ResponseWriter, r *http.Request) {
		equal(t, r.Header.Get("Authorization"), "Bearer fixed")
		switch requests = append(requests, r.URL.RequestURI()); len(requests) {
		case 1:
			respond(w, 200, catalogConfig{Defaults: map[string]string{"prefix": "x"}, Overrides: map[string]string{"prefix": "c/a%2Fb"}})
		case 2:
			respondError(w, &errorModel{Type: "NoSuchNamespaceException", Code: 404})
		case 3:
			respondError(w, &errorModel{Type: "AlreadyExistsException", Code: 409})
		default:
			respondTable(w)
		}
	}).Table("n", "t").Create(t.Context(), definition))
	const namespaces = "/v1/c/a%2Fb/namespaces"
	equal(t, requests, []string{"/v1/config?warehouse=a%26b", namespaces + "/n/tables", namespaces, namespaces + "/n/tables"})
}

func TestWrongWarehouseIsNoMissingTable(t *testing.T) {
	_, err := connect(RESTConfig{}, func(w http.ResponseWriter, _ *http.Request) {
		respondError(w, &errorModel{Type: "NoSuchWarehouseException", Code: 404})
	}).Table("n", "t").Load(t.Context())
	wantError(t, err, ErrRefused)
}

func TestOAuth2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issued, valid, secret := 0, "", "hunter2"
		table := connect(RESTConfig{ClientSecret: secret, Scope: "catalog"}, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/v1/oauth/tokens" && r.Header.Get("Authorization") == "Bearer "+valid:
				respondTable(w)
			case r.FormValue("client_secret") == secret && r.FormValue("scope") == "catalog" && !r.Form.Has("client_id"):
				issued++
				valid = fmt.Sprint("token", issued)
				respond(w, 200, object{"access_token": valid, "token_type": "bearer", "expires_in": 3600})
			default:
				respond(w, 401, object{"error": "invalid_client", "error_description": r.Form.Encode()})
			}
		}).Table("n", "t")
		must(table.Load(t.Context()))
		equal(t, issued, 1)
		time.Sleep(time.Hour)
		must(table.Load(t.Context()))
		equal(t, issued, 2)
		valid = "revoked"
		must(table.Commit(t.Context(), nil, format.Commit{}))
		equal(t, issued, 3)

		valid, secret = "revoked", "rotated"
		_, err := table.Load(t.Context())
		wantError(t, err, ErrRefused)
		equal(t, strings.Contains(err.Error(), "hunter2"), false)
	})
}

func TestSigV4(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_SESSION_TOKEN", "session")
	synctest.Test(t, func(t *testing.T) {
		config := RESTConfig{SigV4Region: "eu-west-1", SigV4Service: "glue"}
		must(connect(config, func(w http.ResponseWriter, r *http.Request) {
			scope, _, _ := strings.Cut(r.Header.Get("Authorization"), ",")
			equal(t, scope, "AWS4-HMAC-SHA256 Credential=key/20000101/eu-west-1/glue/aws4_request")
			equal(t, r.Header.Get("X-Amz-Security-Token"), "session")
			equal(t, r.Header.Get("X-Amz-Content-Sha256"), fmt.Sprintf("%x", sha256.Sum256(must(io.ReadAll(r.Body)))))
			respondTable(w)
		}).Table("n", "t").Commit(t.Context(), nil, format.Commit{}))
	})
}
