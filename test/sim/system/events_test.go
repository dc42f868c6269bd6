//go:build slow

package system

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/audit/timeline"
	"ottla/internal/observe/health"
)

// This is the oracle for the cluster's events. The README has its rules.

const (
	// feltLimit allows for the time that a problem needs to be confirmed.
	feltLimit = clientLimit + 5*time.Second
	// pausedLimit is longer than a broker's session, and than the wait for an active controller.
	pausedLimit = 15 * time.Second
)

// feltFaults are what the oracle remembers of the faults that clients have felt.
type feltFaults struct {
	mu sync.Mutex
	// absent has when an attempt last failed while a machine had no process.
	absent map[*machine]time.Time
}

// noteFelt takes a standstill whose attempt has just failed again.
func (c *client) noteFelt(s *standstill) {
	limit, allRun := feltLimit, true
	for _, m := range c.machines {
		if m.currentProcess() == nil {
			c.felt.noteAbsent(m)
		}
		m.mu.Lock()
		if m.isBroker() && m.faults.paused > 0 && s.pausedSince.IsZero() {
			s.paused, s.pausedSince = m, time.Now()
		} else if s.paused == m && m.faults.paused == 0 {
			s.paused, s.pausedSince = nil, time.Time{}
		}
		m.mu.Unlock()
		allRun = allRun && m.node() != nil
	}
	if s.paused != nil && time.Since(s.pausedSince) > pausedLimit {
		limit = pausedLimit
	}
	if s.isExplained || !allRun || time.Since(s.since) <= limit || !c.isWithinModel() {
		return
	}
	s.isExplained = slices.ContainsFunc(c.machines, func(m *machine) bool { return explains(m.events(), s.since) })
	if !s.isExplained {
		c.fail("no-event", "client %d has tried to %v for %v, and no node has an event of a failure", c.number, s.attempt, time.Since(s.since))
	}
}

func (f *feltFaults) noteAbsent(m *machine) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.absent == nil {
		f.absent = map[*machine]time.Time{}
	}
	f.absent[m] = time.Now()
}

// events returns those that a node has, the newest first; none if it is down.
func (m *machine) events() []timeline.Event {
	n := m.node()
	if n == nil {
		return nil
	}
	return n.History(timeline.Filter{Kinds: slices.DeleteFunc(slices.Clone(timeline.Kinds), func(k timeline.Kind) bool { return k == timeline.Change })})
}

// isFailure is false for the warnings of health: clients and settings can cause those.
func isFailure(e timeline.Event) bool {
	return e.Severity == timeline.Critical || e.Severity == timeline.Warning && e.Problem == "" && e.Group == ""
}

// explains reports whether events have a failure or a start since a time, or a critical problem
// that had not ended by then.
func explains(events []timeline.Event, since time.Time) bool {
	ended := map[string]bool{}
	for _, e := range events {
		switch isOld := e.Time.Before(since); {
		case !isOld && (isFailure(e) || e.Kind == timeline.NodeStarted), e.Problem != "" && isFailure(e) && !ended[e.Problem]:
			return true
		case isOld && e.Kind == timeline.ProblemEnded:
			ended[e.Problem] = true
		}
	}
	return false
}

// awaitEventsOfAbsences waits until each controller knows that the nodes have started again whose
// absence a client has felt.
func (r *run) awaitEventsOfAbsences() {
	r.felt.mu.Lock()
	absent := maps.Clone(r.felt.absent)
	r.felt.mu.Unlock()
	_ = r.retry("have an event for each node that was missed", func() error {
		for _, controller := range r.voters() {
			events := controller.events()
			for m, at := range absent {
				if events != nil && m.node() != nil && r.isWithinModel() && !slices.ContainsFunc(events, func(e timeline.Event) bool {
					return e.Kind == timeline.NodeStarted && e.RecordedBy == m.id && !e.Time.Before(at)
				}) {
					return fmt.Errorf("node %d has no event of the start of node %d", controller.id, m.id)
				}
			}
		}
		return nil
	})
}

// faultless are the operations that are known to cause no fault. Many others bring their own.
var faultless = strings.Fields(`write consume transact process commit group share trim configure delete-records compact reassign
	elect add-partition recreate move-dir quota acl user policy inspect audit-trail reset-group throttle balance`)

// checkCalm fails the run if a node has an event of a failure. Only its first call counts: that is
// before the first step that may cause a fault, or after the last step.
func (x *execution) checkCalm() {
	x.calmEnds.Do(func() {
		for _, r := range x.runs {
			for _, m := range r.machines {
				// An internal topic is under-replicated while a broker of a new cluster starts.
				events := slices.DeleteFunc(m.events(), func(e timeline.Event) bool {
					return e.Cause == string(health.UnderReplicated) && e.Time.Before(x.formed)
				})
				if i := slices.IndexFunc(events, isFailure); i >= 0 {
					r.fail("false-event", "there has been no fault, but node %d has the event %+v", m.id, events[i])
				}
			}
		}
	})
}
