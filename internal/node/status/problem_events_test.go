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
	)
	type phase struct {
		seconds  int
		leader   int32 // the active controller and the coordinator
		problems [2][]health.Problem
		restart  bool
	}
	on := func(node int, p health.Problem) (of [2][]health.Problem) { of[node] = []health.Problem{p}; return of }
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
