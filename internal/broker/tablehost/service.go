// Package tablehost is a broker's side of its Iceberg tables. It handles the requests about them,
// tells the engine which ones to write, and implements [table.Host]. Until the cluster has a table,
// it has no goroutine, file or connection.
//
// Read this file, then access.go for who may do what.
package tablehost

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/duty"
	"ottla/internal/base/vfs"
	"ottla/internal/capacity"
	"ottla/internal/controller/client"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/schema/registry"
	"ottla/internal/table"
)

// Options are what the service needs of its node.
type Options struct {
	NewEngine table.NewEngine // nil if the program has none
	View      *view.View
	Replicas  *replica.Set
	Schemas   *registry.Registry // nil if it is off
	FS        vfs.FS
	// Store, if set, stands for every store but the default directory of a single node.
	Store objstore.Store

	Authorize   func(context.Context, auth.Operation, auth.ResourceType, string) bool
	Controllers *client.Client
	BrokerEpoch func() int64
	// Barrier returns when View has all metadata that was committed before the call.
	Barrier    func(context.Context) error
	CallBroker func(ctx context.Context, id int32, purpose string, req kmsg.Request) (kmsg.Response, error)
	// ListOffsets is this broker's own handler.
	ListOffsets func(context.Context, *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse
	Dial        func(ctx context.Context, network, address string) (net.Conn, error) // to external catalogs
	Logger      *slog.Logger
}

const (
	purpose        = "tables"    // of connections to other nodes
	catalogTimeout = time.Minute // of a request to an external catalog, and of an idle connection
	noEngine       = "this broker is embedded in a program that has no table writer; tables need the ottla command"
	withheld       = "its writer has an error, which only users with READ and ALTER_CONFIGS on the topic see"
)

// A Service is the tables of one broker. It is safe for concurrent use.
type Service struct {
	o          Options
	stores     *stores
	controller controller
	http       *http.Client
	// engine and catalog make theirs at the first call. They need o.NewEngine.
	engine  func() table.Engine
	catalog func() http.Handler

	start   sync.Once
	stop    context.CancelFunc // nil unless start has started the engine
	running sync.WaitGroup
}

// New returns a service that has started nothing. The caller closes it.
func New(o Options) *Service {
	s := &Service{o: o}
	s.stores, s.controller = &stores{o: &s.o}, controller{&s.o}
	s.http = &http.Client{Timeout: catalogTimeout, Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: o.Dial, IdleConnTimeout: catalogTimeout}}
	s.engine = sync.OnceValue(func() table.Engine { return o.NewEngine(s.host()) })
	s.catalog = sync.OnceValue(func() http.Handler { return s.engine().Catalog(s.readable) })
	return s
}

func (s *Service) host() table.Host {
	v := s.o.View
	h := table.Host{
		ClusterID: v.ClusterID, Memory: capacity.Tables.Limit(v.Static, v.MemoryLimit()),
		Log: topicLog{&s.o}, Controller: s.controller, Stores: s.stores, HTTP: s.http, Logger: s.o.Logger,
	}
	if s.o.Schemas != nil {
		h.Schemas = schemas{s.o.Schemas, v}
	}
	return h
}

// Apply starts the engine when the cluster gets its first table. It does not wait.
func (s *Service) Apply(_ *metadata.Delta, img *metadata.Image) {
	if img.TableCount() == 0 || s.o.NewEngine == nil {
		return
	}
	s.start.Do(func() {
		ctx, stop := context.WithCancel(context.Background())
		s.stop = stop
		s.running.Go(func() { s.engine().Run(ctx) })
		s.running.Go(func() { s.assign(ctx, img.Offset) })
	})
}

// Close stops the engine, and waits for it.
func (s *Service) Close() {
	s.start.Do(func() {})
	if s.stop != nil {
		s.stop()
	}
	s.running.Wait()
	s.http.CloseIdleConnections()
}

// assign keeps the engine's assignments current, from an offset of the metadata log on. It follows
// published images, so the host never knows less than the engine.
func (s *Service) assign(ctx context.Context, from int64) {
	var last []table.Assignment
	for {
		img, changed := s.o.View.Watch()
		if next := s.assignments(img); img.Offset >= from && !slices.Equal(next, last) {
			s.engine().Assign(next)
			last = next
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) assignments(img *metadata.Image) (all []table.Assignment) {
	for t := range img.Tables() {
		if img.TableWriter(t) != s.o.View.NodeID {
			continue
		}
		a := table.Assignment{Definition: t}
		if topic := img.TableTopic(t); topic != nil {
			c := s.o.View.Config().Topic(img.Config(metadata.TopicResource(topic.Name)))
			a.Partitions = int32(topic.PartitionCount())
			a.Tiered = c.Bool("remote.storage.enable") || c.Bool("remote.log.delete.on.disable")
			a.DeleteRetention = c.Duration("delete.retention.ms")
		}
		all = append(all, a)
	}
	return all
}

// Describe returns the tables that the session in ctx may describe.
func (s *Service) Describe(ctx context.Context, req *protocol.DescribeTablesRequest) *protocol.DescribeTablesResponse {
	img := s.o.View.Image()
	resp := &protocol.DescribeTablesResponse{MetadataOffset: img.Offset}
	for t := range img.Tables() {
		if req.Name != "" && req.Name != t.Spec.Name || s.authorize(auth.Quietly(ctx), img, t, auth.Describe) != nil {
			continue
		}
		d := s.describe(img, t)
		if s.authorize(auth.Quietly(ctx), img, t, auth.Read) != nil {
			d.Table.Pause.Message, d.Status.Columns = "", nil // they may quote a record
		}
		if req.Name == "" {
			d.Status.Columns = nil
		}
		for _, problem := range []*string{&d.Status.Problem, &d.Status.Upkeep} {
			if *problem != "" && s.authorize(auth.Quietly(ctx), img, t, auth.Read, auth.AlterConfigs) != nil {
				*problem = withheld // a store's error can name the broker's credentials
			}
		}
		resp.Tables = append(resp.Tables, d)
	}
	return resp
}

// Written returns the tables that this broker writes, for health and metrics. It does not wait.
func (s *Service) Written() (all []protocol.DescribedTable) {
	img := s.o.View.Image()
	for t := range img.Tables() {
		if d := s.describe(img, t); d.Writer == s.o.View.NodeID {
			all = append(all, d)
		}
	}
	return all
}

// Needed is [table.Engine].Needed, for a table that this broker writes.
func (s *Service) Needed(t *table.Definition) []int64 {
	if s.o.NewEngine == nil {
		return nil
	}
	return s.engine().Needed(t)
}

// Due returns the writing of this broker's tables. It does not wait.
func (s *Service) Due() (due []duty.Work) {
	written := s.Written()
	if s.o.NewEngine != nil && len(written) > 0 {
		return s.engine().Due()
	}
	for _, t := range written {
		if !t.Table.IsPaused() {
			due = append(due, duty.Work{Duty: duty.Table, Subject: t.Table.Spec.Name, Err: errors.New(noEngine)})
		}
	}
	return due
}

func (s *Service) describe(img *metadata.Image, t *table.Definition) protocol.DescribedTable {
	d := protocol.DescribedTable{Table: *t, HasTopic: img.TableTopic(t) != nil, Writer: img.TableWriter(t), Status: protocol.UnknownTableStatus()}
	if d.Writer != s.o.View.NodeID {
		return d
	}
	if s.o.NewEngine == nil {
		d.Status.Problem = noEngine
	} else if status, ok := s.engine().Status(t.ID); ok {
		d.Status = status
		d.Status.Problem, d.Status.Upkeep = shorten(status.Problem), shorten(status.Upkeep)
	}
	return d
}

// ServeHTTP serves the built-in catalog to the session in the request's context.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.o.NewEngine == nil {
		http.Error(w, noEngine, http.StatusNotImplemented)
		return
	}
	s.catalog().ServeHTTP(w, r)
}
