package tiered

import (
	"maps"
	"slices"
	"sync"

	"ottla/internal/base/topicpartition"
	"ottla/internal/tiered/state"
)

// A Catalog has the state machines of all partitions. It may be used by many goroutines.
type Catalog struct {
	mu         sync.RWMutex
	partitions map[topicpartition.ByID]machine
}

// A machine is the state of a partition, and where its records are.
type machine struct {
	*state.Partition
	source int32 // partition of __remote_log_metadata
}

// NewCatalog returns an empty Catalog.
func NewCatalog() *Catalog { return &Catalog{partitions: map[topicpartition.ByID]machine{}} }

// apply applies the next record of a partition of __remote_log_metadata.
func (c *Catalog) apply(source int32, r *state.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applyLocked(source, r)
}

func (c *Catalog) applyLocked(source int32, r *state.Record) {
	key := r.Segment.Key()
	p, ok := c.partitions[key]
	if !ok {
		p = machine{state.New(), source}
		c.partitions[key] = p
	}
	if p.Apply(r); p.IsGone() {
		delete(c.partitions, key)
	}
}

// replace exchanges the states that come from a partition of __remote_log_metadata for those of a
// snapshot, with the records since. No reader sees a state in between.
func (c *Catalog) replace(source int32, snapshot states, since []entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.partitions, func(_ topicpartition.ByID, p machine) bool { return p.source == source })
	for key, p := range snapshot {
		c.partitions[key] = machine{p, source}
	}
	for i := range since {
		c.applyLocked(source, &since[i].record)
	}
}

// each calls f with the states that come from a partition of __remote_log_metadata, as view does.
func (c *Catalog) each(source int32, f func(*state.Partition)) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, p := range c.partitions {
		if p.source == source {
			f(p.Partition)
		}
	}
}

// view calls f with the state of a partition, which is valid during the call. f must not block.
func (c *Catalog) view(key topicpartition.ByID, f func(*state.Partition)) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if p, ok := c.partitions[key]; ok {
		f(p.Partition)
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
func (c *Catalog) keys() []topicpartition.ByID {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Collect(maps.Keys(c.partitions))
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
