package metadata

import (
	"iter"

	"ottla/internal/protocol/records"
)

// endedSessionPrefix and an id are the key of a console session whose user has signed out. It is a
// setting of levelResource, and its value is when the session began, in ms since 1970.
const endedSessionPrefix = "ottla.ended.session/"

// OlderSessions is the id under which the ended sessions are kept that have no record of their own
// any more. All sessions that began until its time have ended.
const OlderSessions = ""

// SessionEnded reports whether the user of a console session has signed out.
func (img *Image) SessionEnded(id string, beganMs int64) bool {
	_, ended := img.endedSessions.Get(id)
	return ended || beganMs <= img.SessionsEndedUntil()
}

// SessionsEndedUntil returns the time of [OlderSessions] in ms since 1970, or 0.
func (img *Image) SessionsEndedUntil() int64 {
	until, _ := img.endedSessions.Get(OlderSessions)
	return until
}

// EndedSessions yields the ids of the ended sessions that have a record of their own, each with
// when it began.
func (img *Image) EndedSessions() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		img.endedSessions.All(func(id string, beganMs int64) bool { return id == OlderSessions || yield(id, beganMs) })
	}
}

// EndedSessionRecord returns the record that ends a session, or forgets it if beganMs is nil.
func EndedSessionRecord(id string, beganMs *int64) *records.ConfigRecord {
	return jsonRecord(endedSessionPrefix+id, beganMs)
}

func (d *Delta) setEndedSession(id string, value *string) error {
	beganMs, err := decodeJSON[int64](value)
	if d.others = true; beganMs == nil {
		d.next.endedSessions = d.next.endedSessions.Delete(id)
	} else {
		d.next.endedSessions = d.next.endedSessions.Set(id, *beganMs)
	}
	return err
}
