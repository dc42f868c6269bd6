package trail

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// An item is an entry in a store. Only evicted ever changes.
type item struct {
	value   any // is encoded as the entry's JSON
	time    time.Time
	node    int32
	pool    int    // its index in the store
	owner   string // whose share of the pool it uses
	bytes   int64  // of its line
	seq     int64  // counts the items of the store in the order of their arrival, from 1
	evicted bool
}

// An id identifies an entry in the cluster.
type id struct {
	unixNano int64
	node     int32
}

func (it *item) id() id { return id{it.time.UnixNano(), it.node} }

// byAge orders items from the oldest to the newest.
func byAge(a, b *item) int { return cmp.Or(a.time.Compare(b.time), cmp.Compare(a.node, b.node)) }

// A store is a set of entries of bounded size. Adding is idempotent, so nodes can send each other
// their entries in any order, and any number of times. It is not safe for concurrent use.
type store struct {
	pools []pool // no item evicts one of another pool

	ids     map[id]bool // of the items that are not evicted
	arrived []*item     // ordered by seq; at most half of them are evicted
	lastSeq int64
}

// newStore returns a store with a pool for each limit, which is in bytes.
func newStore(limits ...int64) *store {
	s := &store{ids: map[id]bool{}}
	for _, limit := range limits {
		s.pools = append(s.pools, pool{limit: limit})
	}
	return s
}

// add adds an item unless the store has its entry, and evicts others as needed.
func (s *store) add(it *item) {
	if s.ids[it.id()] {
		return
	}
	s.lastSeq++
	it.seq = s.lastSeq
	s.ids[it.id()], s.arrived = true, append(s.arrived, it)
	p := &s.pools[it.pool]
	for p.add(it); p.bytes > p.limit; {
		s.forget(p.evict())
	}
}

// expire evicts the items from before a time.
func (s *store) expire(before time.Time) {
	for i := range s.pools {
		p := &s.pools[i]
		for _, sh := range p.shares {
			for len(sh.items) > 0 && sh.items[0].time.Before(before) {
				s.forget(p.removeOldest(sh))
			}
		}
	}
}

// forget removes an item that has left its pool.
func (s *store) forget(it *item) {
	it.evicted = true
	delete(s.ids, it.id())
	if len(s.arrived) > 2*len(s.ids) {
		s.arrived = slices.DeleteFunc(s.arrived, func(it *item) bool { return it.evicted })
	}
}

// after returns the items that have arrived after the one with seq, until they have maxBytes. next
// is the seq from which to continue.
func (s *store) after(seq, maxBytes int64) (items []*item, next int64) {
	first := sort.Search(len(s.arrived), func(i int) bool { return s.arrived[i].seq > seq })
	for _, it := range s.arrived[first:] {
		if it.evicted {
			continue
		}
		items = append(items, it)
		if maxBytes -= it.bytes; maxBytes <= 0 {
			return items, it.seq
		}
	}
	return items, s.lastSeq
}

// matching returns the items that pass a test, in no order.
func (s *store) matching(passes func(*item) bool) (items []*item) {
	for _, it := range s.arrived {
		if !it.evicted && passes(it) {
			items = append(items, it)
		}
	}
	return items
}

// A pool has the items of one kind, by owner.
type pool struct {
	limit, bytes int64
	shares       map[string]*share
}

// A share has the items of one owner, the oldest first. It is never empty.
type share struct {
	items []*item
	bytes int64
}

func (p *pool) add(it *item) {
	if p.shares == nil {
		p.shares = map[string]*share{}
	}
	sh := p.shares[it.owner]
	if sh == nil {
		sh = new(share)
		p.shares[it.owner] = sh
	}
	at, _ := slices.BinarySearchFunc(sh.items, it, byAge)
	sh.items = slices.Insert(sh.items, at, it)
	sh.bytes += it.bytes
	p.bytes += it.bytes
}

// evict removes and returns the oldest item, but spares the shares that have less than half the
// median. So a few busy owners cannot push all entries of the others out, and owners that
// are about equally busy lose theirs by age. The spared shares have less than half of the pool.
func (p *pool) evict() *item {
	var from *share
	spared := p.medianShare() / 2
	for _, sh := range p.shares {
		if sh.bytes >= spared && (from == nil || byAge(sh.items[0], from.items[0]) < 0) {
			from = sh
		}
	}
	return p.removeOldest(from)
}

func (p *pool) removeOldest(from *share) *item {
	it := from.items[0]
	from.items[0], from.items = nil, from.items[1:]
	from.bytes -= it.bytes
	p.bytes -= it.bytes
	if len(from.items) == 0 {
		delete(p.shares, it.owner)
	}
	return it
}

// medianShare returns the bytes of the share that has the pool's middle byte, if the shares are
// ordered by size. The pool must not be empty.
func (p *pool) medianShare() int64 {
	sizes := make([]int64, 0, len(p.shares))
	for _, sh := range p.shares {
		sizes = append(sizes, sh.bytes)
	}
	slices.Sort(sizes)
	i := 0
	for sum := sizes[0]; sum <= p.bytes/2; sum += sizes[i] {
		i++
	}
	return sizes[i]
}
