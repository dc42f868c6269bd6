package status

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/audit"
	"ottla/internal/audit/timeline"
	"ottla/internal/audit/trail"
	"ottla/internal/base/sleep"
	"ottla/internal/broker/lifecycle"
	"ottla/internal/coordinator"
	"ottla/internal/observe/health"
)

// A problem gets an event when it begins, and one when it ends. Whether it has begun is read from
// the stored events, which outlast a restart and reach the next active controller. So the nodes
// only have to agree on who records what:
//
//   - A problem of the cluster, which every node sees, is recorded by the active controller.
//   - A problem of a group is recorded by its coordinator.
//   - Any other is recorded by the node that has it.

const (
	// confirmAfter is how long a problem has to be there, or gone, to get an event. The event has
	// the time of the first look. Shorter ones are part of each start and each new topic.
	confirmAfter = 2 * time.Second
	// inheritedWait replaces it for the end of a problem that this process has not seen. After a
	// start it takes that long to find most problems again. Those of the cluster are in the
	// metadata, or show in the first election timeout.
	inheritedWait, inheritedClusterWait = 30 * time.Second, 5 * time.Second
	// connectWait is how long after its start a node may be without a controller, and record no
	// event. An election and authentication take many round trips, which are seconds between
	// regions.
	connectWait = 20 * time.Second
	// flickerGap is how long a problem that is not confirmed yet may be gone, and keep its time.
	flickerGap = 5 * time.Second
	// effectsWithin is how much later than the first problem of a culprit another may begin, and be
	// taken for a part of the same incident. A later one is news: a second disk may have stalled.
	effectsWithin = time.Minute
	// looksShare is the most of the time that looks may take, apart from one in each lookInterval.
	looksShare = 0.01

	// The id of a problem begins with one of these, unless its node records it.
	clusterPrefix, groupPrefix = "cluster-", "group-"
)

// LookSoon says that the node's problems may have changed. It does not block.
func (r *Reporter) LookSoon() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// Watch looks at the node's health until ctx ends. So problems and duties are dated although nobody
// asks, and problems get their events. It waits for no disk.
func (r *Reporter) Watch(ctx context.Context) error {
	recorder := problemRecorder{node: r.view.NodeID, events: r.o.Events, started: time.Now()}
	next := time.NewTimer(0) // soon after the start there is more to find
	defer next.Stop()
	for rest := time.Second; sleep.For(ctx, rest) == nil; {
		select {
		case <-next.C:
		case <-r.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		began, interval := time.Now(), lookInterval
		if recorder.update(r.look()) {
			interval = confirmAfter
		}
		next.Reset(interval)
		rest = min(max(time.Second, time.Duration(float64(time.Since(began))/looksShare)), lookInterval)
	}
	return ctx.Err()
}

// A look is what a node has found at a moment.
type look struct {
	at       time.Time
	problems []health.Problem
	isActive bool // the node is the active controller
	// isPartial says that its broker starts or stops, and so does not know all its problems.
	isPartial bool
	// coordinator returns the broker that coordinates a group, or -1, and whether it has the
	// events of all nodes.
	coordinator func(group string) (id int32, hasAll bool)
}

func (r *Reporter) look() look {
	f := r.facts()
	l := look{at: time.Now(), isPartial: f.State != "" && f.State != lifecycle.StateRunning.String()}
	img := r.view.Image()
	l.coordinator = func(group string) (int32, bool) {
		id := coordinator.OfGroup(img, group)
		return id, id < 0 || img.Controller(id) != nil // without one, the problem waits for the next
	}
	if r.o.Controller != nil {
		_, l.isActive = r.o.Controller.Controller().Active()
	}
	if l.isActive { // health leaves these to the brokers
		f.Settings = r.faulty.get(img, r.view.Config(), r.findFaultySettings)
	}
	l.problems = health.Problems(f)
	r.diary.Date(l.problems, l.at)
	return l
}

// A problemRecorder records the beginnings and ends of problems. One goroutine uses it.
type problemRecorder struct {
	node    int32
	events  *trail.Events
	started time.Time
	// watched has the problems that this node sees, or has to end, by id.
	watched map[string]*watchedProblem
}

type watchedProblem struct {
	// The first looks since which it has been there, or has been gone. One of them is zero.
	seen, gone  time.Time
	first       time.Time // its beginning, before any flicker
	isInherited bool      // this process has not seen it
	wasOpen     bool      // its beginning has had an event
}

// noteGone notes that a look has not found the problem, and returns for how long none has.
func (w *watchedProblem) noteGone(now time.Time) time.Duration {
	w.seen, w.gone = time.Time{}, cmp.Or(w.gone, now)
	return now.Sub(w.gone)
}

// update records what a look confirms. It reports whether the next look should be soon: a change
// is not confirmed yet, or a critical problem may end.
func (p *problemRecorder) update(l look) (soon bool) {
	last := p.events.LastOfProblems()
	present, watched := p.present(l, last), map[string]*watchedProblem{}
	for _, id := range slices.Sorted(maps.Keys(present)) {
		e, w := present[id], p.watched[id]
		if w == nil || w.isInherited {
			w = &watchedProblem{first: e.Time}
		}
		w.seen, w.gone, w.wasOpen = cmp.Or(w.seen, l.at), time.Time{}, w.wasOpen || last[id].IsOpen
		watched[id], soon = w, soon || e.Severity == timeline.Critical
		isNews := !last[id].IsOpen || e.Severity == timeline.Critical && last[id].Event().Severity != timeline.Critical
		switch {
		case !isNews:
		case l.at.Sub(w.seen) < confirmAfter, e.Cause == string(health.NoController) && l.at.Sub(p.started) < connectWait:
			soon = true
		default:
			// If it was open, it has become critical, or the store has evicted its beginning. With
			// the old time it would be evicted again at once, and be recorded at each look.
			if e.Time = w.first; w.wasOpen {
				e.Time = l.at
			}
			// An event from before the retention, or before the last end, would not open the
			// problem.
			e.Time = latest(e.Time, l.at.Add(-p.events.Retention()/2), last[id].Time.Add(time.Millisecond))
			p.events.Record(e)
			w.wasOpen = true
		}
	}
	for _, id := range slices.Sorted(maps.Keys(last)) {
		if w := p.watched[id]; watched[id] == nil && p.hasToEnd(id, last[id], l) {
			if w, soon = cmp.Or(w, &watchedProblem{isInherited: true}), true; !p.end(id, w, last[id], l.at) {
				watched[id] = w
			}
		}
	}
	for id, w := range p.watched {
		if present[id].Problem == "" && !last[id].IsOpen && w.noteGone(l.at) < flickerGap {
			watched[id], soon = w, true
		}
	}
	p.watched = watched
	return soon
}

// present returns the beginnings of the problems that this node sees and records, by id. Those of
// one cause are joined, as in health's commands. One that has begun by itself stays, so that it
// does not end before it is over.
func (p *problemRecorder) present(l look, last map[string]trail.LastOfProblem) map[string]timeline.Event {
	var own []health.Problem
	present, since, earliest := map[string]timeline.Event{}, map[string]time.Time{}, map[string]time.Time{}
	for _, problem := range l.problems {
		e, ok := p.beginning(&problem)
		if !ok || !l.isActive && strings.HasPrefix(e.Problem, clusterPrefix) {
			continue
		}
		own, since[e.Problem] = append(own, problem), e.Time
		if last[e.Problem].IsOpen {
			present[e.Problem] = e
		}
		if first, ok := earliest[problem.Culprit]; !ok || e.Time.Before(first) {
			earliest[problem.Culprit] = e.Time
		}
	}
	for i := range own {
		if own[i].Since.Sub(earliest[own[i].Culprit]) > effectsWithin {
			own[i].Culprit = ""
		}
	}
	for _, problem := range health.JoinCauses(own) {
		e, _ := p.beginning(&problem)
		e.Time = since[e.Problem] // a duty is dated by its last advance, which was before the cause
		present[e.Problem] = e
	}
	return present
}

// hasToEnd reports whether it is this node's task to end a problem that it does not see.
func (p *problemRecorder) hasToEnd(id string, last trail.LastOfProblem, l look) bool {
	switch {
	case !last.IsOpen:
		return false
	case strings.HasPrefix(id, clusterPrefix):
		return l.isActive
	case l.isPartial:
		return false
	case strings.HasPrefix(id, groupPrefix):
		// A coordinator that is only a broker does not know what its predecessor has recorded.
		if coordinator, hasAll := l.coordinator(last.Event().Group); coordinator == p.node || hasAll {
			return coordinator == p.node
		}
	}
	return last.RecordedBy == p.node || p.watched[id] != nil
}

// end records the end of a problem once that is confirmed. It reports whether it did.
func (p *problemRecorder) end(id string, w *watchedProblem, last trail.LastOfProblem, now time.Time) bool {
	wait := confirmAfter
	if w.isInherited {
		if wait = inheritedWait; strings.HasPrefix(id, clusterPrefix) {
			wait = inheritedClusterWait
		}
	}
	if w.noteGone(now) < wait {
		return false
	}
	e := last.Event()
	e.Kind, e.Severity, e.Summary, e.Details = timeline.ProblemEnded, timeline.Info, "Ended: "+e.Summary, ""
	e.Began, e.Time = e.Time, latest(p.endOf(&e, w.gone), e.Time.Add(time.Millisecond))
	p.events.Record(e)
	return true
}

// endOf returns when a problem has ended that was found gone at a time. Health knows only after a
// while that a group has stopped rebalancing, so that problem ends with the last such rebalance.
func (p *problemRecorder) endOf(began *timeline.Event, gone time.Time) time.Time {
	if began.Cause != string(health.GroupRebalancing) || began.Group == "" {
		return gone
	}
	f := timeline.Filter{Group: began.Group, Kinds: []timeline.Kind{timeline.Rebalance}, Since: began.Time, Until: gone}
	for _, e := range p.events.Select(f, timeline.Unrestricted, math.MaxInt).Events {
		if e.Group == began.Group && e.Severity != timeline.Info {
			return e.Time
		}
	}
	return gone
}

// beginning returns the event with which a problem begins. It returns false for those that the
// events of nodes tell better: that the node's own broker is not in service, a demotion, and an
// eviction.
func (p *problemRecorder) beginning(problem *health.Problem) (timeline.Event, bool) {
	if problem.Kind == health.NotInService && problem.Subject() == "" || problem.Kind == health.BrokerSick && problem.Severity == health.Warning {
		return timeline.Event{}, false
	}
	e := timeline.Event{Time: problem.Since, Kind: timeline.ProblemBegan, Severity: timeline.Severity(problem.Severity), Cause: string(problem.Kind),
		Summary: problem.What, Details: problem.Means, Group: problem.OnlyGroup()}
	if topic := cmp.Or(problem.Topic, problem.OnlyTopic()); topic != "" {
		e.Topics = []timeline.Topic{{Name: topic}}
	}
	prefix := clusterPrefix
	switch other, isOfOther := problem.OtherNode(); {
	case isOfOther:
		e.Nodes = []int32{other}
	case strings.HasPrefix(e.Cause, "group_") && e.Group != "" && e.Group == audit.Sanitize(e.Group):
		prefix = groupPrefix // the stored name tells its coordinator
	case problem.OfNode:
		prefix, e.Nodes = fmt.Sprintf("node%d-", p.node), []int32{p.node}
	case problem.Kind == health.NoController:
		prefix = "quorum-"
	}
	// The subject may name a topic, which not every reader of the event may know.
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %q %q", problem.Kind, problem.Subject(), e.Group))
	e.Problem = fmt.Sprintf("%s%x", prefix, sum[:8])
	return e, true
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
