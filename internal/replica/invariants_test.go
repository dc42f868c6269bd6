package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/replica/state"
	_ "ottla/test/assertions"
)

// violationOf returns the text of the panic of do, or "".
func violationOf(do func()) (text string) {
	defer func() {
		if cause := recover(); cause != nil {
			text = fmt.Sprint(cause)
		}
	}()
	do()
	return ""
}

// leadThreeRecords returns a leader that has three records, of which two are committed.
func leadThreeRecords(t *testing.T) (*fixture, *Partition) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	for range 3 {
		f.append(p, "x")
	}
	f.fetch(p, 2, 2, 0)
	return f, p
}

func TestInvariantsAreChecked(t *testing.T) {
	publish := func(p *Partition) { p.watermarks.publishBoundsLocked(new(wakes)) }
	for rule, change := range map[string]func(*Partition){
		"serves if it has caught up":          func(p *Partition) { p.hideLocked(p.mu.target, ErrOpening) },
		"see the current log and leadership":  func(p *Partition) { p.mu.since++ },
		"see the current high watermark":      func(p *Partition) { p.mu.state.Truncated(1) },
		"only a truncation moves":             func(p *Partition) { p.mu.state.Truncated(1); publish(p) },
		"is at most the log end offset":       func(p *Partition) { p.mu.state.StartedAt(4); publish(p) },
		"has the committed records":           func(p *Partition) { p.mu.state.StartedAt(3); publish(p) },
		"a wait ends when the durable offset": func(p *Partition) { p.watermarks.waiters.add(&Waiter{offset: 2, wake: func() {}}) },
	} {
		t.Run(rule, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, p := leadThreeRecords(t)
				synctest.Wait()
				p.mu.Lock()
				change(p)
				if got := violationOf(p.mu.Unlock); !strings.Contains(got, rule) {
					t.Errorf("the violation is %q", got)
				}
				p.mu.CheckOnUnlock(nil)
			})
		})
	}
}

func TestTruncationKeepsCommittedRecords(t *testing.T) {
	mirrored := func(phase protocol.MirrorPhase, cut int64) *metadata.Partition {
		return &metadata.Partition{Mirrored: &metadata.Mirrored{Phase: phase, Cut: cut}}
	}
	for name, c := range map[string]struct {
		truncation
		violates, marks bool
	}{
		"uncommitted records":           {truncation: truncation{reason: startMoved, offset: 2}},
		"a restart after the end":       {truncation: truncation{reason: startMoved, offset: 5, restart: true}},
		"a restart within the log":      {truncation: truncation{reason: startMoved, offset: 1, restart: true}, violates: true},
		"a new copy":                    {truncation: truncation{reason: copyAgain, restart: true}, marks: true},
		"a new copy after the end":      {truncation: truncation{reason: copyAgain, offset: 3, restart: true}},
		"a clean election":              {truncation: truncation{reason: storeDiffers, offset: 1, target: &metadata.Partition{}}, violates: true},
		"the cut of a reversal":         {truncation: truncation{reason: mirrorEnds, offset: 1, target: mirrored(protocol.PhaseTruncating, 1)}},
		"an offset of its own":          {truncation: truncation{reason: mirrorEnds, target: mirrored(protocol.PhaseTruncating, 1)}, violates: true},
		"compaction, during a reversal": {truncation: truncation{reason: compactedBeyondCut, target: mirrored(protocol.PhaseTruncating, 1)}},
		"compaction, after it":          {truncation: truncation{reason: compactedBeyondCut, target: mirrored(protocol.PhaseMirroring, 0)}, violates: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, p := leadThreeRecords(t)
				synctest.Wait()
				p.following <- struct{}{}
				defer func() { <-p.following }()
				got := violationOf(func() { f.ok(p.watermarks.truncateLog(p.view.Load().log, c.truncation)) })
				if strings.Contains(got, "keeps its committed records") != c.violates || p.Integrity().Incomplete != c.marks {
					t.Errorf("the violation is %q; the log is incomplete: %t", got, p.Integrity().Incomplete)
				}
				if end := p.LogEndOffset(); !c.violates && (end != c.offset || p.HighWatermark() > end || p.DurableOffset() > end) {
					t.Errorf("the log ends at %d, with high watermark %d and durable offset %d", end, p.HighWatermark(), p.DurableOffset())
				}
			})
		})
	}
}

// TestNoWaitAfterResignation: a controlled shutdown names the new leader's epoch while the replica
// is yet to follow. Nothing would end that wait.
func TestNoWaitAfterResignation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p := leadThreeRecords(t)
		synctest.Wait()
		p.following <- struct{}{}
		defer func() { <-p.following }()
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
		var w Waiter
		if over := p.awaitReplicated(&w, func() {}); !over || !errors.Is(w.err, ErrOpening) || p.mu.state.Role() != state.Leader {
			t.Errorf("the wait is over: %t, with error %v", over, w.err)
		}
	})
}
