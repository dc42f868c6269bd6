// Package mirror copies topics from another Kafka cluster, with the same offsets. It follows the
// rules of KIP-1279. docs/explain/mirroring.md has the whole picture.
//
// The metadata says which mirrors exist, and in which phase each mirrored partition is. The leader
// of a partition fetches from the source as a consumer does, and appends the batches as they are.
// It asks the controller for each next phase. So a broker keeps no state that a crash could lose.
//
// Read link.go, which drives the partitions that a broker leads for one mirror, then copier.go and
// lane.go for the records. source.go asks the source for all else, and the files follow_*.go copy
// that. Package replica has the log's side, in its mirror.go. lanes.go and pacer.go decide how
// many connections the source gets, and when.
//
// What always holds:
//
//   - A mirrored log is a prefix of the source's. A copier compares the last batch and its leader
//     epoch before it appends. If they differ, it stops, and removes nothing. It goes on only once
//     it has found them equal.
//   - A partition's leader epoch is never below that of a batch in its log.
//   - No request to the source changes anything there.
//   - Stopping a mirror does not wait for its source.
package mirror

import (
	"context"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/errcode"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/replica"
	"ottla/internal/transport"
)

// A Call sends a request with the rights of this node, and returns the response.
type Call func(ctx context.Context, req kmsg.Request) (kmsg.Response, error)

// Options say on which broker the mirrors run.
type Options struct {
	View     *view.View
	Replicas *replica.Set
	Dial     transport.DialFunc // connects to a source, without TLS
	// Controller is the active controller, and Groups this broker's group coordinator.
	Controller, Groups Call
	// Broker calls a broker of this cluster, which may be this one.
	Broker func(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error)
	// GroupTopic returns __consumer_offsets, and creates it if there is none.
	GroupTopic func(ctx context.Context) (*metadata.Topic, error)
	// Barrier returns nil once the replicas have all metadata that was committed when it was
	// called. It fails at once while the controller is known to be unreachable, since a lane waits
	// for it.
	Barrier func(ctx context.Context) error
	Logger  *slog.Logger

	pacer *pacer // of Dial; New sets it
}

// A Service runs a broker's part of all mirrors. Without a mirror it has no goroutine. It is safe
// for concurrent use.
type Service struct {
	o      Options
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	mu     struct {
		sync.Mutex
		links map[string]*link // by the mirror's name
	}
}

// New returns a service that has no metadata yet. The caller must Close it.
func New(o Options) *Service {
	o.pacer = newPacer(o.Dial)
	s := &Service{o: o}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.links = map[string]*link{}
	return s
}

// Apply follows the metadata, after the replicas have. It does not wait.
func (s *Service) Apply(delta *metadata.Delta, img *metadata.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, l := range s.mu.links {
		if img.Mirror(name) == nil {
			l.cancel()
			delete(s.mu.links, name)
		}
	}
	for m := range img.Mirrors() {
		l := s.mu.links[m.Name]
		if l == nil && s.ctx.Err() == nil {
			l = newLink(s, m.Name, img)
			s.mu.links[m.Name] = l
			s.tasks.Go(l.run)
		}
		if l != nil && !delta.Empty() {
			l.image.Store(img)
			l.wake()
		}
	}
}

// Close stops all mirrors on this broker, and waits for their goroutines.
func (s *Service) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.tasks.Wait()
}

func (s *Service) link(name string) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.links[name]
}

// connection returns the connection to a mirror's source, once that is as new as this broker's
// metadata. Its errors are for clients.
func (s *Service) connection(ctx context.Context, name string) (*connection, error) {
	m, l := s.o.View.Image().Mirror(name), s.link(name)
	if m == nil || l == nil {
		return nil, errcode.New(kerr.ResourceNotFound, "there is no mirror %s", name)
	}
	c, err := l.awaitConnection(ctx, m.Version)
	if err == nil && c.source == nil {
		err = errcode.New(kerr.InvalidRequest, "mirror %s does not connect to its source: %v", name, c.unusable)
	}
	return c, err
}
