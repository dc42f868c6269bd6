package writer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/schema"
	"ottla/internal/schema/avro"
	"ottla/internal/schema/typed"
	"ottla/internal/table"
	"ottla/internal/table/catalog"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A cluster is the host of engines, each of which writes all tables. Its helpers concern the table
// "t".
type cluster struct {
	objstore.Store // without faults
	t              *testing.T
	log            fakeLog
	memory         int64
	noRegistry     bool
	external       *restCatalog // nil for one without tables
	diskBytes      atomic.Int64 // that tables may take; 0 if the store is no disk
	fault          atomic.Pointer[fault]

	mu           sync.Mutex
	tables       map[string]*table.Definition
	engines      []table.Engine
	topicDeleted bool
}

// A fault runs in place of a request. It may call do, also later.
type fault func(op string, do func() error) error

var errInjected = errors.New("injected fault")

const (
	storeURL = "s3://bucket/"
	latency  = 30 * time.Millisecond
)

func inCluster(t *testing.T, mode protocol.TableMode, partitions int, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, Store: objstore.NewDirectory(vfs.NewMem(), "/store"), memory: 256 << 20, tables: map[string]*table.Definition{}}
		c.inject(nil)
		c.log.grow(partitions)
		c.define("t", mode)
		test(c)
	})
}

func (c *cluster) define(name string, mode protocol.TableMode) {
	c.tables[name] = &table.Definition{
		ID: name, Spec: protocol.TableSpec{Name: name, Topic: "topic", Mode: mode, Upkeep: true},
		Placement: protocol.TablePlacement{Namespace: "ottla", Location: storeURL + name},
	}
}

// start runs an engine, and returns the function that stops it.
func (c *cluster) start() (stop func()) {
	var schemas table.Schemas
	if !c.noRegistry {
		schemas = c
	}
	e := New(table.Host{
		ClusterID: "cluster", Memory: c.memory, Log: &c.log, Schemas: schemas, Controller: c, Stores: c,
		HTTP: &http.Client{Transport: c}, Logger: slog.New(slog.NewTextHandler(c.t.Output(), nil)),
	})
	c.alter(func(*table.Definition) { c.engines = append(c.engines, e) })
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() { e.Run(ctx) })
	c.t.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

func (c *cluster) update(id string, f func(*table.Definition) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.tables[id]
	if err := f(&next); err != nil {
		return err
	}
	c.tables[id] = &next
	var all []table.Assignment
	for _, t := range c.tables {
		a := table.Assignment{Definition: t, DeleteRetention: time.Hour}
		if !c.topicDeleted {
			a.Partitions = 1 // The engine counts them by their bounds.
		}
		all = append(all, a)
	}
	for _, e := range c.engines {
		e.Assign(all)
	}
	return nil
}

func (c *cluster) alter(f func(*table.Definition)) {
	_ = c.update("t", func(t *table.Definition) error { f(t); t.Version++; return nil })
}

func (c *cluster) definition(id string) *table.Definition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tables[id]
}

func (c *cluster) inject(f fault) { c.fault.Store(&f) }

func (c *cluster) request(op string, do func() error) error {
	time.Sleep(latency)
	if f := *c.fault.Load(); f != nil {
		return f(op, do)
	}
	return do()
}

func (c *cluster) Pointer(_ context.Context, t *table.Definition) (string, error) {
	return c.definition(t.ID).Pointer, c.request("pointer", func() error { return nil })
}

func (c *cluster) Swap(_ context.Context, t *table.Definition, old, next string) error {
	return c.request("swap", func() error {
		return c.update(t.ID, func(current *table.Definition) error {
			if current.Version != t.Version || current.Pointer != old {
				return table.ErrConflict
			}
			current.Pointer = next
			return nil
		})
	})
}

func (c *cluster) Pause(_ context.Context, t *table.Definition, p table.Pause) error {
	return c.update(t.ID, func(current *table.Definition) error {
		if current.Version != t.Version {
			return table.ErrConflict
		}
		current.Pause = p
		current.Version++
		return nil
	})
}

func (c *cluster) EndRebuild(_ context.Context, t *table.Definition) error {
	return c.request("end-rebuild", func() error {
		return c.update(t.ID, func(current *table.Definition) error {
			if current.Rebuild.ID != t.Rebuild.ID {
				return table.ErrConflict
			}
			current.Rebuild = protocol.TableRebuild{}
			current.Version++
			return nil
		})
	})
}

func (c *cluster) MarkCompacted(_ context.Context, t *table.Definition, compacted protocol.TableCompacted) error {
	return c.request("compacted", func() error {
		return c.update(t.ID, func(current *table.Definition) error {
			if current.Compacted.IsZero() {
				current.Compacted = compacted
			}
			return nil
		})
	})
}

func (c *cluster) Open(_ *table.Definition, location string) (objstore.Store, string, error) {
	return c, strings.TrimPrefix(location, storeURL), nil
}

func (*cluster) Credentials(*table.Definition) (none table.Credentials, _ error) { return none, nil }
func (*cluster) ReaderConfig(*table.Definition) map[string]string                { return nil }

func (c *cluster) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	return c.request("put", func() error { return c.Store.Put(ctx, name, data, size) })
}

func (c *cluster) Delete(ctx context.Context, name string) error {
	return c.request("delete", func() error { return c.Store.Delete(ctx, name) })
}

func (c *cluster) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if err := c.request("get", func() error { return nil }); err != nil {
		return nil, err
	}
	return c.Store.Get(ctx, name, off, n)
}

// RoundTrip is the external catalog.
func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.external != nil {
		return c.external.RoundTrip(r)
	}
	w := httptest.NewRecorder()
	catalog.NewHandler(func(*http.Request) ([]catalog.Entry, error) { return nil, nil }, nil).ServeHTTP(w, r)
	return w.Result(), nil
}

var avroFields = map[int32]string{1: `{"name":"a","type":"int"}`, 2: `{"name":"a","type":"long"},{"name":"b","type":"int"}`}

// avroValue encodes numbers below 64.
func avroValue(id int32, fields ...byte) string {
	b := schema.AppendNumber(nil, id)
	for _, n := range fields {
		b = append(b, 2*n)
	}
	return string(b)
}

func (c *cluster) Schema(_ context.Context, id schema.ID, _ string) (schema.Schema, error) {
	if err := c.request("schema", func() error { return nil }); err != nil {
		return nil, err
	}
	if avroFields[id.Number] == "" {
		return nil, table.ErrNoSchema
	}
	return avro.Parse(schema.Source{Text: `{"type":"record","name":"r","fields":[` + avroFields[id.Number] + `]}`})
}

func (*cluster) Latest(context.Context, string) (_ schema.Schema, none schema.Type, _ error) {
	return nil, none, table.ErrNoSchema
}

// produce writes one compressed batch. A record is "value", "key=value", or the tombstone "key=".
func (c *cluster) produce(partition int, texts ...string) {
	var records []record.Record
	for _, text := range texts {
		r := record.Record{Value: []byte(text)}
		if key, value, ok := strings.Cut(text, "="); ok {
			r = record.Record{Key: []byte(key), Value: append([]byte(nil), value...)}
		}
		records = append(records, r)
	}
	c.log.edit(partition, func(p *fakePartition) {
		p.write(record.BatchOptions{Compression: record.Compression{Codec: record.Snappy}}, records...)
	})
}

// wait waits for the time within which a record is to become a row.
func (c *cluster) wait() { time.Sleep(c.definition("t").Spec.Interval()) }

func (c *cluster) dir() datafile.Dir {
	return datafile.Dir{Location: storeURL + "t", Store: c.Store, Prefix: "t"}
}

func (c *cluster) metadata() *format.Metadata {
	if c.external != nil {
		return c.external.load()
	}
	return must(catalog.Builtin{Dir: c.dir(), Pointer: knownPointer{location: c.definition("t").Pointer}}.Load(c.t.Context()))
}

func (c *cluster) status() table.Status {
	s, _ := c.engines[len(c.engines)-1].Status("t")
	return s
}

// rows returns columns of each row, joined by colons, in sorted order.
func (c *cluster) rows(columns ...string) (all []string) {
	m := c.metadata()
	t := must(m.Schema())
	for f, err := range format.Files(c.t.Context(), c.dir(), m) {
		must(0, datafile.Scan(c.t.Context(), c.dir(), must(f, err), t, func(row typed.Value) error {
			texts := make([]string, len(columns))
			for i, name := range columns {
				v := row.Items[t.Index(name)]
				if texts[i] = string(v.Bytes); v.Valid && v.Bytes == nil {
					texts[i] = fmt.Sprint(v.Int)
				}
			}
			all = append(all, strings.Join(texts, ":"))
			return nil
		}))
	}
	slices.Sort(all)
	return all
}

// expect waits for an interval, and checks that the table is healthy and has these rows.
func (c *cluster) expect(columns string, want ...string) {
	c.t.Helper()
	c.wait()
	c.expectRows(columns, want...)
	if s, p := c.status(), c.definition("t").Pause; s.Problem != "" || s.LagRecords != 0 || s.LagMs != 0 || s.Rows != int64(len(want)) || p.Cause != "" {
		c.t.Fatalf("status %+v, pause %+v", s, p)
	}
}

func (c *cluster) expectRows(columns string, want ...string) {
	c.t.Helper()
	slices.Sort(want)
	if got := c.rows(strings.Split(columns, ":")...); !slices.Equal(got, want) {
		c.t.Fatalf("got %d rows, want %d:\n%.500s\n%.500s\n%+v %+v", len(got), len(want), fmt.Sprint(got), fmt.Sprint(want), c.status(), c.definition("t").Pause)
	}
}

// expectPause checks that the table pauses, and again after a resume without a remedy.
func (c *cluster) expectPause(cause protocol.TableCause) {
	c.t.Helper()
	for i := range 2 {
		if i > 0 {
			c.alter(func(t *table.Definition) { t.Pause = table.Pause{} })
		}
		c.wait()
		if p := c.definition("t").Pause; p.Cause != cause {
			c.t.Fatalf("pause %+v, want the cause %s; status %+v", p, cause, c.status())
		}
	}
}

func (c *cluster) accept() {
	c.alter(func(t *table.Definition) {
		t.Accepted, t.Pause = append(slices.Clone(t.Accepted), t.Pause), table.Pause{}
	})
}
