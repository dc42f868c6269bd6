//go:build slow

package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/base/sleep"
)

// patience is how long a request may keep failing after the last fault has ended.
const patience = 90 * time.Second

// An execution runs one plan in a synctest bubble. It ends at the first violation.
type execution struct {
	steps   []step // of the plan
	t       *testing.T
	ctx     context.Context // ends with the execution
	end     context.CancelFunc
	began   time.Time
	runs    []*run         // one for each cluster of the plan, in its order
	overdue sync.WaitGroup // the goroutines that wait for late responses
	// watchers are the clients that look at mirrors until stepsEnded is set.
	watchers   sync.WaitGroup
	calmEnds   sync.Once // see checkCalm
	formed     time.Time // when all nodes were first in service; zero if the steps began before
	stepsEnded atomic.Bool

	mu        sync.Mutex
	faults    int           // that last now, in any cluster
	lastFault time.Time     // when the last one ended
	skew      time.Duration // of the producers' clock
	jumpEnd   time.Time     // of the last clock jump
	clients   int           // made so far
	// obstacles are the faults that are no slowdowns. lastObstacle is zero before the first.
	obstacles    int
	lastObstacle time.Time
}

// A run is the part of an execution that concerns one cluster. Most plans have only one.
type run struct {
	*execution
	*cluster
	history *history
	budget  damageBudget
	topics  map[string]*topic // by name; constant once the steps start
	schemas *schemaHistory    // nil without a schema registry
	// mirror copies another cluster into this one; nil if none does. history.mu guards the field.
	mirror  *mirror
	audited bool
	samples []sample // by the operation measure
	health  healthWatch
	felt    feltFaults
}

// execute runs a plan, audits the clusters, and fails t with the first violation.
func execute(t *testing.T, p plan) {
	x := &execution{t: t, steps: p.steps, began: time.Now(), lastFault: time.Now()}
	x.ctx, x.end = context.WithCancel(context.Background())
	net, common := newNetwork(p.cluster), new(commonHistory)
	defer net.awaitStrays()
	for _, spec := range append([]args{p.cluster}, p.others...) {
		r := &run{execution: x, history: newHistory(common), topics: map[string]*topic{}}
		r.cluster = newCluster(spec, net, newSharedStore(), r)
		r.posts = p.posts()
		x.runs = append(x.runs, r)
	}
	for _, r := range x.runs {
		r.start()
		defer r.cluster.close()
	}
	defer x.overdue.Wait()
	stopWatching := x.watchHealth()
	defer stopWatching()
	defer x.end()

	first := x.runs[0]
	if !p.cluster.bool("forming") {
		first.awaitFirstStart()
		x.formed = time.Now()
	}
	for _, spec := range p.topics {
		first.topics[spec.text("name")] = newTopic(first, spec)
		for _, r := range x.runs[1:] {
			r.topics[spec.text("name")] = newAbsentTopic(r, spec)
		}
	}
	if first.registry {
		first.prepareRegistry()
	}
	x.perform(p.steps)
	x.checkCalm()
	x.stepsEnded.Store(true)
	x.watchers.Wait()
	x.inPhases((*run).audit, (*run).awaitNoStall, (*run).awaitEventsOfAbsences)
	stopWatching()
	x.inPhases((*run).checkConnectionsEnd, (*run).stopAll)
	common.settleCopies()
	for _, r := range x.runs {
		if x.ctx.Err() != nil {
			return
		}
		var torn *violation
		if r.mirror != nil {
			torn = r.mirror.checkTorn() // before the oracle learns further outcomes
		}
		if v := cmp.Or(r.history.judge(), torn); v != nil {
			r.fail(v.kind, "%s", v.detail)
		}
	}
	first.logf("%s", first.history.summary())
}

// awaitFirstStart waits until all nodes serve. A replica that a plan assigns to a broker before
// that would be missing without a fault.
func (r *run) awaitFirstStart() {
	_ = r.retry("start", func() error {
		if i := slices.IndexFunc(r.machines, func(m *machine) bool { return m.node() == nil }); i >= 0 {
			return fmt.Errorf("node %d has not started", r.machines[i].id)
		}
		return nil
	})
}

// inPhases calls each phase for all clusters before the next, until the execution ends.
func (x *execution) inPhases(phases ...func(*run)) {
	for _, phase := range phases {
		for _, r := range x.runs {
			if x.ctx.Err() == nil {
				phase(r)
			}
		}
	}
}

// perform starts each step at its time, and waits until all have ended.
func (x *execution) perform(steps []step) {
	var running sync.WaitGroup
	var now time.Duration
	latest := map[string]milestone{} // by verb
	for _, s := range steps {
		r := x.runOf(s.text("at"))
		r.sleep(s.at - now)
		now = s.at
		op, _ := operationOf(s.verb)
		before, waits := latest[s.text("since")]
		ended := make(chan struct{})
		latest[s.verb] = milestone{s.at, ended}
		perform := func() {
			defer close(ended)
			if waits {
				<-before.ended
				r.sleep(s.at - before.at)
			}
			if x.ctx.Err() != nil || !r.awaitTopics(s) {
				return
			}
			r.logf("step %v", s)
			if !slices.Contains(faultless, s.verb) {
				x.checkCalm()
			}
			if slices.Contains(slowdowns, s.verb) {
				defer r.beginSlowdown()()
			} else if op.class == faultOp || op.class == clockOp {
				defer r.beginFault()()
			}
			op.run(r, s)
		}
		switch op.class {
		case restOp:
			running.Wait()
			perform()
		case clockOp:
			perform()
		default:
			running.Go(perform)
		}
	}
	running.Wait()
}

// A milestone is a step that later ones may wait for, by their argument "since".
type milestone struct {
	at    time.Duration
	ended <-chan struct{}
}

// runOf returns the run of the cluster with a name. It panics if the plan has none.
func (x *execution) runOf(name string) *run {
	for _, r := range x.runs {
		if r.name == cmp.Or(name, firstCluster) {
			return r
		}
	}
	panic(fmt.Sprintf("the plan has no line: cluster name=%s", name))
}

// allMachines returns the machines of all clusters.
func (x *execution) allMachines() (all []*machine) {
	for _, r := range x.runs {
		all = append(all, r.machines...)
	}
	return all
}

// beginFault is beginSlowdown for a fault that may stop work, so that health may say so.
func (r *run) beginFault() (end func()) {
	endSlowdown := r.beginSlowdown()
	r.obstruct(1)
	return func() {
		r.obstruct(-1)
		endSlowdown()
	}
}

// beginSlowdown suspends the demand for progress until end is called.
func (r *run) beginSlowdown() (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.faults--
		r.lastFault = time.Now()
	}
}

// calmFor returns for how long there has been no fault.
func (r *run) calmFor() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.faults > 0 {
		return 0
	}
	return time.Since(r.lastFault)
}

// jumpLeft returns how much of a clock jump is still to pass. Clients sleep through it.
func (r *run) jumpLeft() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Until(r.jumpEnd)
}

// A finalError ends the attempts of run.retry.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// retry calls attempt until it returns nil or a finalError, and returns that. A cluster that keeps
// failing without a fault is a violation, unless damage has exceeded the budget. In both cases, and
// when the run has ended, retry returns the last error.
func (r *run) retry(what string, attempt func() error) error {
	began := time.Now()
	for backoff := 20 * time.Millisecond; ; backoff = min(2*backoff, 500*time.Millisecond) {
		err := attempt()
		if err == nil || errors.As(err, new(finalError)) {
			return err
		}
		stuck := min(r.calmFor(), time.Since(began))
		if r.history.isBeyondBudget() && stuck > patience/10 {
			return err
		}
		if stuck > patience && (stuck > patience+gapNoticed || !r.mayHaveGap()) {
			r.fail("stuck", "%s: no success in %v without a fault: %v", what, patience, err)
		}
		if !r.sleep(max(backoff, r.jumpLeft())) {
			return err
		}
	}
}

// during calls do again and again, with a pause after each call, for as long as the step's
// argument "for" says or until do returns false.
func (r *run) during(s step, pause time.Duration, do func() bool) {
	for end := time.Now().Add(s.duration("for")); time.Now().Before(end) && do() && r.sleep(pause); {
	}
}

// sleep waits, and reports whether the run goes on.
func (r *run) sleep(d time.Duration) bool {
	return sleep.For(r.ctx, max(d, time.Nanosecond)) == nil
}

// producerTime returns the time by the producers' clock.
func (r *run) producerTime() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Add(r.skew)
}

// logf adds a line to the trace of the run.
func (r *run) logf(format string, a ...any) {
	line := strings.ReplaceAll(strings.TrimSpace(fmt.Sprintf(format, a...)), "\n", "; ")
	fmt.Fprintf(r.t.Output(), "%8.3f %s%s\n", time.Since(r.began).Seconds(), when(len(r.runs) > 1, r.name+": "), line)
}

// warned keeps a node's warning: beyond the damage budget, loss has to be reported.
func (r *run) warned(line string) {
	r.history.update(func() { r.history.warnings = append(r.history.warnings, line) })
	if strings.Contains(line, "leads without metadata changes that are committed here") {
		r.giveUp("the quorum has lost committed metadata")
	}
}

// fail reports a violation and ends the run. kind is one word, by which the shrinker tells whether
// a smaller plan fails in the same way.
func (r *run) fail(kind, format string, a ...any) {
	r.mu.Lock()
	first := r.ctx.Err() == nil
	r.end()
	r.mu.Unlock()
	if first {
		r.logf("%s%s: %s%s", violationPrefix, kind, when(len(r.runs) > 1, "cluster "+r.name+": "), fmt.Sprintf(format, a...))
		r.t.Fail()
	}
}

// giveUp ends the execution without a verdict. It is for a step whose outcome the oracle has to
// know, and which damage beyond the budget has kept from ending.
func (r *run) giveUp(why string) {
	if !r.history.isBeyondBudget() {
		r.fail("stuck", "%s", why)
	}
	r.logf("%s, so the run ends here", why)
	r.end()
}

// targets returns the machines that an argument names now:
//
//	2               the node with this id
//	leader:a        the leader of partition 0 of topic a, as last seen by a client
//	follower:a      another replica of that partition
//	controller      the active controller
//	registry        the leader of _schemas, as last seen by a client
//	internal:NAME   the same for another internal topic
//	controllers, brokers, all
func (r *run) targets(s step, key string) []*machine {
	switch role, name, _ := strings.Cut(s.text(key), ":"); role {
	case "all":
		return r.machines
	case "brokers":
		return r.machines[:r.brokers]
	case "controllers":
		return r.voters()
	case "controller":
		return []*machine{r.activeController()}
	case "registry":
		return []*machine{r.registryLeader()}
	case "internal":
		return []*machine{r.leaderOf(name)}
	case "leader", "follower":
		state := r.history.lastSeen(r.topic(name).partition(0))
		candidates := state.replicasIn(role)
		return []*machine{r.machine(pick(s.rand(), candidates...))}
	}
	return []*machine{r.machine(int32(s.int(key)))}
}

// target returns the machine that the argument "node" names.
func (r *run) target(s step) *machine { return r.targets(s, "node")[0] }

// topic returns the topic of a name. It panics if the plan has none.
func (r *run) topic(name string) *topic {
	if r.topics[name] == nil {
		panic(fmt.Sprintf("the plan has no line: topic name=%s", name))
	}
	return r.topics[name]
}
