//go:build slow

package system

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/duty"
	"ottla/internal/observe/health"
)

// These operations give the oracle of health_test.go time to see a stall, and show that a script
// has met the stall that it is about.

// idle lets the time "for" pass in a cluster at rest. Work that faults have stopped permanently
// then shows, and so does a duty that takes itself for due.
func idle(r *run, s step) { r.leaveForRest(func() { r.sleep(s.duration("for")) }) }

// expectWrites writes a batch with values of "bytes" to a topic each second, "for" some time. None
// may take longer than "within".
func expectWrites(r *run, s step) {
	p, to := r.newProducer(s), r.topic(s.text("topic")).partition(0)
	defer p.close()
	r.during(s, time.Second, func() bool {
		if took := p.timeWrite(to); took > s.duration("within") {
			r.fail("stall", "%v takes a write after %v; want at most %v", to, took, s.duration("within"))
		}
		return true
	})
}

// expectStall waits until health calls a "duty" stalled, or has a problem of another "kind". The
// step starts when the work stops. The text of the problem has to contain "names". It has to stay
// until the step has lasted "for" some time, and then to clear.
func expectStall(r *run, s step) {
	name, limit := duty.Name(s.text("duty")), backgroundLimit
	if name == "" || name == duty.Open || slices.Contains(clientDuties, name) {
		limit = clientLimit
	}
	find := func() (finding, bool) {
		for _, f := range r.clusterHealth() {
			if f.Duty == name && (name != "" || f.Kind == health.Kind(s.text("kind"))) {
				return f, true
			}
		}
		return finding{}, false
	}
	began := time.Now()
	f, ok := find()
	for ; !ok && time.Since(began) < limit && r.sleep(time.Second); f, ok = find() {
	}
	if !ok || !strings.Contains(f.What+f.Means, s.text("names")) {
		r.fail("stall-unreported", "%v: after %v health has %v", s, time.Since(began), r.clusterHealth())
		return
	}
	r.logf("after %v %v", time.Since(began), f)
	if name != "" {
		r.checkStallShown(f)
	}
	for time.Since(began) < s.duration("for") && r.sleep(time.Second) {
		if _, ok := find(); !ok {
			r.fail("stall-unreported", "%v: the work still stands, but after %v health has %v", s, time.Since(began), r.clusterHealth())
		}
	}
	_ = r.retry(fmt.Sprint("clear ", f), func() error {
		if _, ok := find(); ok {
			return errors.New("health still has it")
		}
		return nil
	})
	r.logf("health has cleared")
}

// checkStallShown checks what an operator and an orchestrator get for a stalled duty.
func (r *run) checkStallShown(f finding) {
	if err := r.machine(f.node).node().Live(); err != nil {
		r.fail("stall-unready", "/livez fails with %q, while %v", err, f)
	}
	hasOtherCause := slices.ContainsFunc(r.clusterHealth(), func(f finding) bool { return f.Severity == health.Critical && !f.isStall() })
	_ = r.retry("run the commands", func() error {
		return r.adminCommand(func(c *admin.Cluster) error {
			h, err := c.Health(r.ctx)
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(h.Problems, func(p health.Problem) bool { return strings.Contains(p.What+p.Means, f.What) }) || h.Healthy && f.Severity == health.Critical {
				r.fail("stall-unreported", "%v, but `ottla cluster health` has %+v", f, h)
			}
			plan, err := admin.PlanRestart(r.ctx, c)
			if plan.Blocked != nil && !hasOtherCause {
				r.fail("stall-unready", "a stalled duty blocks a rolling restart: %v", plan.Blocked)
			}
			return err
		})
	})
}
