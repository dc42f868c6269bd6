package tiered

import (
	"sync"

	"ottla/internal/base/topicpartition"
	"ottla/internal/tiered/state"
)

// A Catalog has the state machines of all partitions. It may be used by many goroutines.
type Catalog struct {
	mu         sync.RWMutex
	partitions map[topicpartition.ByID]*state.Partition
}

// NewCatalog returns an empty Catalog.
func NewCatalog() *Catalog { return &Catalog{partitions: map[topicpartition.ByID]*state.Partition{}} }

// apply applies the next record of a partition.
func (c *Catalog) apply(r *state.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := r.Segment.Key()
	p := c.partitions[key]
	if p == nil {
		p = state.New()
		c.partitions[key] = p
	}
	if p.Apply(r); p.IsGone() {
		delete(c.partitions, key)
	}
}

// view calls f with the state of a partition, which is valid during the call. f must not block.
func (c *Catalog) view(key topicpartition.ByID, f func(*state.Partition)) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if p := c.partitions[key]; p != nil {
		f(p)
	} else {
		f(state.New())
	}
}

// query is [Catalog.view] with a result.
func query[T any](c *Catalog, key topicpartition.ByID, f func(*state.Partition) T) (result T) {
	c.view(key, func(p *state.Partition) { result = f(p) })
	return result
}

// keys returns the partitions that have a state.
func (c *Catalog) keys() (keys []topicpartition.ByID) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for key := range c.partitions {
		keys = append(keys, key)
	}
	return keys
}

func (c *Catalog) find(key topicpartition.ByID, offset int64, log state.Lineage) *Segment {
	return query(c, key, func(p *state.Partition) *Segment { return p.Find(offset, log) })
}

func (c *Catalog) path(key topicpartition.ByID, from int64, log state.Lineage) (path []*Segment, end int64) {
	c.view(key, func(p *state.Partition) { path, end = p.Path(from, log) })
	return path, end
}

func (c *Catalog) stateOf(s *Segment) state.SegmentState {
	return query(c, s.Key(), func(p *state.Partition) state.SegmentState { return p.StateOf(s.ID) })
}

func (c *Catalog) size(key topicpartition.ByID) int64 { return query(c, key, (*state.Partition).Size) }
