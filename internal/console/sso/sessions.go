package sso

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"ottla/internal/base/sleep"
)

const (
	// maxUnshared is how many sign-outs a node keeps until the cluster has them: about 1 MB.
	maxUnshared = 10_000
	// shareTimeout bounds one attempt to give the cluster a sign-out, and the pause before the
	// next.
	shareTimeout = 5 * time.Second
)

// SignOuts are the sessions that their users have ended, on any node of the cluster.
type SignOuts interface {
	// Loaded reports whether this node knows all sign-outs from before its start.
	Loaded() bool
	// Has reports whether a session has ended.
	Has(id string, began time.Time) bool
	// Add ends a session on all nodes. Has may report that a moment later.
	Add(ctx context.Context, id string, began time.Time, lifetime time.Duration) error
}

// Sessions issues and checks the values of session cookies. It is safe for concurrent use.
type Sessions struct {
	sealer   sealer
	groupKey []byte // of the fingerprints
	lifetime time.Duration
	signOuts SignOuts

	mu       sync.Mutex
	unshared map[string]time.Time // when each session began that was ended here, until signOuts has it
}

type session struct {
	ID, User string
	Began    time.Time
}

// The errors of [Sessions.User].
var (
	ErrNoSession = errors.New("the session is forged, has expired, or was ended")
	ErrStarting  = errors.New("the node is starting, and accepts no session until it has loaded the sign-outs")
)

// Start returns a new session of a user.
func (s *Sessions) Start(u User) (sealed string, err error) {
	return s.sealer.seal(session{ID: rand.Text(), User: u.Name, Began: time.Now()}, fingerprints(s.groupKey, u.Groups))
}

// User returns the user of a session, and a function that reports whether the user is in a group.
// That is nil for a user without groups. The error is [ErrNoSession] or [ErrStarting].
func (s *Sessions) User(sealed string) (user string, member func(group string) bool, err error) {
	opened, groups, ok := s.open(sealed)
	switch {
	case !ok:
		return "", nil, ErrNoSession
	case !s.signOuts.Loaded():
		return "", nil, ErrStarting
	case len(groups) > 0:
		member = func(group string) bool { return hasFingerprint(groups, s.groupKey, group) }
	}
	return opened.User, member, nil
}

// open returns a session and the fingerprints of its groups, unless it is known to be invalid.
func (s *Sessions) open(sealed string) (opened session, groups []byte, ok bool) {
	if groups, ok = s.sealer.open(sealed, &opened); !ok || s.expired(opened.Began) {
		return opened, nil, false
	}
	s.mu.Lock()
	_, ended := s.unshared[opened.ID]
	s.mu.Unlock()
	return opened, groups, !ended && !s.signOuts.Has(opened.ID, opened.Began)
}

// End ends a session, and returns its user; "" if it was not valid. After an error it has ended
// only at this node, and [Sessions.Share] keeps trying.
func (s *Sessions) End(ctx context.Context, sealed string) (user string, err error) {
	opened, _, ok := s.open(sealed)
	if !ok {
		return "", nil
	}
	s.mu.Lock()
	if len(s.unshared) < maxUnshared {
		s.unshared[opened.ID] = opened.Began
	}
	s.mu.Unlock()
	return opened.User, s.share(ctx, opened.ID, opened.Began)
}

func (s *Sessions) share(ctx context.Context, id string, began time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	return s.signOuts.Add(ctx, id, began, s.lifetime)
}

// Share gives the cluster the sign-outs that it has missed, until ctx ends.
func (s *Sessions) Share(ctx context.Context, logger *slog.Logger) {
	for sleep.For(ctx, shareTimeout) == nil {
		s.mu.Lock()
		unshared := maps.Clone(s.unshared)
		s.mu.Unlock()
		var err error
		for id, began := range unshared {
			if s.expired(began) || s.signOuts.Has(id, began) {
				s.mu.Lock()
				delete(s.unshared, id)
				s.mu.Unlock()
			} else if err == nil {
				err = s.share(ctx, id, began)
			}
		}
		if err != nil {
			logger.Debug("other nodes still accept sessions that were signed out", "error", err)
		}
	}
}

func (s *Sessions) expired(began time.Time) bool { return time.Since(began) >= s.lifetime }
