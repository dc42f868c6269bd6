package queue

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/queue/state"
)

// Share session epochs with a meaning of their own. Source: Kafka's ShareRequestMetadata.
const (
	InitialEpoch int32 = 0
	FinalEpoch   int32 = -1
)

const (
	entryBytes     = 400     // about what a partition takes in a session and in its fetch
	partitionBytes = 8 << 10 // about what an idle share-partition takes, with its goroutine
)

// restAfter is after how long without a fetch a session stops keeping its share-partitions loaded.
// That is before its group drops a silent member (group.share.min.session.timeout.ms), and the
// offsets can be altered. The connection of a machine that is gone lasts much longer.
const restAfter = 20 * time.Second

// A Member names a member of a share group.
type Member struct{ Group, ID string }

// A Session has the partitions that a member fetches from this broker.
type Session struct {
	set    *Set
	member Member
	owner  auth.Principal // no other may use or replace the session
	closed atomic.Bool
	// fetch is the one that is under way, or nil. There is one at most, since entryBytes allows for
	// no more.
	fetch atomic.Pointer[Fetch]
	idle  *time.Timer // calls rest; set when a fetch ends

	// Guarded by set.mu.
	epoch    int32 // of the next request
	entries  map[topicpartition.ByID]*entry
	peak     int // the most that entries has had
	settings keptSettings
	unbind   func() bool // keeps the end of the connection from closing the session
}

// An entry is a partition of a session.
type entry struct {
	part    *partition  // that counts this entry among its users; guarded by set.mu
	fetched atomic.Bool // a fetch has returned it
	failing atomic.Bool // the last fetch had an error for it
}

// Session returns the session of a request, with partitions added and forgotten. InitialEpoch
// begins a session anew, which then closes when conn ends; the member keeps its locks. After
// FinalEpoch the caller closes the session. Errors wrap kerr.ShareSessionNotFound,
// kerr.InvalidShareSessionEpoch or kerr.ShareSessionLimitReached.
func (s *Set) Session(conn context.Context, m Member, epoch int32, add, forget []topicpartition.ByID) (*Session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	se := s.mu.sessions[m]
	switch {
	case se != nil && se.owner != auth.From(conn).Principal:
		return nil, kerr.ShareSessionNotFound
	case epoch == InitialEpoch && se == nil && len(s.mu.sessions) >= s.o.MaxSessions &&
		!s.makeRoomLocked(auth.From(conn).Principal, 1, func(*Session) int { return 1 }):
		return nil, fmt.Errorf("%w: this broker has %d share sessions (group.share.max.share.sessions)", kerr.ShareSessionLimitReached, len(s.mu.sessions))
	case epoch == InitialEpoch:
		se = s.openLocked(conn, m)
	case se == nil:
		return nil, kerr.ShareSessionNotFound
	case epoch == FinalEpoch:
		return se, nil
	case epoch != se.epoch:
		return nil, kerr.InvalidShareSessionEpoch
	}
	se.epoch = epoch%math.MaxInt32 + 1
	for i, tp := range add {
		if se.entries[tp] != nil {
			continue
		}
		if (s.mu.entries+1)*entryBytes > s.o.Memory &&
			!s.makeRoomLocked(se.owner, len(add)-i, func(other *Session) int { return len(other.entries) }) {
			se.closeLocked()
			return nil, fmt.Errorf("%w: the share sessions of this broker have as many partitions as ottla.memory.limit allows", kerr.ShareSessionLimitReached)
		}
		se.entries[tp] = new(entry)
		s.mu.entries++
	}
	se.peak = max(se.peak, len(se.entries))
	for _, tp := range forget {
		se.forgetLocked(tp)
	}
	if len(se.entries) < se.peak/2 { // a map keeps the memory of deleted entries
		se.entries, se.peak = maps.Collect(maps.All(se.entries)), len(se.entries)
	}
	return se, nil
}

// makeRoomLocked closes the largest session of the user who has the most, and reports whether it
// did. It does so only if that user has more than the asking one would have with what it wants. So
// no user keeps the others out.
func (s *Set) makeRoomLocked(asker auth.Principal, wanted int, size func(*Session) int) bool {
	has := map[auth.Principal]int{}
	for _, se := range s.mu.sessions {
		has[se.owner] += size(se)
	}
	var victim *Session
	for _, se := range s.mu.sessions {
		if has[se.owner] > has[asker]+wanted &&
			(victim == nil || cmp.Or(has[se.owner]-has[victim.owner], size(se)-size(victim)) > 0) {
			victim = se
		}
	}
	if victim != nil {
		victim.closeLocked()
	}
	return victim != nil
}

func (s *Set) openLocked(conn context.Context, m Member) *Session {
	if old := s.mu.sessions[m]; old != nil {
		old.endLocked()
	}
	se := &Session{set: s, member: m, owner: auth.From(conn).Principal, entries: map[topicpartition.ByID]*entry{}}
	se.idle = time.AfterFunc(restAfter, se.rest)
	se.unbind = context.AfterFunc(conn, se.Close)
	s.mu.sessions[m] = se
	return se
}

// Close ends the session, and releases the member's records in its partitions. It may be called
// again.
func (se *Session) Close() {
	se.set.mu.Lock()
	defer se.set.mu.Unlock()
	se.closeLocked()
}

func (se *Session) closeLocked() {
	if se.closed.Swap(true) { // from here on its fetches acquire nothing
		return
	}
	for tp := range se.entries {
		if p := se.set.mu.partitions[shareKey(se.member.Group, tp)]; p != nil {
			p.releaseAll(se.member.ID)
		}
	}
	se.endLocked()
}

func (se *Session) endLocked() {
	se.closed.Store(true)
	se.unbind()
	se.idle.Stop()
	se.replaceFetch(nil)
	for tp := range se.entries {
		se.forgetLocked(tp)
	}
	delete(se.set.mu.sessions, se.member)
}

// replaceFetch ends the fetch that is under way, if there is one. next may be nil.
func (se *Session) replaceFetch(next *Fetch) {
	if old := se.fetch.Swap(next); old != nil {
		old.wake()
	}
}

func (se *Session) forgetLocked(tp topicpartition.ByID) {
	e := se.entries[tp]
	if e == nil {
		return
	}
	e.leaveLocked()
	delete(se.entries, tp)
	se.set.mu.entries--
}

// rest lets the share-partitions of the session retire, unless a fetch is under way. The member
// keeps its locks, and its next fetch has them loaded again.
func (se *Session) rest() {
	se.set.mu.Lock()
	defer se.set.mu.Unlock()
	if se.fetch.Load() != nil {
		return
	}
	for _, e := range se.entries {
		e.leaveLocked()
	}
}

// leaveLocked takes the entry out of the users of its partition.
func (e *entry) leaveLocked() {
	if e.part != nil && e.part.users.Add(-1) == 0 {
		e.part.kick()
	}
	e.part = nil
}

// use returns a share-partition of the session, and has it loaded if it is not.
func (se *Session) use(tp topicpartition.ByID) (*partition, error) {
	s, key := se.set, shareKey(se.member.Group, tp)
	s.mu.Lock()
	defer s.mu.Unlock()
	e, p := se.entries[tp], s.mu.partitions[key]
	if e == nil || s.ctx.Err() != nil {
		return nil, errDropped
	}
	if p == nil {
		if n := int64(len(s.mu.partitions)); (n+1)*partitionBytes > s.o.Memory {
			return nil, fmt.Errorf("this broker serves %d partitions to share groups, and ottla.memory.limit allows no more", n)
		}
		log, err := s.o.Log(tp)
		if err != nil {
			return nil, err
		}
		p = newPartition(s, key, log)
		s.mu.partitions[key] = p
		s.wait.Go(p.run)
	}
	if e.part != p {
		e.part = p
		p.users.Add(1)
	}
	return p, nil
}

// LockDuration returns for how long the member may keep a record.
func (se *Session) LockDuration() time.Duration {
	se.set.mu.Lock()
	defer se.set.mu.Unlock()
	se.settings.refresh(se.set, se.member.Group)
	return se.settings.Lock
}

// Acknowledge applies the member's acknowledgements to a partition, which need not be in the
// session any more. Unless the receipt is nil they have yet to be stored, and wake is called when
// the receipt is done. Errors are those of Options.Log and of [state.Partition.Acknowledge].
func (se *Session) Acknowledge(tp topicpartition.ByID, acks []state.Acknowledgement, wake func()) (*Receipt, error) {
	s := se.set
	s.mu.Lock()
	p := s.mu.partitions[shareKey(se.member.Group, tp)]
	s.mu.Unlock()
	if p != nil {
		return p.acknowledge(se.member.ID, acks, wake)
	}
	if _, err := s.o.Log(tp); err != nil {
		return nil, err
	}
	return nil, errNoLocks
}
