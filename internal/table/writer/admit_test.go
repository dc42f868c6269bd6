package writer

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/schema/typed"
	"ottla/internal/table"
	"ottla/internal/table/format"
)

// A pickyCatalog is an external catalog of one table.
type pickyCatalog struct {
	refusesLocation bool
	location        string // that it chooses
	checksNothing   bool
	status          int // of all responses about the table, if it is not 0
	entry           *format.Metadata
}

func (c *pickyCatalog) RoundTrip(r *http.Request) (*http.Response, error) {
	var asked struct {
		Location   string
		Properties map[string]string
	}
	_ = json.NewDecoder(r.Body).Decode(&asked) // Only a POST has a body.
	w, status := httptest.NewRecorder(), http.StatusOK
	switch {
	case r.URL.Path == "/v1/config":
	case c.status != 0:
		status = c.status
	case r.Method == http.MethodDelete:
		c.entry = nil
	case r.Method == http.MethodGet && c.entry == nil:
		status = http.StatusNotFound
	case r.Method == http.MethodPost && c.entry != nil && c.checksNothing:
	case r.Method == http.MethodPost && c.entry != nil:
		status = http.StatusConflict
	case r.Method == http.MethodPost && c.refusesLocation && (asked.Location != "" || c.location == ""):
		status = http.StatusBadRequest
	case r.Method == http.MethodPost:
		c.entry = must(format.New(format.Definition{Schema: typed.Type{Kind: typed.Struct}, Location: cmp.Or(c.location, asked.Location), Properties: asked.Properties}, time.Now()))
	}
	w.WriteHeader(status)
	err := json.NewEncoder(w).Encode(map[string]any{"metadata": c.entry, "error": map[string]string{"message": "no"}})
	return w.Result(), err
}

// oneBucket refuses locations outside the store.
type oneBucket struct{ *cluster }

func (b oneBucket) Open(t *table.Definition, location string) (objstore.Store, string, error) {
	if !strings.HasPrefix(location, storeURL) {
		return nil, "", errors.New("outside the store")
	}
	return b.cluster.Open(t, location)
}

func TestAdmit(t *testing.T) {
	for name, test := range map[string]struct {
		catalog          pickyCatalog
		dryRun           bool
		want             string // a part of the error
		refused, created bool
	}{
		"takes the location":   {created: true},
		"dry run":              {dryRun: true},
		"chooses in the store": {catalog: pickyCatalog{refusesLocation: true, location: storeURL + "own"}, created: true},
		"chooses a bucket":     {catalog: pickyCatalog{location: "s3://other/t"}, want: "outside the store", refused: true},
		"checks no commit":     {catalog: pickyCatalog{checksNothing: true}, want: "records twice", refused: true},
		"refuses all":          {catalog: pickyCatalog{refusesLocation: true}, want: "400", refused: true},
		"forbids":              {catalog: pickyCatalog{status: http.StatusForbidden}, dryRun: true, want: "403", refused: true},
		"is down":              {catalog: pickyCatalog{status: http.StatusServiceUnavailable}, want: "unavailable"},
	} {
		inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
			d := c.definition("t")
			d.Placement.Catalog = "http://127.0.0.1"
			e := New(table.Host{Stores: oneBucket{c}, HTTP: &http.Client{Transport: &test.catalog}, Logger: slog.New(slog.DiscardHandler)})
			_, err := e.Admit(c.t.Context(), d, test.dryRun)
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) ||
				errors.Is(err, table.ErrNotAdmitted) != test.refused || (test.catalog.entry != nil) != test.created {
				t.Errorf("%s: got %v, with the entry %v", name, err, test.catalog.entry)
			}
			if _, err := e.Admit(c.t.Context(), d, false); test.created && (!errors.Is(err, table.ErrNotAdmitted) || !strings.Contains(err.Error(), "drop that there") || test.catalog.entry == nil) {
				t.Errorf("%s, a second time: %v", name, err)
			}
		})
	}
}
