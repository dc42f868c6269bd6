package writer

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/table/format"
)

// A restCatalog is an external catalog of one table. It knows a commit only by its JSON, as Java's
// catalogs do.
type restCatalog struct {
	mu    sync.Mutex
	entry *format.Metadata
	// branches says what it does with others than main: "ignored" as by Nessie, "refused", or "".
	branches string
}

// A restClause is a requirement or an update.
type restClause struct {
	Type, Action, UUID, Ref string
	RefName                 string  `json:"ref-name"`
	SnapshotID              *int64  `json:"snapshot-id"`
	SnapshotIDs             []int64 `json:"snapshot-ids"`
	SchemaID                int     `json:"schema-id"`
	CurrentSchemaID         int     `json:"current-schema-id"`
	LastFieldID             int     `json:"last-assigned-field-id"`
	Schema                  *iceberg.Schema
	Snapshot                *format.Snapshot
	Updates                 map[string]string
}

// load returns a copy of the table, or nil.
func (c *restCatalog) load() *format.Metadata {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entry == nil {
		return nil
	}
	return must(format.Parse("", must(json.Marshal(c.entry))))
}

func (c *restCatalog) RoundTrip(r *http.Request) (*http.Response, error) {
	var asked struct {
		Location              string
		Schema                *iceberg.Schema
		Properties            map[string]string
		Requirements, Updates []restClause
	}
	m, status := c.load(), http.StatusOK
	switch {
	case r.URL.Path == "/v1/config":
	case r.Method == http.MethodGet && m == nil:
		status = http.StatusNotFound
	case r.Method == http.MethodPost:
		must(0, json.NewDecoder(r.Body).Decode(&asked))
		if strings.HasSuffix(r.URL.Path, "/tables") {
			schema := must((&format.Metadata{Schemas: []*iceberg.Schema{asked.Schema}}).Schema())
			m = must(format.New(format.Definition{Schema: schema, Location: asked.Location, Properties: asked.Properties}, time.Now()))
		}
		if slices.ContainsFunc(asked.Requirements, func(r restClause) bool { return !r.holds(m) }) {
			status = http.StatusConflict
		} else if !c.apply(m, asked.Updates) {
			status = http.StatusBadRequest
		} else {
			c.mu.Lock()
			c.entry = m
			c.mu.Unlock()
		}
	}
	w := httptest.NewRecorder()
	w.WriteHeader(status)
	err := json.NewEncoder(w).Encode(map[string]any{"metadata": m, "error": map[string]string{"message": "no"}})
	return w.Result(), err
}

func (r restClause) holds(m *format.Metadata) bool {
	ref, exists := m.Refs[r.Ref]
	return map[string]bool{
		"assert-table-uuid":             r.UUID == m.UUID,
		"assert-current-schema-id":      r.CurrentSchemaID == m.CurrentSchemaID,
		"assert-last-assigned-field-id": r.LastFieldID == m.LastColumnID,
		"assert-ref-snapshot-id":        exists == (r.SnapshotID != nil) && (!exists || ref.SnapshotID == *r.SnapshotID),
	}[r.Type]
}

// apply reports whether all updates are valid.
func (c *restCatalog) apply(m *format.Metadata, updates []restClause) bool {
	lastAdded := -1
	for _, u := range updates {
		switch u.Action {
		case "add-schema": // One that the table has does not count as added.
			if !slices.ContainsFunc(m.Schemas, u.Schema.Equals) {
				u.Schema.ID, lastAdded = len(m.Schemas), len(m.Schemas)
				m.Schemas, m.LastColumnID = append(m.Schemas, u.Schema), max(m.LastColumnID, u.Schema.HighestFieldID())
			}
		case "set-current-schema":
			if m.CurrentSchemaID = u.SchemaID; u.SchemaID == -1 {
				m.CurrentSchemaID = lastAdded
			}
		case "add-snapshot":
			if u.Snapshot.SequenceNumber <= m.LastSequenceNumber {
				return false
			}
			m.Snapshots, m.LastSequenceNumber = append(m.Snapshots, u.Snapshot), u.Snapshot.SequenceNumber
		case "set-snapshot-ref":
			if u.RefName != format.Main && c.branches == "refused" {
				return false
			}
			if c.branches == "ignored" {
				u.RefName, u.SnapshotID = format.Main, &m.Snapshots[len(m.Snapshots)-1].ID
			}
			if m.Refs[u.RefName] = (format.Ref{SnapshotID: *u.SnapshotID, Type: u.Type}); u.RefName == format.Main {
				m.CurrentSnapshotID = *u.SnapshotID
			}
		case "remove-snapshot-ref":
			delete(m.Refs, u.RefName)
		case "remove-snapshots":
			m.Snapshots = slices.DeleteFunc(m.Snapshots, func(s *format.Snapshot) bool { return slices.Contains(u.SnapshotIDs, s.ID) })
		case "set-properties":
			maps.Copy(m.Properties, u.Updates)
		default:
			return false
		}
	}
	_, err := format.Parse("", must(json.Marshal(m)))
	return err == nil
}

func TestCatalogIsTriedBeforeRebuild(t *testing.T) {
	for _, branches := range []string{"", "ignored", "refused"} {
		inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
			d := c.tables["t"]
			c.external, d.Placement.Catalog, d.Level = &restCatalog{branches: branches}, "http://127.0.0.1", protocol.OttlaVersion4
			e, lacks := New(table.Host{ClusterID: "cluster", Stores: c, HTTP: &http.Client{Transport: c}, Logger: slog.New(slog.DiscardHandler)}), branches != ""
			if warnings := must(e.Admit(c.t.Context(), d, false)); (len(warnings) > 0) != lacks {
				t.Errorf("%q: the warnings are %q", branches, warnings)
			}
			c.produce(0, "a=1")
			c.start()
			c.expect("_key", "a")
			if err := e.AdmitRebuild(c.t.Context(), d); errors.Is(err, table.ErrNotAdmitted) != lacks || !lacks && err != nil || len(c.metadata().Refs) != 1 {
				t.Errorf("%q: %v, with the references %v", branches, err, c.metadata().Refs)
			}
			if c.rebuild(); lacks { // as by a broker that does not ask
				c.expectPause(protocol.TableUnsupported)
				c.expectRows("_key", "a")
				c.alter(func(t *table.Definition) { t.Rebuild, t.Pause = protocol.TableRebuild{}, table.Pause{} })
			}
			c.produce(0, "b=1")
			c.expect("_key", "a", "b")
		})
	}
}

// The source has renamed v, so the rebuild also replaces the schema.
func TestRebuildInExternalCatalog(t *testing.T) {
	for _, cancelled := range []bool{false, true} {
		t.Run(fmt.Sprint("cancelled: ", cancelled), func(t *testing.T) {
			inCluster(t, protocol.TableDebezium, 1, func(c *cluster) {
				c.external, c.tables["t"].Placement.Catalog = new(restCatalog), "http://127.0.0.1"
				c.differing()
				c.rebuild()
				at := time.Now().UnixMilli()
				send := func(marker string, id int) {
					c.produce(0, strings.ReplaceAll(envelope("r", marker, at, id, "", "B"), `"v"`, `"w"`))
					c.wait()
				}
				send("first", 1)
				if c.expectRows("id:v", "1:a", "2:a"); len(c.metadata().Refs) != 2 {
					t.Fatalf("the references are %+v; status %+v", c.metadata().Refs, c.status())
				}
				if cancelled {
					c.alter(func(t *table.Definition) { t.Rebuild = protocol.TableRebuild{} })
					c.expectPause(protocol.TableBadRecord)
					c.expectRows("id:v", "1:a", "2:a")
					c.rebuild()
					at = time.Now().UnixMilli()
					send("first", 1)
				}
				send("last", 3)
				c.expect("id:w", "1:B", "3:B")
				if m, d := c.metadata(), c.definition("t"); d.IsRebuilding() || d.Pointer != "" || len(m.Refs) != 1 || must(m.Schema()).Index("v") >= 0 {
					t.Errorf("%+v has %+v", d, m)
				}
			})
		})
	}
}
