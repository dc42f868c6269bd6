package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

const (
	// maxEndedSessions bounds the records of ended sessions: about 1 MB on each node.
	maxEndedSessions = 10_000
	// maxForgottenSessions is how many records one request removes, so that its batch is small.
	maxForgottenSessions = 100
	maxSessionID         = 64 // bytes
)

// endSession stores that a user has signed out of the console.
func (t *turn) endSession(req *protocol.EndSessionRequest) answer {
	resp := new(protocol.EndSessionResponse)
	switch {
	case !t.image().AllOttla():
		resp.ErrorCode = kerr.UnsupportedVersion.Code
	case req.SessionID == metadata.OlderSessions || len(req.SessionID) > maxSessionID || req.LifetimeMs <= 0:
		resp.ErrorCode = kerr.InvalidRequest.Code
	case !t.image().SessionEnded(req.SessionID, req.BeganMs):
		t.forgetSessions(t.now.UnixMilli() - req.LifetimeMs)
		t.emit(metadata.EndedSessionRecord(req.SessionID, &req.BeganMs))
	}
	return reply(resp)
}

// forgetSessions removes the records of sessions that began until expiredMs, or else the oldest if
// there is no room for another. They stay ended, even if the lifetime is raised: all sessions that
// are as old end with them.
func (t *turn) forgetSessions(expiredMs int64) {
	img := t.image()
	forgotten := map[string]int64{}
	var order []string
	count, oldest, oldestMs := 0, "", int64(0)
	for id, beganMs := range img.EndedSessions() {
		if count++; count == 1 || beganMs < oldestMs {
			oldest, oldestMs = id, beganMs
		}
		if beganMs <= expiredMs && len(order) < maxForgottenSessions {
			order, forgotten[id] = append(order, id), beganMs
		}
	}
	if len(order) == 0 && count >= maxEndedSessions {
		order, forgotten[oldest] = append(order, oldest), oldestMs
	}
	until := img.SessionsEndedUntil()
	for _, id := range order {
		t.emit(metadata.EndedSessionRecord(id, nil))
		until = max(until, min(forgotten[id], t.now.UnixMilli())) // a node's fast clock must not end future sessions
	}
	if until > img.SessionsEndedUntil() {
		t.emit(metadata.EndedSessionRecord(metadata.OlderSessions, &until))
	}
}
