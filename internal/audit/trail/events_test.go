package trail

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/audit"
	"ottla/internal/audit/timeline"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
)

const week = 7 * 24 * time.Hour

// openEvents returns running events. It must be called in a bubble.
func openEvents(t *testing.T, node int32, disk vfs.FS) *Events {
	discard := slog.New(slog.DiscardHandler)
	v := NewEvents(EventsOptions{NodeID: node, MaxBytes: 256 << 10, Retention: week, Changes: open(node, disk), Lines: discard, Logger: discard})
	v.Open(disk, "/data")
	go v.Run(t.Context()) //nolint:errcheck // it ends with the test
	return v
}

func selectAll(v *Events, f timeline.Filter) []timeline.Event {
	return v.Select(f, timeline.Reader{May: mayAll, SeesAll: true}, math.MaxInt).Events
}

func expectEvents(t *testing.T, v *Events, f timeline.Filter, want string) {
	t.Helper()
	var got []string
	for _, e := range selectAll(v, f) {
		got = append(got, e.Summary)
	}
	if text := strings.Join(got, ", "); text != want {
		t.Errorf("%+v selects %q, want %q", f, text, want)
	}
}

func TestEventsAreSelected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, began := newDisk(t), time.Now()
		v := openEvents(t, 1, disk)
		for _, e := range []timeline.Event{
			{Kind: timeline.NodeFenced, Nodes: []int32{2}, Summary: "fenced"},
			{Kind: timeline.LeadersChanged, Nodes: []int32{2}, Topics: []timeline.Topic{{Name: "orders", Partitions: 1}}, Summary: "leaders"},
			{Kind: timeline.Rebalance, Group: "a<b>\n", Summary: "rebalance"},
		} {
			v.Record(e)
			must(t, sleep.For(t.Context(), time.Minute))
		}
		deleteTopics(v.o.Changes, "vera", "orders")
		must(t, v.Flush())
		must(t, v.o.Changes.Flush())
		v = openEvents(t, 1, disk)
		expectEvents(t, v, timeline.Filter{}, "vera: delete topic orders, rebalance, leaders, fenced")
		expectEvents(t, v, timeline.Filter{Node: new(int32(2))}, "leaders, fenced")
		expectEvents(t, v, timeline.Filter{Node: new(int32(1))}, "")
		expectEvents(t, v, timeline.Filter{Topic: "ord*"}, "vera: delete topic orders, leaders")
		expectEvents(t, v, timeline.Filter{Topic: "ord"}, "")
		expectEvents(t, v, timeline.Filter{Group: "a<b>\n"}, "rebalance")
		expectEvents(t, v, timeline.Filter{Group: "*"}, "rebalance")
		expectEvents(t, v, timeline.Filter{Kinds: []timeline.Kind{timeline.NodeFenced, timeline.Rebalance}}, "rebalance, fenced")
		expectEvents(t, v, timeline.Filter{Since: began.Add(time.Minute), Until: began.Add(2 * time.Minute)}, "leaders")

		must(t, sleep.For(t.Context(), week-90*time.Second))
		expectEvents(t, v, timeline.Filter{}, "vera: delete topic orders, rebalance")
	})
}

func TestOneLineForAnEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines bytes.Buffer
		v := openEvents(t, 1, newDisk(t))
		v.o.Lines = slog.New(slog.NewTextHandler(&lines, nil))
		v.Record(timeline.Event{Kind: timeline.Rebalance, Group: "g\nlevel=ERROR", Summary: "s", Member: timeline.Member{ID: "m-1", ClientID: "billing"}, Reason: "poll\ntimeout"})
		if text := lines.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "member=m-1") || !strings.Contains(text, "billing") || !strings.Contains(text, "timeout") {
			t.Errorf("the log has %q", text)
		}
	})
}

func TestOneCauseIsOneEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, began := openEvents(t, 1, newDisk(t)), time.Now()
		for i := range 1000 {
			v.Record(timeline.Event{Kind: timeline.ISRShrank, Nodes: []int32{2}, Topics: []timeline.Topic{{Name: fmt.Sprint("t", i%10), Partitions: 1}}})
			must(t, sleep.For(t.Context(), 5*time.Millisecond))
		}
		must(t, sleep.For(t.Context(), 3*time.Second))
		if all := selectAll(v, timeline.Filter{}); len(all) != 1 || all[0].Partitions != 1000 || len(all[0].Topics) != 10 || !all[0].Began.Equal(began) {
			t.Errorf("the events are %+v", all)
		}
	})
}

// TestRepeatsAreCounted: all rebalances are counted, and the last has its true time.
func TestRepeatsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := openEvents(t, 1, newDisk(t))
		var last time.Time
		for range 3000 {
			last = time.Now()
			v.Record(timeline.Event{Kind: timeline.Rebalance, Group: "noisy"})
			must(t, sleep.For(t.Context(), 100*time.Millisecond))
		}
		must(t, sleep.For(t.Context(), sourceRate.interval))
		all, count := selectAll(v, timeline.Filter{}), 0
		for _, e := range all {
			count += 1 + e.Further
		}
		if len(all) > sourceRate.burst+6 || count != 3000 || !all[0].Time.Equal(last) {
			t.Errorf("%d events count %d, and the last is %+v", len(all), count, all[0])
		}
	})
}

func TestStormsEvictOnlyTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk(t)
		v := openEvents(t, 1, disk)
		deleteTopics(v.o.Changes, "vera", "a")
		v.Record(timeline.Event{Kind: timeline.NodeStarted, Nodes: []int32{1}, Summary: "started"})
		filler := strings.Repeat("x", 1000)
		for round := range 20 {
			for i := range 600 {
				v.Record(timeline.Event{Kind: timeline.Rebalance, Group: fmt.Sprint(round, "-", i), Reason: filler})
			}
			for i := range 20 {
				v.Record(timeline.Event{Kind: timeline.ISRShrank, Summary: fmt.Sprint(i), Details: filler})
			}
			must(t, sleep.For(t.Context(), time.Minute))
			must(t, v.Flush())
		}
		if info, err := disk.Stat("/data/" + EventsFileName); err != nil || info.Size() > 2*v.o.MaxBytes || len(v.limiter.sources) > maxGroupSources {
			t.Errorf("the file has %d bytes (%v), and the limiter %d sources", info.Size(), err, len(v.limiter.sources))
		}
		expectEvents(t, v, timeline.Filter{Kinds: []timeline.Kind{timeline.NodeStarted}}, "started")
		expect(t, v.o.Changes, audit.Filter{}, "a")
		if dropped := selectAll(v, timeline.Filter{Kinds: []timeline.Kind{timeline.Dropped}}); len(dropped) == 0 {
			t.Error("no event says that others were dropped")
		}
	})
}

func TestProblemOfSeveralNodesIsListedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, other := openEvents(t, 1, newDisk(t)), openEvents(t, 2, newDisk(t))
		for _, kind := range []timeline.Kind{timeline.ProblemBegan, timeline.ProblemEnded, timeline.ProblemBegan} {
			for _, node := range []*Events{other, v} {
				node.Record(timeline.Event{Kind: kind, Problem: "p", Summary: fmt.Sprint(kind, node.o.NodeID)})
				must(t, sleep.For(t.Context(), time.Second))
			}
		}
		items, _, _ := other.after(0, math.MaxInt64)
		must(t, v.Receive(encode(items)))
		expectEvents(t, v, timeline.Filter{}, "problem_began2, problem_ended2, problem_began2")
	})
}
