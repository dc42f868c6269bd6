package state

import (
	"math"
	"slices"
	"time"

	"ottla/internal/schema"
)

// LostIDs is how many ids a lost registry is assumed to have assigned in each context since its
// topic was last copied: far more than real use, and few enough for 20,000 disasters.
const LostIDs = 100_000

// ClockID returns the lowest id for a new schema in a cluster that has records of another one. The
// ids in those records are unknown: their registry may be lost, or may never have been reachable.
//
// A fixed number would not do, because the other cluster may have begun at that number for the same
// reason. So the id counts the seconds since the year 2000. That is above the ids of a registry
// that counts from 1, and above those that any cluster has taken from its clock before.
func ClockID(now time.Time) int32 {
	const (
		year2000 = 946_684_800
		// A wrong clock must neither give a low id, nor use up all ids.
		lowest, highest = 1_000_000, 2_100_000_000
	)
	return int32(min(lowest+max(now.Unix()-year2000, 0), highest))
}

// ReserveLost returns the reservations with which s succeeds a lost registry, whose last known
// state is copied. That registry may have assigned count more ids in each context, also in contexts
// that copied lacks. Records may name those ids, and must not be decoded by other schemas.
//
// No reservation is below an id of s. The result is never empty.
func (s *State) ReserveLost(copied *State, count int64) (records []Record) {
	names := append(copied.contextNames(), schema.DefaultContext, globalContext)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		lost := min(int64(copied.lastID(name))+count, math.MaxInt32)
		records = append(records, Reservation(name, max(s.lastID(name), int32(lost))))
	}
	return records
}

// LastID returns the id after which the context of a scope assigns its next one.
func (s *State) LastID(scope string) int32 { return s.lastID(contextOf(scope)) }

func (s *State) reserveID(c *Command) ([]Record, Result, error) {
	if err := s.checkWritable(c.Scope); err != nil || c.Submission.ID <= s.LastID(c.Scope) {
		return nil, Result{}, err
	}
	return []Record{Reservation(contextOf(c.Scope), c.Submission.ID)}, Result{}, nil
}

// lastID returns the id after which a context assigns its next one. A reservation of the global
// context holds for all.
func (s *State) lastID(context string) (id int32) {
	for _, name := range [...]string{context, globalContext} {
		if c := s.contexts[name]; c != nil {
			id = max(id, c.highestID)
		}
	}
	return id
}
