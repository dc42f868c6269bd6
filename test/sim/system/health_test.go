//go:build slow

package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/observe/health"
)

// This is the oracle for P5 of the fault model. It looks at health throughout each run:
//
//   - A client that gets nowhere for clientLimit needs a critical problem. See client.noteAttempt.
//   - Work that is due and stands still for backgroundLimit needs a problem that names or explains
//     it. See backlog_test.go.
//   - No duty is called stalled without a fault, or for longer than patience after one. A slow disk
//     or link is no fault here, and neither is a throttle.
//   - Until the first fault or slowdown, no partition is called offline or under-replicated,
//     whatever is moved, and no topic is said to be missing.
//
// Only requests and files say what stands still, never the reports of the duties.

const (
	clientLimit     = 30 * time.Second
	backgroundLimit = 5 * time.Minute
	healthInterval  = 5 * time.Second // between two looks at health
)

// clientDuties are those that clients wait for.
var clientDuties = []duty.Name{duty.Commit, duty.DiskWrite, duty.DiskRead, duty.RemoteRead, duty.TxnMarkers}

// saturatedDelay is the most that a disk without a fault adds to each operation. Rolling a segment
// takes a dozen of them, so on slower disks clients do wait for as long as health reports.
const saturatedDelay = 50 * time.Millisecond

// slowdowns are the faults under which all work still advances.
var slowdowns = []string{"slow-disk", "slow-reads", "cold-reads", "latency"}

// A healthWatch is what the oracle remembers of the health of a cluster.
type healthWatch struct {
	mu       sync.Mutex
	critical time.Time // when health last had a critical problem
	summary  string    // of the last look
	// backlog has since when each piece of work has stood still, without a word from health.
	backlog map[dueWork]time.Time
	queues  []*failingQueue // whose workers run
	// processes are those of the first look. disturbed says that one has ended or not responded
	// since, or that there has been a fault or slowdown.
	processes map[int32]*process
	disturbed bool
}

// A finding is a problem, and the node that reports it.
type finding struct {
	health.Problem
	node int32
}

func (f finding) String() string {
	return fmt.Sprintf("node %d reports %s (%s): %s. %s", f.node, f.Kind, f.Severity, f.What, f.Means)
}

func (f finding) isStall() bool { return f.Duty != "" }

// summarize returns the critical problems and the stalled duties, for the trace.
func summarize(found []finding) string {
	var names []string
	for _, f := range found {
		if f.Severity == health.Critical || f.isStall() {
			names = append(names, fmt.Sprintf("%s at node %d", cmp.Or(string(f.Duty), string(f.Kind)), f.node))
		}
	}
	return strings.Join(names, ", ")
}

// clusterHealth returns what `ottla cluster health` would, with the kinds that its requests lack.
// No time passes. As in the command, the first broker that responds speaks for the cluster, and
// other nodes only tell of missing voters.
func (c *cluster) clusterHealth() (found []finding) {
	told := false
	for _, m := range c.machines {
		if !m.responds() {
			if m.isBroker() {
				found = append(found, finding{health.Unanswered(m.id, errNoResponse, time.Now()), m.id})
			}
			continue
		}
		for _, p := range m.problems() {
			if m.isBroker() && (p.OfNode || !told) || p.Kind == health.ControllerGone {
				found = append(found, finding{p, m.id})
			}
		}
		told = true
	}
	return found
}

// responds reports whether a node has started, and clients reach it.
func (m *machine) responds() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process != nil && m.process.node != nil && m.faults.paused == 0 && m.faults.staleName == 0
}

// watchHealth judges the health of all clusters until stop is called.
func (x *execution) watchHealth() (stop func()) {
	ctx, cancel := context.WithCancel(x.ctx)
	var watchers sync.WaitGroup
	repeat := func(r *run, interval time.Duration, look func()) {
		watchers.Go(func() {
			for sleep.For(ctx, max(interval, r.jumpLeft())) == nil {
				look()
			}
		})
	}
	for _, r := range x.runs {
		repeat(r, max(healthInterval, r.longestTaskInterval()/5), r.lookAtHealth) // seldom in simulated weeks
		repeat(r, max(backlogInterval, r.longestTaskInterval()), r.lookAtBacklog)
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

// lookAtHealth notes what health says now, and fails the run for an alarm that it must not raise.
func (r *run) lookAtHealth() {
	found, w := r.clusterHealth(), &r.health
	w.mu.Lock()
	if slices.ContainsFunc(found, func(f finding) bool { return f.Severity == health.Critical }) {
		w.critical = time.Now()
	}
	for work := range w.backlog {
		if slices.ContainsFunc(found, work.isNamedBy) {
			w.backlog[work] = time.Now()
		}
	}
	changed := w.summary != summarize(found)
	w.summary = summarize(found)
	w.mu.Unlock()
	if changed {
		r.logf("health: %s", cmp.Or(summarize(found), "no problem"))
	}

	if r.isObstructed() {
		r.obstruct(0)
	}
	r.mu.Lock()
	isCalm := r.obstacles == 0 && time.Since(r.lastObstacle) > patience+r.longestTaskInterval() // for the next attempt
	r.mu.Unlock()
	isUndisturbed := r.isUndisturbed()
	for _, f := range found {
		switch {
		case isUndisturbed && slices.Contains(needFault, f.Kind):
			r.fail("false-alarm", "there has been no fault, but %v", f)
		case internalFirst.MatchString(f.Means):
			r.fail("diagnosis", "an internal topic is named before a user's: %v", f)
		case !f.isStall():
		case f.Unready:
			r.fail("stall-unready", "a stalled duty fails /readyz: %v", f)
		case f.Severity != health.Critical && slices.Contains(clientDuties, f.Duty):
			r.fail("stall-unreported", "clients wait for this duty, so it is critical: %v", f)
		case isCalm && r.isWithinModel():
			r.fail("stall-without-fault", "there has been no fault for at least %v, but %v", min(patience, time.Since(r.began)), f)
		}
	}
}

// needFault are the kinds of problems that no command may cause. A setting that keeps a topic from
// being created counts as a fault.
var needFault = []health.Kind{health.Offline, health.UnderReplicated, health.TopicNotCreated}

// internalFirst matches a list of partitions in which one of a plan's topics follows an internal
// one.
var internalFirst = regexp.MustCompile(`\b__\w+-\d+, [a-z]\w*-\d+`)

// isUndisturbed reports whether the run has had neither a fault nor a slowdown so far.
func (r *run) isUndisturbed() bool {
	r.mu.Lock()
	disturbed := r.faults > 0 || !r.lastFault.IsZero() || !r.lastObstacle.IsZero()
	r.mu.Unlock()
	processes := map[int32]*process{}
	for _, m := range r.machines {
		processes[m.id], disturbed = m.currentProcess(), disturbed || !m.responds()
	}
	w := &r.health
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.processes == nil {
		w.processes = processes
	}
	w.disturbed = w.disturbed || disturbed || !maps.Equal(w.processes, processes)
	return !w.disturbed
}

// awaitMissingTopic asks for a topic that the cluster's settings keep from being created, "for"
// some time, as a producer does. Health has to name the topic and the "setting" within clientLimit.
func awaitMissingTopic(r *run, s step) {
	defer r.beginFault()()
	c, name := r.newClient(), "missing"
	defer c.close()
	isNamed := func(f finding) bool {
		return f.Severity == health.Critical && strings.Contains(f.Means, name) && strings.Contains(f.Means, s.text("setting"))
	}
	for began := time.Now(); time.Since(began) < s.duration("for") && r.sleep(time.Second); {
		_, _ = callAny[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}})
		if time.Since(began) > clientLimit && !slices.ContainsFunc(r.clusterHealth(), isNamed) {
			r.fail("stall-unreported", "%v: after %v health has %v", s, time.Since(began), r.clusterHealth())
		}
	}
}

// obstruct changes the number of faults that may stop work, and notes that there has just been one.
func (x *execution) obstruct(by int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.obstacles, x.lastObstacle = x.obstacles+by, time.Now()
}

// isObstructed reports whether a machine or a link has a fault other than a short delay. It also
// finds the faults of the operations that run at rest, which call no beginFault.
func (x *execution) isObstructed() bool {
	for _, m := range x.allMachines() {
		m.mu.Lock()
		f := m.faults
		m.mu.Unlock()
		if f != (machineFaults{readDelay: f.readDelay, diskDelay: f.diskDelay, lastFull: f.lastFull}) || max(f.readDelay, f.diskDelay) > saturatedDelay {
			return true
		}
	}
	return x.runs[0].net.hasCut()
}

// isWithinModel reports whether all clusters have had only ordinary faults. After others, work may
// wait for an administrator.
func (x *execution) isWithinModel() bool {
	return !slices.ContainsFunc(x.runs, func(r *run) bool { return r.history.isBeyondBudget() || r.history.hasUncleanElection() })
}

// awaitNoStall waits until health calls no duty stalled.
func (r *run) awaitNoStall() {
	_ = r.retry("have health clear", func() error {
		found := r.clusterHealth()
		if i := slices.IndexFunc(found, finding.isStall); i >= 0 && r.isWithinModel() {
			return errors.New(found[i].String())
		}
		return nil
	})
}

// An attempt is what a client asks of a partition.
type attempt struct {
	partition *partition
	offset    int64 // of a fetch, or writing
}

const writing = -1 // with acks=all

func (a attempt) String() string {
	if a.offset == writing {
		return fmt.Sprint("write to ", a.partition)
	}
	return fmt.Sprintf("read offset %d of %v", a.offset, a.partition)
}

// A standstill is the same attempt, made again and again in vain.
type standstill struct {
	attempt
	since, last time.Time // when the first began, and the last ended
	// See client.noteFelt.
	paused      *machine
	pausedSince time.Time
	isExplained bool
}

// longestPause is the most time between two attempts of a client that keeps trying.
const longestPause = 2 * time.Second

// noteAttempt takes the outcome of an attempt that has just ended. A refusal is a response like any
// other. It fails the run if the client has stood still for clientLimit, and health has had no
// critical problem in that time.
func (c *client) noteAttempt(a attempt, began time.Time, err error) {
	s := &c.standstill
	if err == nil || errors.As(finalIfRefused(err), new(finalError)) || errors.Is(err, kerr.OffsetOutOfRange) {
		if s.attempt == a {
			*s = standstill{}
		}
		return
	}
	if s.attempt != a || began.Sub(s.last) > longestPause || slices.ContainsFunc(c.machines, (*machine).outlastsClients) {
		*s = standstill{attempt: a, since: began}
	}
	s.last = time.Now()
	c.noteFelt(s)
	unreportedFor := func() time.Duration {
		c.health.mu.Lock()
		defer c.health.mu.Unlock()
		return min(time.Since(s.since), time.Since(c.health.critical))
	}
	if unreportedFor() > healthInterval {
		c.lookAtHealth()
	}
	if unreportedFor() > clientLimit && c.isWithinModel() {
		c.fail("stall-unreported", "client %d has tried to %v for %v, and health has had no critical problem for %v: %v; it has %v",
			c.number, a, time.Since(s.since), clientLimit, err, c.clusterHealth())
	}
}

var (
	errNoRecords     = errors.New("the response has no records, below the last stable offset")
	errAwaitsMarkers = errors.New("the last stable offset is at a committed transaction")
)

// whyEmpty returns an error if a response lacks records that a read_committed consumer is owed.
func (c *client) whyEmpty(p *partition, f fetched) error {
	isCommitted := func(e *entry) bool { return e.offset == f.lastStable && e.txn != nil && e.txn.outcome == committed }
	switch {
	case f.to > f.from || f.from >= f.highWatermark:
		return nil
	case f.from < f.lastStable:
		return errNoRecords
	case get(c.history, func() bool { return p.mirrored == nil && slices.ContainsFunc(p.entries, isCommitted) }):
		return errAwaitsMarkers
	}
	return nil
}
