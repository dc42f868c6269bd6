package trail

import (
	"slices"
	"sync"
	"time"

	"ottla/internal/audit/timeline"
	"ottla/internal/base/humanize"
)

// A rate allows burst events at once, and then one in each interval.
type rate struct {
	burst    int
	interval time.Duration
}

var (
	sourceRate = rate{10, time.Minute}
	// groupsRate is that of all groups together. The restart of a large application fits into it.
	groupsRate = rate{500, time.Second}
)

const (
	// Leaders report the changes of one cause one after another. The event waits until none has
	// come for gatherQuiet, and at most for gatherAtMost.
	gatherQuiet, gatherAtMost = 2 * time.Second, 20 * time.Second
	// maxGroupSources bounds the memory that clients can cause.
	maxGroupSources = 2000
	// dropsInterval is how often dropped events are reported.
	dropsInterval = time.Minute
)

// A bucket is a token bucket, stored as the time at which it is full again.
type bucket time.Time

// nextAt returns from when on it has a token.
func (b bucket) nextAt(r rate) time.Time {
	return time.Time(b).Add(-time.Duration(r.burst-1) * r.interval)
}

func (b *bucket) take(r rate, now time.Time) { *b = bucket(later(time.Time(*b), now).Add(r.interval)) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// A sourceKey is the same for the events that may be merged.
type sourceKey struct {
	kind                  timeline.Kind
	cause, group, summary string
}

type source struct {
	tokens    bucket
	held      *timeline.Event // all that wait, merged; or nil
	heldSince time.Time
	gathered  time.Time // until then more events of the same cause are expected
}

// A limiter merges the events of one cause, and those that repeat too often. A merged event keeps
// the times of the first and the last. The zero value is ready for many goroutines.
type limiter struct {
	mu           sync.Mutex
	sources      map[sourceKey]*source
	groups       bucket
	dropped      int // events of groups
	droppedSince time.Time
}

// admit reports whether an event is to be kept now. Otherwise release returns or counts it.
func (l *limiter) admit(e timeline.Event, now time.Time) bool {
	if e.Problem != "" { // health is checked at intervals, and names few groups
		return true
	}
	key := sourceKey{e.Kind, e.Cause, e.Group, e.Summary}
	if e.Group != "" { // its summary may name a member
		key.summary = ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.sources[key]
	if s == nil {
		if e.Group != "" && (len(l.sources) >= maxGroupSources || now.Before(l.groups.nextAt(groupsRate))) {
			if l.dropped += 1 + e.Further; l.droppedSince.IsZero() {
				l.droppedSince = now
			}
			return false
		}
		if l.sources == nil {
			l.sources = map[sourceKey]*source{}
		}
		s = new(source)
		l.sources[key] = s
	}
	if s.held != nil {
		e = s.held.Merged(e)
	} else {
		s.heldSince = now
	}
	if e.Group != "" {
		e = e.Sanitized() // clients choose the size of its texts
	} else if len(e.Topics) > 0 && now.Sub(s.heldSince) < gatherAtMost {
		s.gathered = now.Add(gatherQuiet)
	}
	isFirst := s.held == nil
	if s.held = &e; isFirst && !now.Before(l.dueLocked(s)) {
		l.takeLocked(s, now)
		return true
	}
	return false
}

// dueLocked returns when the held event of a source may be kept.
func (l *limiter) dueLocked(s *source) time.Time {
	due := later(s.gathered, s.tokens.nextAt(sourceRate))
	if s.held.Group != "" {
		return later(due, l.groups.nextAt(groupsRate))
	}
	return due
}

func (l *limiter) takeLocked(s *source, now time.Time) timeline.Event {
	e := *s.held
	s.held = nil
	if s.tokens.take(sourceRate, now); e.Group != "" {
		l.groups.take(groupsRate, now)
	}
	return e
}

// release returns the held events that are due, or all of them, and how long it takes until it
// should be called again.
func (l *limiter) release(now time.Time, all bool) (due []timeline.Event, wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait = sourceRate.interval
	for key, s := range l.sources {
		switch {
		case s.held == nil && now.After(time.Time(s.tokens)):
			delete(l.sources, key)
		case s.held == nil:
		case all || !now.Before(l.dueLocked(s)):
			due = append(due, l.takeLocked(s, now))
		default:
			wait = min(wait, l.dueLocked(s).Sub(now))
		}
	}
	slices.SortFunc(due, func(a, b timeline.Event) int { return a.Time.Compare(b.Time) })
	if l.dropped > 0 && (all || now.Sub(l.droppedSince) >= dropsInterval) {
		due = append(due, timeline.Event{Time: now, Began: l.droppedSince, Kind: timeline.Dropped,
			Summary: "Too many groups had events at once: " + humanize.Plural(l.dropped, "event") + " dropped"})
		l.dropped, l.droppedSince = 0, time.Time{}
	}
	return due, wait
}
