package broker

import (
	"cmp"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// Fetch sessions (KIP-227): the broker remembers a client's partitions and fetch offsets. Requests
// then have only what changed, and answers only the partitions with news.
//
// A session stays subscribed to its partitions between fetches. News marks a partition dirty, and a
// fetch reads only dirty partitions, the one marked first first. So ten thousand quiet partitions
// cost nothing, and a busy one does not starve the others. A fetch without a session gets one that
// ends with the request.

// Session epochs with a special meaning.
const (
	initialEpoch int32 = 0  // a full fetch, and a new session
	finalEpoch   int32 = -1 // a full fetch, and no session
)

// sessionEvictionAge is how long a session must be unused before any new session may take its slot
// (Kafka's MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS).
const sessionEvictionAge = 2 * time.Minute

// nextEpoch returns the epoch of the next request. It wraps around to 1.
func nextEpoch(epoch int32) int32 {
	if epoch < 0 || epoch == 1<<31-1 {
		return 1
	}
	return epoch + 1
}

// A fetchKey identifies a partition in a session: by topic id since Fetch
// version 13, by name before.
type fetchKey struct {
	topicID   uuid.UUID
	topic     string
	partition int32
}

// A fetchWant is what the client asks for in one partition.
type fetchWant struct {
	fetchKey
	offset           int64
	maxBytes         int32
	leaderEpoch      int32 // -1 for none
	lastFetchedEpoch int32 // -1 for none
	logStartOffset   int64 // of a follower; -1 for a consumer
	synced           int64 // up to where a follower has it on its disk; offset, if it does not say
}

func want(t *kmsg.FetchRequestTopic, p *kmsg.FetchRequestTopicPartition) fetchWant {
	return fetchWant{
		fetchKey: fetchKey{t.TopicID, t.Topic, p.Partition}, offset: p.FetchOffset, maxBytes: p.PartitionMaxBytes,
		leaderEpoch: p.CurrentLeaderEpoch, lastFetchedEpoch: p.LastFetchedEpoch, logStartOffset: p.LogStartOffset,
	}
}

// A fetchPartition is a partition of a session. session.mu guards its fields, except following,
// which has its own lock, and mark, which never changes.
type fetchPartition struct {
	want  fetchWant
	dirty bool // it is in the queue
	gone  bool // forgotten, or the session is closed

	sentHighWatermark, sentLogStart int64 // as of the last answer; -1 before the first
	sentSyncTo                      int64 // likewise, in this leader epoch; 0 before the first

	steadyState
	unacknowledged      bool // it is among the session's steady ones, and no request has named it since
	awaitsHighWatermark bool // it is among the session's uncommitted ones

	mark func() // queues the partition

	// following wakes the session when the partition has news. It needs a lock, because a request
	// on another connection may end the session while this one reads the partition.
	following struct {
		sync.Mutex
		replica.Subscription
		interest replica.Interest
		over     bool // the partition has left the session
	}
}

// interestIn returns which news of a partition has to wake the fetch. A follower gets the high
// watermark later, see markHighWatermarks, unless consumers read there or a mirror's transactions
// come with it.
func (f *fetching) interestIn(r *fetchResult) replica.Interest {
	switch {
	case f.replica < 0:
		return replica.Committed
	case f.broker.rackAware || r.from.WasMirrored():
		return replica.Committed | replica.LogEnd
	}
	return replica.LogEnd
}

// follow makes news of part mark the partition, and wake a request. A caller that reads part
// afterwards misses nothing. The subscription may call its functions under this lock; those only
// take the session's lock.
func (p *fetchPartition) follow(part *replica.Partition, interest replica.Interest) {
	f := &p.following
	f.Lock()
	defer f.Unlock()
	switch {
	case f.over:
	case f.Partition() == part && f.interest == interest:
		f.Arm()
	default:
		f.Close() // the topic was deleted and recreated
		f.interest = interest
		part.Subscribe(&f.Subscription, interest, p.mark)
	}
}

// rearm is follow for a partition with a feed. Its subscription is still that of the read which has
// returned the feed.
func (p *fetchPartition) rearm() { p.following.Arm() }

// unfollow ends the subscription until the next call of follow.
func (p *fetchPartition) unfollow() {
	p.following.Lock()
	p.following.Close()
	p.following.Unlock()
}

// leave ends the subscription for good.
func (p *fetchPartition) leave() {
	p.following.Lock()
	p.following.over = true
	p.following.Close()
	p.following.Unlock()
}

// A session remembers what one client fetches. Any goroutine may mark partitions. Requests come one
// after the other, because each has the next epoch. But after a client has changed its connection,
// a request may still wait on the old one. News then wakes only the later request.
type session struct {
	id           int32          // 0 unless kept; immutable once the session is in the cache
	owner        auth.Principal // for all others the session does not exist; immutable as id
	usesTopicIDs bool
	privileged   bool   // of a follower, which may take the slot of a consumer's session
	kept         bool   // it lives on after the request; immutable as id
	room         int    // size of the partitions in the first request, with repetitions
	wake         func() // wakeWaiter; made once, as all partitions keep it

	mu struct {
		sync.Mutex
		epoch  int32                        // of the next request
		parts  map[fetchKey]*fetchPartition // nil after close
		size   int                          // of parts
		peak   int                          // the most entries that parts has had room for
		queue  []*fetchPartition            // dirty ones, in the order in which they were marked
		waiter *fetchWaiter                 // nil if no request waits
		woken  bool                         // waiter is going to take the queue

		// Of a follower, see fetch_steady.go.
		steady             []sentSteady      // of the last response
		uncommitted        []*fetchPartition // whose follower may have records beyond sentHighWatermark
		toldHighWatermarks time.Time         // when a response has last had all of those
	}

	lastUsed time.Time // guarded by sessionCache.mu, as is counted
	counted  int       // the size that the cache has counted
}

// A fetchWaiter has the function that wakes a waiting request.
type fetchWaiter struct{ wake func() }

func newSession(req *kmsg.FetchRequest) *session {
	s := &session{usesTopicIDs: req.Version >= 13, privileged: fetchReplica(req) >= 0}
	s.wake, s.mu.epoch = s.wakeWaiter, nextEpoch(initialEpoch)
	partitions := 0
	for i := range req.Topics {
		t := &req.Topics[i]
		partitions += len(t.Partitions)
		s.room += len(t.Partitions) * sizeWith(t.Topic)
	}
	s.mu.parts = make(map[fetchKey]*fetchPartition, partitions)
	s.mu.peak = partitions
	s.mu.queue = make([]*fetchPartition, 0, partitions)
	s.updateLocked(req) // no other goroutine has the session yet
	return s
}

// updateLocked applies a request to the session: it removes, adds and changes partitions. All
// partitions in the request are marked.
func (s *session) updateLocked(req *kmsg.FetchRequest) (forgotten []*fetchPartition) {
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, partition := range t.Partitions {
			key := fetchKey{t.TopicID, t.Topic, partition}
			if p, ok := s.mu.parts[key]; ok {
				p.gone, p.unacknowledged = true, false
				delete(s.mu.parts, key)
				s.mu.size -= sizeWith(t.Topic)
				forgotten = append(forgotten, p)
			}
		}
	}
	if len(req.Topics) == 0 && len(forgotten) == 0 { // the usual request of a follower
		return nil
	}
	synced, n := protocol.Synced(req), 0
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			w := want(t, &t.Partitions[j])
			w.synced = synced.At(n, w.offset)
			n++
			p, ok := s.mu.parts[w.fetchKey]
			if !ok {
				p = &fetchPartition{sentHighWatermark: -1, sentLogStart: -1}
				p.mark, p.following.Then = func() { s.requeue(p) }, s.wake
				s.mu.parts[w.fetchKey] = p
				s.mu.size += sizeWith(t.Topic)
			}
			if p.want.leaderEpoch != w.leaderEpoch { // the follower may have dropped the last answer
				p.sentHighWatermark, p.sentLogStart, p.sentSyncTo, p.feed = -1, -1, 0, nil
			}
			p.want, p.unacknowledged = w, false
			s.advancedLocked(p)
		}
	}
	s.shrinkLocked()
	return forgotten
}

// shrinkLocked frees the memory of forgotten and repeated partitions, which the cache does not
// count. A map never shrinks by itself.
func (s *session) shrinkLocked() {
	n := len(s.mu.parts)
	if s.mu.peak = max(s.mu.peak, n); n >= s.mu.peak/2 {
		return
	}
	isGone := func(p *fetchPartition) bool { return p.gone }
	dirty := slices.DeleteFunc(s.mu.queue, isGone)
	s.mu.uncommitted = slices.Clone(slices.DeleteFunc(s.mu.uncommitted, isGone))
	s.mu.parts, s.mu.queue, s.mu.peak = maps.Collect(maps.All(s.mu.parts)), append([]*fetchPartition(nil), dirty...), n
}

func (s *session) queueLocked(p *fetchPartition) {
	if !p.dirty && !p.gone {
		p.dirty = true
		s.mu.queue = append(s.mu.queue, p)
	}
}

// wakeWaiter wakes the waiting request, unless that has been woken since its last take. All
// partitions of one Produce are marked before, so that one response has them all.
func (s *session) wakeWaiter() {
	s.mu.Lock()
	var waiting func()
	if s.mu.waiter != nil && !s.mu.woken {
		waiting, s.mu.woken = s.mu.waiter.wake, true
	}
	s.mu.Unlock()
	if waiting != nil {
		waiting()
	}
}

// requeue marks a partition without waking a request.
func (s *session) requeue(p *fetchPartition) {
	s.mu.Lock()
	s.queueLocked(p)
	s.mu.Unlock()
}

// A candidate is a dirty partition with its state when it was taken from the queue.
type candidate struct {
	part                                        *fetchPartition
	want                                        fetchWant
	sentHighWatermark, sentLogStart, sentSyncTo int64
	steadyState
}

// take moves the queue to dst, and makes the next news wake w.
func (s *session) take(dst []candidate, w *fetchWaiter) []candidate {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.mu.queue {
		p.dirty = false
		if !p.gone {
			dst = append(dst, candidate{p, p.want, p.sentHighWatermark, p.sentLogStart, p.sentSyncTo, p.steadyState})
		}
	}
	clear(s.mu.queue)
	s.mu.queue, s.mu.waiter, s.mu.woken = s.mu.queue[:0], w, false
	return dst
}

// noteSent stores the offsets that the client gets in this answer.
func (s *session) noteSent(p *fetchPartition, highWatermark, logStart, syncTo int64, steady steadyState) {
	s.mu.Lock()
	p.sentHighWatermark, p.sentLogStart, p.sentSyncTo, p.steadyState = highWatermark, logStart, syncTo, steady
	s.mu.Unlock()
}

// idle ends the waiting of w.
func (s *session) idle(w *fetchWaiter) {
	s.mu.Lock()
	if s.mu.waiter == w {
		s.mu.waiter = nil
	}
	s.mu.Unlock()
}

// size returns how much memory the partitions take, in partitionBytes.
func (s *session) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.size
}

// sizeWith is the size of a partition whose topic has this name: 1 but for names that no topic can
// have.
func sizeWith(name string) int { return 1 + len(name)/partitionBytes }

// close removes all partitions. A request that is being handled is still
// answered, with what it has.
func (s *session) close() {
	s.mu.Lock()
	parts := s.mu.parts
	s.mu.parts, s.mu.size = nil, 0
	for _, p := range parts {
		p.gone = true
	}
	s.mu.Unlock()
	for _, p := range parts {
		p.leave()
	}
}

// sessionCache has the sessions of all connections. Both the number of sessions and that of
// their partitions are limited. Clients beyond the limits have no session and name all
// partitions in each fetch.
type sessionCache struct {
	slots   int // max.incremental.fetch.session.cache.slots
	maxSize int
	mu      struct {
		sync.Mutex
		sessions map[int32]*session
		size     int // of all sessions
	}
}

const partitionBytes = 512 // memory for a partition in a session, with its name

func newSessionCache(slots int, memoryLimit int64) *sessionCache {
	c := &sessionCache{slots: slots, maxSize: int(capacity.FetchSessions.Share(memoryLimit) / partitionBytes)}
	c.mu.sessions = make(map[int32]*session)
	return c
}

// resolve returns the session of a request: a new one, a kept one, or one for this request only.
func (c *sessionCache) resolve(who auth.Principal, req *kmsg.FetchRequest, now time.Time) (*session, error) {
	if req.SessionEpoch == initialEpoch || req.SessionEpoch == finalEpoch || req.Version < 7 {
		if req.SessionID != 0 {
			c.remove(who, req.SessionID)
		}
		s := newSession(req)
		if req.SessionEpoch == initialEpoch && req.Version >= 7 && s.size() > 0 {
			s.owner = who
			c.add(s, now)
		}
		return s, nil
	}
	s, err := c.resume(who, req, now)
	if errors.Is(err, errAcknowledged) {
		c.remove(who, req.SessionID)
	}
	if err != nil {
		return nil, err
	}
	switch n := s.size(); {
	case n == 0: // no partition is left
		c.remove(who, s.id)
		return newSession(req), nil
	case !c.count(s, n): // it has too many partitions now: the client must start without a session
		c.remove(who, s.id)
		return nil, kerr.FetchSessionIDNotFound
	}
	return s, nil
}

// resume finds the kept session of a request and applies the request to it.
func (c *sessionCache) resume(who auth.Principal, req *kmsg.FetchRequest, now time.Time) (*session, error) {
	c.mu.Lock()
	s, ok := c.mu.sessions[req.SessionID]
	if ok = ok && s.owner == who; ok {
		s.lastUsed = now
	}
	c.mu.Unlock()
	if !ok {
		return nil, kerr.FetchSessionIDNotFound
	}
	s.mu.Lock()
	if s.mu.parts == nil { // it has lost its slot
		s.mu.Unlock()
		return nil, kerr.FetchSessionIDNotFound
	}
	if s.usesTopicIDs != (req.Version >= 13) {
		s.mu.Unlock()
		return nil, kerr.FetchSessionTopicIDError
	}
	if s.mu.epoch != req.SessionEpoch {
		s.mu.Unlock()
		return nil, kerr.InvalidFetchSessionEpoch
	}
	s.mu.epoch = nextEpoch(s.mu.epoch)
	forgotten := s.updateLocked(req)
	err := s.acknowledgeLocked(req)
	s.mu.Unlock()
	for _, p := range forgotten {
		p.leave()
	}
	return s, err
}

// add puts the session into the cache, if there is a slot or another session must give up its own.
func (c *sessionCache) add(s *session, now time.Time) {
	if victim := c.enter(s, now); victim != nil {
		victim.close()
	}
}

func (c *sessionCache) enter(s *session, now time.Time) (victim *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := s.size()
	full := len(c.mu.sessions) >= c.slots || c.mu.size+size > c.maxSize
	if full {
		victim = c.victimLocked(s, now)
	}
	if full && (victim == nil || c.mu.size-victim.counted+size > c.maxSize) {
		return nil
	}
	if victim != nil {
		c.dropLocked(victim)
	}
	for s.id == 0 || c.mu.sessions[s.id] != nil {
		s.id = rand.Int32()
	}
	s.kept, s.lastUsed, s.counted = true, now, size
	c.mu.sessions[s.id] = s
	c.mu.size += size
	return victim
}

// victimLocked returns the session that must give up its slot to s. That is the longest unused one
// if it is older than sessionEvictionAge. Else it is, for a follower, a consumer's session, and
// else one with fewer partitions.
func (c *sessionCache) victimLocked(s *session, now time.Time) *session {
	var stale, lesser *session
	size, lesserSize := s.size(), 0
	for _, old := range c.mu.sessions {
		if now.Sub(old.lastUsed) > sessionEvictionAge && (stale == nil || old.lastUsed.Before(stale.lastUsed)) {
			stale = old
		}
		n := old.counted
		if s.privileged && !old.privileged || s.privileged == old.privileged && n < size {
			if lesser == nil || n < lesserSize {
				lesser, lesserSize = old, n
			}
		}
	}
	return cmp.Or(stale, lesser)
}

func (c *sessionCache) remove(who auth.Principal, id int32) {
	c.mu.Lock()
	s := c.mu.sessions[id]
	owned := s != nil && s.owner == who
	if owned {
		c.dropLocked(s)
	}
	c.mu.Unlock()
	if owned {
		s.close()
	}
}

func (c *sessionCache) dropLocked(s *session) {
	delete(c.mu.sessions, s.id)
	c.mu.size -= s.counted
}

// count updates the number of a session's partitions, and reports whether the
// cache has room for them.
func (c *sessionCache) count(s *session, n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.sessions[s.id] != s {
		return true // it has lost its slot, but this request is still answered
	}
	c.mu.size += n - s.counted
	s.counted = n
	return c.mu.size <= c.maxSize
}
