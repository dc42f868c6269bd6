package controller

import (
	"math"
	"slices"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A session is what the active controller knows of a broker by its heartbeats. It is not in the
// metadata: after a change of the controller it begins anew.
type session struct {
	taken    time.Time // over from a former controller; zero if it began at this one
	deadline time.Time // when it ends
	heard    bool      // this incarnation has registered or heartbeated at this controller
	offset   int64     // of the last metadata record that the broker has applied
	// shutdownOffset is 0 while the broker does not want to stop. Then it is the offset that all
	// brokers must have applied before this one may stop: it names the new leaders.
	shutdownOffset int64
	symptoms       protocol.Symptoms     // of its last heartbeat
	readiness      protocol.Readiness    // likewise
	fileSettings   protocol.FileSettings // likewise
	excusedUntil   time.Time             // see catchUpTime
	blockedSince   time.Time             // if its symptoms say that it cannot follow the metadata
	// See [turn.replaceIfStranded]. Both are usually zero.
	strandedSince, fencedUntil time.Time
}

// sessions are the sessions of all registered brokers. Source: Kafka's BrokerHeartbeatManager.
type sessions struct {
	timeout time.Duration // broker.session.timeout.ms
	of      map[int32]*session
}

func newSessions(timeout time.Duration) *sessions {
	return &sessions{timeout: timeout, of: map[int32]*session{}}
}

// reset begins a session for each broker in the metadata.
func (s *sessions) reset(img *metadata.Image, now time.Time) {
	clear(s.of)
	for b := range img.Brokers() {
		s.of[b.ID] = &session{taken: now, deadline: now.Add(s.timeout), offset: -1}
	}
}

// begin begins the session of a new incarnation.
func (s *sessions) begin(id int32, now time.Time) {
	s.of[id] = &session{deadline: now.Add(s.timeout), heard: true, offset: -1}
}

// firstHeartbeat is how long a living broker may take to heartbeat to a new controller. It does so
// as soon as it hears of it.
const firstHeartbeat = 300 * time.Millisecond

// isNew reports whether a session was taken over so recently that the lack of a connection says
// nothing.
func (s *sessions) isNew(id int32, now time.Time) bool {
	x := s.of[id]
	return x != nil && now.Before(x.taken.Add(firstHeartbeat))
}

// isAwaited reports whether a broker's first heartbeat to this controller is about to arrive.
func (s *sessions) isAwaited(id int32, now time.Time) bool {
	return s.isNew(id, now) && !s.of[id].heard
}

// touch notes a heartbeat.
func (s *sessions) touch(id int32, offset int64, now time.Time) *session {
	if s.of[id] == nil {
		s.begin(id, now)
	}
	x := s.of[id]
	x.deadline, x.heard, x.offset = now.Add(s.timeout), true, offset
	return x
}

// extend prolongs all sessions.
func (s *sessions) extend(by time.Duration) {
	for _, x := range s.of {
		x.deadline = x.deadline.Add(by)
	}
}

// replaceable reports whether another incarnation may take the place of a registered broker. It may
// if the old one is fenced, wants to stop, or was silent for the session timeout. A process locks
// its log directories. So a new one with the same directories need not wait, unless the old one
// heartbeated on a connection that still stands.
func (s *sessions) replaceable(b *metadata.Broker, dirs []uuid.UUID, connected bool, now time.Time) bool {
	x := s.of[b.ID]
	if b.Fenced || b.InControlledShutdown || x == nil || !now.Before(x.deadline) {
		return true
	}
	sameDirs := len(dirs) > 0 && !slices.ContainsFunc(dirs, func(d uuid.UUID) bool { return !slices.Contains(b.LogDirs, d) })
	return sameDirs && !(x.heard && connected)
}

// expired returns an unfenced broker whose session has ended, if there is one.
func (s *sessions) expired(img *metadata.Image, now time.Time) (id int32, ok bool) {
	for b := range img.UnfencedBrokers() {
		if x := s.of[b.ID]; x != nil && !now.Before(x.deadline) {
			return b.ID, true
		}
	}
	return 0, false
}

// next returns when the next session of an unfenced broker ends; ok is false if there is none.
func (s *sessions) next(img *metadata.Image) (at time.Time, ok bool) {
	for b := range img.UnfencedBrokers() {
		if x := s.of[b.ID]; x != nil && (!ok || x.deadline.Before(at)) {
			at, ok = x.deadline, true
		}
	}
	return at, ok
}

// lowestOffset returns the metadata offset up to which all active brokers have applied the log.
func (s *sessions) lowestOffset(img *metadata.Image) int64 {
	lowest := int64(math.MaxInt64)
	for b := range img.UnfencedBrokers() {
		if x := s.of[b.ID]; x != nil && !b.InControlledShutdown {
			lowest = min(lowest, x.offset)
		}
	}
	return lowest
}
