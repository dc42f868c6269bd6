package status

import (
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/audit/timeline"
	"ottla/internal/audit/trail"
	"ottla/internal/base/sleep"
	"ottla/internal/observe/health"
)

// TestProblemEvents has two nodes look once a second. They share the events, as controllers do.
func TestProblemEvents(t *testing.T) {
	var (
		offline = health.Problem{Kind: health.Offline, Severity: health.Critical, What: "offline"}
		space   = health.Problem{Kind: health.LittleSpace, Severity: health.Warning, OfNode: true, What: "space"}
		full    = health.Problem{Kind: health.LittleSpace, Severity: health.Critical, OfNode: true, What: "full"}
		stuck   = health.Problem{Kind: health.GroupStuck, Severity: health.Warning, OfNode: true, What: "stuck", Path: "/groups/g"}
		churn   = health.Problem{Kind: health.GroupRebalancing, Severity: health.Warning, OfNode: true, What: "churn", Path: "/groups/g"}
		down    = health.Problem{Kind: health.BrokerFenced, Severity: health.Critical, What: "down", Culprit: "node 2"}
		lacking = health.Problem{Kind: health.UnderReplicated, Severity: health.Critical, What: "lacking", Culprit: "node 2"}
		evicted = health.Problem{Kind: health.BrokerSick, Severity: health.Warning, OfNode: true, What: "evicted", Culprit: "node 2"}
		failed  = health.Problem{Kind: health.LogDirFailed, Severity: health.Critical, OfNode: true, What: "failed", Culprit: "node 0"}
		stalled = health.Problem{Kind: health.BrokerSick, Severity: health.Critical, OfNode: true, What: "stalled", Culprit: "node 0"}
	)
	type phase struct {
		seconds  int
		leader   int32 // the active controller and the coordinator
		problems [2][]health.Problem
		restart  bool
	}
	on := func(node int, p ...health.Problem) (of [2][]health.Problem) { of[node] = p; return of }
	var none [2][]health.Problem
	both := [2][]health.Problem{{offline}, {offline}}
	for name, test := range map[string]struct {
		phases []phase
		want   string
	}{
		"too short": {[]phase{{1, 0, both, false}, {9, 0, none, false}}, ""},
		"an election and a restart": {[]phase{{5, 0, both, false}, {5, 1, both, false}, {4, 1, none, true}, {6, 1, both, false}, {5, 1, none, false}},
			"0 offline, 20 Ended: offline"},
		"gone with the controller": {[]phase{{5, 0, both, false}, {7, 1, none, false}}, "0 offline, 5 Ended: offline"},
		"gone with a restart":      {[]phase{{5, 1, on(0, space), false}, {40, 1, none, true}}, "0 space, 5 Ended: space"},
		"a flicker":                {[]phase{{1, 0, both, false}, {3, 0, none, false}, {5, 0, both, false}, {1, 0, none, false}, {5, 0, both, false}}, "0 offline"},
		"worse":                    {[]phase{{40, 0, on(0, space), false}, {5, 0, on(0, full), false}, {5, 0, on(0, space), false}}, "0 space, 40 full"},
		"another coordinator": {[]phase{{5, 0, on(0, stuck), false}, {10, 1, none, false}, {40, 1, on(1, stuck), false}, {5, 1, none, false}},
			"0 stuck, 55 Ended: stuck"},
		"outlasts its cause": {[]phase{{60, 0, on(0, churn), false}, {5, 0, none, false}}, "0 churn, 7 Ended: churn"},
		"one cause": {[]phase{{5, 0, on(0, down, lacking), false}, {1, 0, on(0, lacking), false}, {5, 0, none, false}},
			"0 down, so lacking, 5 Ended: down, so lacking"},
		"an effect before its cause": {[]phase{{5, 0, on(0, evicted, lacking), false}, {5, 0, on(0, down, lacking), false}, {5, 0, on(0, lacking), false}, {5, 0, none, false}},
			"0 lacking, 5 down, so lacking, 10 Ended: down, so lacking, 15 Ended: lacking"},
		"a later incident": {[]phase{{70, 0, on(0, failed), false}, {5, 0, on(0, failed, stalled), false}}, "0 failed, 70 stalled"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				discard, began := slog.New(slog.DiscardHandler), time.Now()
				events := trail.NewEvents(trail.EventsOptions{MaxBytes: 1 << 20, Retention: time.Hour, Lines: discard, Logger: discard})
				events.Record(timeline.Event{Time: began.Add(7 * time.Second), Kind: timeline.Rebalance, Group: "g", Severity: timeline.Warning})
				var recorders [2]problemRecorder
				var diaries [2]health.Diary
				for i, p := range test.phases {
					if i == 0 || p.restart {
						recorders = [2]problemRecorder{{node: 0, events: events}, {node: 1, events: events}}
					}
					for range p.seconds {
						for node := range recorders {
							problems := slices.Clone(p.problems[node])
							diaries[node].Date(problems, time.Now())
							recorders[node].update(look{at: time.Now(), problems: problems, isActive: int32(node) == p.leader,
								coordinator: func(string) (int32, bool) { return p.leader, true }})
						}
						if err := sleep.For(t.Context(), time.Second); err != nil {
							t.Fatal(err)
						}
					}
				}
				var got []string
				for _, e := range slices.Backward(events.Select(timeline.Filter{Kinds: []timeline.Kind{timeline.ProblemBegan, timeline.ProblemEnded}}, timeline.Unrestricted, math.MaxInt).Events) {
					got = append(got, fmt.Sprint(int(e.Time.Sub(began).Seconds()), " ", e.Summary))
				}
				if text := strings.Join(got, ", "); text != test.want {
					t.Errorf("the events are %q, want %q", text, test.want)
				}
			})
		})
	}
}

// TestEvictedProblemBeginsAgainOnce: other events have pushed out the beginning of a problem that
// lasts.
func TestEvictedProblemBeginsAgainOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		events := trail.NewEvents(trail.EventsOptions{MaxBytes: 8 << 10, Retention: 24 * time.Hour,
			Lines: slog.New(slog.NewTextHandler(&log, nil)), Logger: slog.New(slog.DiscardHandler)})
		recorder := problemRecorder{events: events}
		stuck := []health.Problem{{Kind: health.GroupStuck, Severity: health.Warning, OfNode: true, What: "stuck", Path: "/groups/g", Since: time.Now()}}
		watch := func(times int) {
			for range times {
				time.Sleep(time.Minute)
				recorder.update(look{at: time.Now(), problems: stuck})
			}
		}
		watch(2)
		for len(events.LastOfProblems()) > 0 {
			time.Sleep(time.Minute)
			events.Record(timeline.Event{Kind: timeline.Rebalance, Group: "g"})
		}
		watch(5)
		if lines, stored := strings.Count(log.String(), "kind=problem_began"), len(events.LastOfProblems()); lines != 2 || stored != 1 {
			t.Errorf("%d beginnings were logged, and %d problems are stored; want 2 and 1", lines, stored)
		}
	})
}
