package duty

import (
	"errors"
	"math"
	"testing"
	"time"
)

var errTest = errors.New("the store is down")

// stallsAfter looks at work once a second, and returns when it first is stalled; 0 if it is not
// within ten minutes.
func stallsAfter(due func(elapsed time.Duration) []Work) time.Duration {
	var w Watch
	for elapsed := time.Duration(0); elapsed <= 10*time.Minute; elapsed += time.Second {
		if len(w.Stalled(due(elapsed), time.Unix(0, 0).Add(elapsed))) > 0 {
			return elapsed
		}
	}
	return 0
}

func TestRule(t *testing.T) {
	always := func(w Work) func(time.Duration) []Work { return func(time.Duration) []Work { return []Work{w} } }
	for name, c := range map[string]struct {
		due  func(time.Duration) []Work
		want time.Duration
	}{
		"idle":                  {func(time.Duration) []Work { return nil }, 0},
		"a client waits":        {always(Work{Awaited: true}), 15 * time.Second},
		"it fails":              {always(Work{Err: errTest}), 15 * time.Second},
		"background":            {always(Work{}), 2 * time.Minute},
		"between passes":        {always(Work{Grace: 5 * time.Minute}), 7 * time.Minute},
		"without a next pass":   {always(Work{Grace: math.MaxInt64}), 0},
		"throttled":             {always(Work{Queued: true}), 0},
		"slow":                  {func(d time.Duration) []Work { return []Work{{Awaited: true, Progress: int64(d / (14 * time.Second))}} }, 0},
		"it stops":              {func(d time.Duration) []Work { return []Work{{Awaited: true, Progress: int64(min(d, time.Minute))}} }, 75 * time.Second},
		"it leaves its queue":   {func(d time.Duration) []Work { return []Work{{Awaited: true, Queued: d < time.Minute}} }, 75 * time.Second},
		"always new work":       {func(d time.Duration) []Work { return []Work{{Awaited: true, ID: d}} }, 0},
		"beside advancing work": {func(d time.Duration) []Work { return []Work{{Subject: "a"}, {Subject: "b", Progress: int64(d)}} }, 2 * time.Minute},
		"its error comes and goes": {func(d time.Duration) []Work {
			if d%(10*time.Second) == 0 {
				return []Work{{Err: errTest}}
			}
			return []Work{{}}
		}, 15 * time.Second},
		"due again and again": {func(d time.Duration) []Work {
			if d%(10*time.Second) == 0 {
				return nil
			}
			return []Work{{Awaited: true}}
		}, 0},
	} {
		if got := stallsAfter(c.due); got != c.want {
			t.Errorf("%s: stalled after %v, want %v", name, got, c.want)
		}
	}
}

func TestTask(t *testing.T) {
	for name, c := range map[string]struct {
		second func(task *Task, elapsed time.Duration) // what the owner does in each
		want   time.Duration
	}{
		"its loop has stopped": {func(*Task, time.Duration) {}, 3 * time.Minute},
		"it has nothing to do": {func(task *Task, _ time.Duration) { task.Begin(t.Context()); task.End(nil) }, 0},
		"it hangs": {func(task *Task, elapsed time.Duration) {
			if elapsed == 0 {
				task.Begin(t.Context())
			}
		}, 2 * time.Minute},
		"it waits for a throttle": {func(task *Task, elapsed time.Duration) {
			if elapsed == 0 {
				Queue(task.Begin(t.Context()))
			}
		}, 0},
		"it is busy, and fails each time": {func(task *Task, _ time.Duration) {
			ctx := task.Begin(t.Context())
			Queue(ctx)
			Advance(ctx)
			task.End(errTest)
		}, 46 * time.Second},
		"its first retry is slow": {func(task *Task, elapsed time.Duration) {
			if elapsed == 0 {
				task.Begin(t.Context())
				task.End(errTest)
			}
			if elapsed%time.Minute == 0 {
				Advance(task.Begin(t.Context()))
			}
		}, 0},
		"it fails after a part": {func(task *Task, _ time.Duration) {
			Complete(task.Begin(t.Context()))
			task.End(errTest)
		}, 0},
	} {
		var task Task
		got := stallsAfter(func(elapsed time.Duration) []Work {
			c.second(&task, elapsed)
			return []Work{task.Work(Upload, "a-0", time.Minute)}
		})
		if got != c.want {
			t.Errorf("%s: stalled after %v, want %v", name, got, c.want)
		}
	}
}

func TestOneCallHangsAmongOthers(t *testing.T) {
	var calls Calls
	var watch Watch
	good, bad, start := "good.log", "bad.log", time.Unix(0, 0)
	busy := calls.Begin(&good)
	hung := calls.Begin(&bad)
	look := func(after time.Duration) []State {
		busy.End()
		busy = calls.Begin(&good)
		return watch.Stalled(calls.Due(DiskRead), start.Add(after))
	}
	look(0)
	if stalled := look(time.Minute); len(stalled) != 1 || stalled[0].Subject != bad || !stalled[0].Advanced.Equal(start) {
		t.Errorf("stalled are %+v, want only %s", stalled, bad)
	}
	hung.End()
	calls.Begin(&bad)
	if stalled := look(2 * time.Minute); len(stalled) != 0 {
		t.Errorf("after the call has returned, stalled are %+v", stalled)
	}
	for range 1000 { // more than there are slots
		defer calls.Begin(&good).End()
	}
}
