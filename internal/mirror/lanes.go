package mirror

import (
	"cmp"
	"hash/fnv"
	"sync/atomic"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
)

// A route leads from a broker of the source to a log directory. Directories share no connection, so
// that a disk that hangs holds up no other.
type route struct {
	address string
	dir     uuid.UUID
	byID    bool // the source has ids for the topics
}

// A laneKey says which partitions share a connection.
type laneKey struct {
	route
	number int32 // or sharedLane
}

const sharedLane = -1

// A lanePhase says whether a lane takes partitions.
type lanePhase int

const (
	laneServing lanePhase = iota
	// laneConnecting takes none yet. A partition that moves loses the response that is under way,
	// so lanes that the source refuses could keep it from ever being copied.
	laneConnecting
	laneRetired // it hands its partitions over
)

// A laneSet has the lanes of a connection, and decides how many there are.
//
// Each partition hashes to a numbered lane of its route. It uses that lane while it is open, and
// otherwise the route's shared lane. A numbered lane is opened when the shared one does not keep up
// with one of its partitions. It is closed when it fails, or when one lane is enough again. The
// shared lane ends with its last partition, so a route does not keep more lanes than fetchers.
//
// Only the link's goroutine uses a laneSet, except for planned.
type laneSet struct {
	c      *connection
	open   map[laneKey]*lane
	routes map[route]*routeState // of the open lanes
	// planned counts the lanes that are open, or wait for their turn.
	planned atomic.Int64
}

type routeState struct {
	nextLane time.Time // no lane is added before, and none retired that works
	quiet    bool      // as of the time since
	// The route's lanes have received bytes since the time since.
	bytes int64
	since time.Time
}

const (
	// A connection carries only what fits into the source's send buffer in a round trip, and
	// Kafka's default is 100 KiB. So a distant source gets more connections.
	sendBufferBytes               = 100 << 10
	nearFetchers, distantFetchers = 8, 64
	distantRoundTrip              = 20 * time.Millisecond
	// A route is quiet if it has carried under a quarter of what one connection can, for quietFor.
	quietFor = time.Minute
	// retiredPause is for how long a route stays as it is after a lane was retired. The partitions
	// of that lane fetch their last batches again, which is no reason to add one.
	retiredPause = 4 * time.Second
	// starvedAfter is for how long a partition may stay behind while its lane copies others.
	starvedAfter = 5 * time.Second
)

func newLaneSet(c *connection) *laneSet {
	return &laneSet{c: c, open: map[laneKey]*lane{}, routes: map[route]*routeState{}}
}

// fetchers returns the most lanes of a route.
func (c *connection) fetchers() int32 {
	if c.source.roundTrip() >= distantRoundTrip {
		return cmp.Or(c.mirror.Fetchers, distantFetchers)
	}
	return cmp.Or(c.mirror.Fetchers, nearFetchers)
}

// numbered spreads partitions evenly over the numbered lanes of a route.
func (s *laneSet) numbered(r route, p *partition) laneKey {
	h := fnv.New32a()
	h.Write(p.key.TopicID[:])
	return laneKey{r, int32((h.Sum32() + uint32(p.key.Partition)) % uint32(s.c.fetchers()))}
}

// keyFor returns the lane that a partition is to use now.
func (s *laneSet) keyFor(r route, p *partition) laneKey {
	key := s.numbered(r, p)
	if l := s.open[key]; l != nil && l.phase == laneServing || s.c.fetchers() == 1 {
		return key
	}
	return laneKey{r, sharedLane}
}

// get returns the lane of a key, which it starts if there is none.
func (s *laneSet) get(key laneKey) (*lane, error) {
	if l := s.open[key]; l != nil {
		return l, nil
	}
	return s.start(key, laneServing)
}

func (s *laneSet) start(key laneKey, phase lanePhase) (*lane, error) {
	l, err := startLane(s.c, key, phase)
	if err != nil {
		return nil, err
	}
	if s.open[key] = l; s.routes[key.route] == nil {
		s.routes[key.route] = &routeState{since: time.Now()}
	}
	s.planned.Store(max(s.planned.Load(), int64(len(s.open))))
	return l, nil
}

// resize adds lanes for the partitions that lag, and retires those that are not needed. The caller
// then moves each partition to its lane. waiting says that lanes are yet to be added.
func (s *laneSet) resize(partitions map[topicpartition.ByID]*partition) (waiting bool) {
	now := time.Now()
	throttled := s.c.throttle.Delay(now) > dialInterval // more lanes would only wait for it
	wanted, behind := map[laneKey]bool{}, map[*lane]bool{}
	for _, p := range partitions {
		c, since := p.copier.Load(), p.behindSince()
		if c == nil || c.lane.connection != s.c || c.ended.Load() != nil || since.IsZero() {
			continue
		}
		behind[c.lane] = true
		if key := s.numbered(c.lane.key.route, p); s.open[key] == nil && !throttled && c.lane.holdsBack(since) {
			wanted[key] = true
		}
	}
	for _, l := range s.open {
		if l.phase == laneConnecting && l.connected.Load() {
			l.phase = laneServing
		}
	}
	s.retire(behind, now)
	s.planned.Store(int64(len(s.open) + len(wanted)))
	for key := range wanted {
		// Lanes do not queue at the pacer, where they would delay the mirror's other requests.
		if r := s.routes[key.route]; !now.Before(r.nextLane) && s.c.o.pacer.delay(key.address) <= 0 {
			*r = routeState{nextLane: now.Add(dialInterval), since: now}
			_, err := s.start(key, laneConnecting)
			s.c.failures.note("a connection to the source cannot be added", err)
		}
	}
	return len(wanted) > 0
}

// retire marks the numbered lanes that have failed, so that only one lane of a route keeps dialling
// a broker that is down. On a quiet route it marks those without lag, one at a time.
func (s *laneSet) retire(behind map[*lane]bool, now time.Time) {
	for key, l := range s.open {
		s.routes[key.route].bytes += l.carried.Swap(0)
	}
	for _, r := range s.routes {
		if elapsed := now.Sub(r.since); elapsed >= quietFor {
			roundTrips := int64(elapsed / max(s.c.source.roundTrip(), distantRoundTrip))
			r.quiet = r.bytes < roundTrips*sendBufferBytes/4
			r.bytes, r.since = 0, now
		}
	}
	for key, l := range s.open {
		r, shared := s.routes[key.route], s.open[laneKey{key.route, sharedLane}]
		spare := r.quiet && !behind[l] && !now.Before(r.nextLane) && (shared == nil || !shared.full.Load())
		if l != shared && l.phase != laneRetired && (spare || l.refused.Load()) {
			l.phase, r.nextLane = laneRetired, now.Add(retiredPause)
		}
	}
}

// closeUnused closes the lanes that have no partition, unless they are still connecting.
func (s *laneSet) closeUnused() {
	used := map[route]*routeState{}
	for key, l := range s.open {
		if l.copiers > 0 || l.phase == laneConnecting {
			used[key.route] = s.routes[key.route]
			continue
		}
		l.cancel()
		delete(s.open, key)
	}
	s.routes = used
}
