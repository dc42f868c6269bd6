package ingest

import (
	"context"
	"maps"
	"math"
	"sync"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/record"
)

// A producer is an idempotent producer of one partition. One request at a time has it.
type producer struct{ record.ProducerState }

// advance notes that a batch of n records is stored.
func (p *producer) advance(n int) { p.BaseSequence = (p.BaseSequence + int32(n)) & math.MaxInt32 }

// restart begins a new epoch. Otherwise the next batch could pass for a retry of one whose outcome
// is unknown, and be acknowledged without being stored. It reports false if no epoch is left.
func (p *producer) restart() bool {
	p.Epoch, p.BaseSequence = p.Epoch+1, 0
	return p.Epoch < math.MaxInt16
}

// producers keeps the idle producers of each partition. Requests do not share a batch or a
// sequence, so none waits for another or fails with it. A partition thus gets to know as many
// producers as it has had requests at one time.
type producers struct {
	mu    sync.Mutex
	idle  map[topicpartition.ByID][]*producer
	swept int // len(idle) after the deleted topics were last dropped
}

func (s *producers) take(ctx context.Context, tp topicpartition.ByID, newID func(context.Context) (int64, error)) (*producer, error) {
	s.mu.Lock()
	if idle := s.idle[tp]; len(idle) > 0 {
		defer s.mu.Unlock()
		s.idle[tp] = idle[:len(idle)-1]
		return idle[len(idle)-1], nil
	}
	s.mu.Unlock()
	id, err := newID(ctx)
	if err != nil {
		return nil, err
	}
	return &producer{record.ProducerState{ID: id}}, nil
}

func (s *producers) put(img *metadata.Image, tp topicpartition.ByID, p *producer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle == nil {
		s.idle = map[topicpartition.ByID][]*producer{}
	}
	if s.idle[tp] = append(s.idle[tp], p); len(s.idle) > 2*s.swept {
		maps.DeleteFunc(s.idle, func(tp topicpartition.ByID, _ []*producer) bool { return img.Topic(tp.TopicID) == nil })
		s.swept = len(s.idle)
	}
}
