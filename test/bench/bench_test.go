//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/test/bench/report"
	"ottla/test/testenv"
)

func TestChoose(t *testing.T) {
	names := func(ws []workload) (all []string) {
		for _, w := range ws {
			all = append(all, w.name)
		}
		return all
	}
	for _, test := range []struct {
		names string
		want  []string // in the plan's order, each once
	}{
		{"small bulk", []string{"bulk", "small"}},
		{"lifecycle meta small", []string{"start", "small", "meta", "conns", "crash"}},
		{"all", names(plan)},
		{"day-xfs/shipper start", []string{"start", "day-xfs"}},
	} {
		got, err := choose(test.names)
		if diff := cmp.Diff(test.want, names(got)); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", test.names, err, diff)
		}
	}
	for _, wrong := range []string{"", "bulk bulky", "day-xfs/night"} {
		if got, err := choose(wrong); err == nil {
			t.Errorf("%q is taken for %v", wrong, names(got))
		}
	}
	for name, members := range sets {
		for _, m := range members {
			if !slices.Contains(names(plan), m) {
				t.Errorf("the set %s has %s, which is no workload", name, m)
			}
		}
	}
}

func TestChooseSteps(t *testing.T) {
	for names, want := range map[string]string{
		"day-xfs/shipper day-xfs/alone":          "day-xfs/alone day-xfs/shipper",
		"day-xfs/compaction":                     "day-xfs/backfill day-xfs/compaction",
		"day-replicated/catch-up":                "day-replicated/backfill day-replicated/catch-up",
		"day-replicated/catch-up day-replicated": "day-replicated/alone day-replicated/backfill day-replicated/catch-up",
	} {
		chosen, err := choose(names)
		if err != nil || len(chosen) != 1 {
			t.Fatalf("%s: %d workloads, %v", names, len(chosen), err)
		}
		if got := strings.Join(chosen[0].stepNames(), " "); got != want {
			t.Errorf("%s: the steps are %s, want %s", names, got, want)
		}
	}
}

// Only the whole published run may replace the published figures.
func TestOnlyThePublishedRunIsPublished(t *testing.T) {
	for _, name := range []string{"QUICK", "RESUME", "WORKLOADS", "BYTES", "WARM", "ROUNDS", "ONLY", "BASELINE"} {
		t.Setenv(name, "")
	}
	for args, want := range map[string]bool{
		"": true, "-resume": true, "-render": true, "-baseline /bin/sh": true,
		"-quick": false, "-rounds 1": false, "-workloads start": false, "-only ottla": false, "-ottla /bin/sh": false,
		"-bytes 1GiB": false, "-partitions 10": false, "-syncing-floor": false, "-docs elsewhere": false,
	} {
		if o, err := parseOptions(strings.Fields(args)); err != nil || (o.docs == published) != want {
			t.Errorf("%q writes to %s, %v", args, o.docs, err)
		}
	}
}

func TestParseSize(t *testing.T) {
	for s, want := range map[string]int64{"2GiB": 2 << 30, "1.5KiB": 1536, "500MB": 500e6, "7": 7, "7B": 7} {
		if got, err := parseSize(s); err != nil || got != want {
			t.Errorf("%s is %d, %v, want %d", s, got, err, want)
		}
	}
	for _, s := range []string{"", "x", "1XB", "-1MB", "0"} {
		if got, err := parseSize(s); err == nil {
			t.Errorf("%q is taken for %d", s, got)
		}
	}
}

// TestCollectGarbage is what TestGCTime runs in a process of its own.
func TestCollectGarbage(t *testing.T) {
	for range 4 {
		runtime.GC()
	}
}

// TestGCTime reads what this version of Go writes.
func TestGCTime(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestCollectGarbage$")
	cmd.Env = append(os.Environ(), "GODEBUG=gctrace=1")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	// The line of the last collection is cut short when the process ends while it is written.
	trace := stderr.Bytes()
	if n := len(gcLine.FindAll(trace, -1)); n < 3 {
		t.Errorf("%d collections are seen in\n%s", n, trace)
	}
	const line = "gc 7 @1.5s 2%: 0.1+2+0.1 ms clock, 1.5+0.5/250/40+8 ms cpu, 4->5->1 MB, 5 MB goal, 0 MB stacks, 0 MB globals, 2 P\n"
	if got, err := gcTime([]byte("x\n" + line + "gc is mentioned here\n" + line)); err != nil || got != 0.6 {
		t.Errorf("%v s, %v, want 0.6", got, err)
	}
	if got, err := gcTime(nil); err != nil || got != 0 {
		t.Errorf("of nothing: %v s, %v", got, err)
	}
}

// testRunner measures with a script in the load generator's place. The script prints its flags as
// it got them and fails when they have the word FAIL.
func testRunner(t *testing.T) (*runner, *bytes.Buffer) {
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\ncase \"$*\" in *FAIL*) echo it did not work in " + dir + " nor in /some/where/else >&2; exit 3;; esac\n" +
		`printf '{"cmd":"%s","flags":"%s","records":7,"broker_cpu_s":2}\n' "$1" "$*"` + "\n"
	load := filepath.Join(dir, "load")
	if err := os.WriteFile(load, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	raw := new(bytes.Buffer)
	return &runner{options: options{rounds: 2, bytes: "1MiB", warm: "2MiB", quick: true, dir: dir}, scale: quick, size: 1 << 20, load: load,
		work: filepath.Join(dir, "run"), raw: raw, id: "now", log: slog.New(slog.DiscardHandler)}, raw
}

var fakes = []party{{name: report.Apache, command: sleeper}, {name: report.Ottla, command: sleeper, tracesGC: true}}

func sleeper(context.Context, testenv.Member, []string) (*exec.Cmd, error) {
	return exec.Command("sleep", "1000"), nil
}

// TestWorkload follows one workload through two rounds: which lines it files, of whom, in which
// order.
func TestWorkload(t *testing.T) {
	r, raw := testRunner(t)
	crash := plan[slices.IndexFunc(plan, func(w workload) bool { return w.name == "crash" })]
	lines, err := r.workload(t.Context(), crash, fakes)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, l := range lines {
		got = append(got, fmt.Sprintf("%s %s %s of %s in %s %s", l.Text["round"], l.Broker, l.Workload, l.Of, l.Run, l.Error))
	}
	want := []string{
		"1 apache crash/start of crash in now ", "1 apache crash/restart of crash in now ", "1 ottla crash/start of crash in now ", "1 ottla crash/restart of crash in now ",
		"2 ottla crash/start of crash in now ", "2 ottla crash/restart of crash in now ", "2 apache crash/start of crash in now ", "2 apache crash/restart of crash in now ",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("lines (-want +got):\n%s", diff)
	}
	kept, err := report.Parse(raw)
	if err != nil || len(kept) != len(lines) {
		t.Errorf("%d lines are kept at once, %v, want %d", len(kept), err, len(lines))
	}
	if left, err := os.ReadDir(r.work); err != nil || len(left) > 0 {
		t.Errorf("data is left: %v, %v", left, err)
	}
}

// The workload start has nothing to run, and only it files the figures of an empty node.
func TestStart(t *testing.T) {
	r, _ := testRunner(t)
	chosen, err := choose(report.Start)
	if err != nil {
		t.Fatal(err)
	}
	lines, err := r.workload(t.Context(), chosen[0], fakes)
	if n := lines.Stat(report.Ottla, report.Start, "records").N; err != nil || n != r.rounds {
		t.Errorf("%d starts of ottla, %v, want %d", n, err, r.rounds)
	}
}

// TestFailures has a failed measurement and a dead broker become lines that say why, without a path
// of this machine.
func TestFailures(t *testing.T) {
	r, _ := testRunner(t)
	r.rounds = 1
	w := workload{name: "w", run: func(s *session) {
		s.measure("/good", "produce")
		s.measure("/bad", "produce", "-topic", "FAIL")
		s.cluster.stop(true)
		s.measure("/late", "produce", "-topic", "FAIL")
	}}
	lines, err := r.workload(t.Context(), w, fakes[1:])
	if err != nil || len(lines) != 4 {
		t.Fatalf("%d lines, %v", len(lines), err)
	}
	if good := lines[1]; good.Error != "" || good.Values["gc_share"] != 0 || good.Values["broker_cpu_s"] != 2 {
		t.Errorf("what worked: %+v", good)
	}
	if _, ok := lines[1].Values["gc_share"]; !ok {
		t.Error("the garbage collection of a broker that traces it is not told of")
	}
	if bad := lines[2].Error; !strings.Contains(bad, "it did not work in … nor in …/else") || strings.Contains(bad, r.dir) {
		t.Errorf("what failed: %q", bad)
	}
	if late := lines[3].Error; !strings.Contains(late, "the broker exited during load produce") {
		t.Errorf("what came when the broker was gone: %q", late)
	}
}

// TestBrokenOff has a run that is interrupted file nothing and leave no broker.
func TestBrokenOff(t *testing.T) {
	r, _ := testRunner(t)
	ctx, cancel := context.WithCancel(t.Context())
	var nodes cluster
	w := workload{name: "w", nodes: 3, run: func(s *session) { nodes = s.cluster; cancel(); s.measure("", "produce") }}
	if lines, err := r.workload(ctx, w, fakes); err == nil || len(lines) > 0 {
		t.Errorf("%d lines, %v", len(lines), err)
	}
	for i, n := range nodes {
		select {
		case <-n.exited:
		default:
			t.Errorf("node %d still runs", i+1)
		}
	}
	if len(nodes) != 3 {
		t.Errorf("%d nodes were started, want 3", len(nodes))
	}
}

// TestFile writes the document for one run after another. The later one replaces the earlier.
func TestFile(t *testing.T) {
	docs := t.TempDir()
	if err := os.MkdirAll(filepath.Join(docs, "performance"), 0o755); err != nil {
		t.Fatal(err)
	}
	r, _ := testRunner(t)
	for _, memory := range []float64{100, 200} {
		line := r.line(map[string]any{"run": "now", "broker": report.Ottla, "workload": report.Start, "of": report.Start, "rss_mb": memory})
		if err := file(docs, report.Results{line}); err != nil {
			t.Fatal(err)
		}
	}
	b, err := os.ReadFile(filepath.Join(docs, "performance.md"))
	if err != nil {
		t.Fatal(err)
	}
	if want := "| not measured | 200 |"; !strings.Contains(string(b), want) {
		t.Errorf("the document lacks %q", want)
	}
}

// ottla is measured with its defaults. A run without durable acknowledgements has a name of its
// own.
func TestParties(t *testing.T) {
	for _, c := range []struct {
		w    workload
		want string
	}{
		{workload{}, "apache [], ottla [], baseline []"},
		{workload{own: true}, "ottla [], baseline []"},
		{workload{nodes: 3}, "apache [], ottla [], baseline []"},
		{workload{nodes: 3, cached: true}, "apache [], ottla [], ottla-cached [ottla.acks.durable=false], baseline []"},
		{workload{alone: func(*session) {}}, ""},
	} {
		var got []string
		for _, p := range c.w.parties([]party{{name: report.Apache}, {name: report.Ottla}, {name: report.Baseline}}) {
			got = append(got, fmt.Sprint(p.name, " ", p.settings))
		}
		if all := strings.Join(got, ", "); all != c.want {
			t.Errorf("%d nodes: %s, want %s", c.w.nodes, all, c.want)
		}
	}
}
