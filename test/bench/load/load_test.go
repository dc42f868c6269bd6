//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/ottlatest"
	"ottla/test/testenv"
)

// startBroker starts a broker whose groups go through their states fast, and returns its address.
func startBroker(t *testing.T) string {
	return ottlatest.New(t, ottlatest.Config{Settings: map[string]string{
		"group.consumer.heartbeat.interval.ms": "100", "group.consumer.min.heartbeat.interval.ms": "100",
	}}).Addrs()[0]
}

// TestMain runs the program itself where it has started itself.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && commands[os.Args[1]] != nil {
		main()
		return
	}
	testenv.MostlyWaiting()
	os.Exit(m.Run())
}

// lines runs a command and returns its results.
func lines(t *testing.T, command string, args ...string) (out []map[string]any) {
	t.Helper()
	var text bytes.Buffer
	if err := commands[command](t.Context(), args, &text); err != nil {
		t.Fatal(err)
	}
	for d := json.NewDecoder(&text); d.More(); {
		var r map[string]any
		if err := d.Decode(&r); err != nil {
			t.Fatal(err)
		}
		out = append(out, r)
	}
	return out
}

func holds(t *testing.T, r map[string]any, want map[string]any) {
	t.Helper()
	for k, v := range want {
		if r[k] != v {
			t.Errorf("%s is %v, want %v, in %v", k, r[k], v, r)
		}
	}
}

func TestCommits(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	addr := startBroker(t)
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			r := lines(t, "commit",
				"-addr", addr, "-topic", protocol, "-protocol", protocol, "-groups", "5", "-members", "3", "-partitions", "6", "-heartbeat", "100ms",
				"-every", "50ms", "-warm", "100ms", "-time", "500ms", "-labels", "broker=ottla workload=commit round=1")
			if len(r) != 1 {
				t.Fatalf("%d lines, want 1", len(r))
			}
			holds(t, r[0], map[string]any{"broker": "ottla", "workload": "commit", "round": "1", "protocol": protocol,
				"commits": float64(5 * 3 * 10), "commits_due_s": float64(5 * 3 * 20), "errors": 0., "lost": 0.})
			if r[0]["p50_ms"].(float64) <= 0 || r[0]["heartbeats"].(float64) < 5*3*4 {
				t.Errorf("no latency or too few heartbeats in %v", r[0])
			}
		})
	}
}

// TestTransactions commits batches, and writes the same ones without transactions.
func TestTransactions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	addr := startBroker(t)
	for _, args := range [][]string{{}, {"-plain"}, {"-records", "1"}} {
		r := lines(t, "transactions", append(args, "-addr", addr, "-warm", "50ms", "-time", "200ms")...)
		if len(r) != 1 || r[0]["commits"].(float64) < 4 || r[0]["p99_ms"].(float64) <= 0 {
			t.Errorf("%v: %v", args, r)
		}
	}
}

// TestKeyed sends the records that are due, and the command checks that all are stored.
func TestKeyed(t *testing.T) {
	addr := startBroker(t)
	r := lines(t, "keyed", "-addr", addr, "-partitions", "5", "-rate", "1000", "-warm", "100ms", "-time", "300ms")
	holds(t, r[0], map[string]any{"cmd": "keyed", "partitions": 5.})
	p50, _ := r[0]["p50_ms"].(float64)
	if _, saturated := r[0]["saturated"]; saturated == (p50 > 0) { // a busy machine may not sustain the rate
		t.Errorf("want either a latency or the mark saturated in %v", r[0])
	}
	const first, due = 2 * 5, 400
	holds(t, lines(t, "fetch", "-addr", addr, "-partitions", "5", "-check")[0], map[string]any{"records": float64(first + due)})
}

// A group gets the records of producers that have no fixed rate.
func TestKeyedFlatOutWithGroup(t *testing.T) {
	testenv.Slow(t)
	r := lines(t, "keyed", "-addr", startBroker(t), "-partitions", "5", "-rate", "0", "-consume", "-warm", "0s", "-time", "200ms", "-timeout", "1m")[0]
	if (r["p50_ms"] == nil) != (r["e2e_p50_ms"] == nil) {
		t.Errorf("want a latency to the consumer if there is one of the producers, in %v", r)
	}
}

// TestProduces writes to a topic in each way there is, and reads all of it back.
func TestProduces(t *testing.T) {
	addr := startBroker(t)
	total := 0.
	for _, test := range []struct {
		name string
		args []string
		want map[string]any
	}{
		{"at a rate", []string{"-conns", "20", "-rate", "1", "-records", "2", "-warm", "100ms", "-time", "300ms"},
			map[string]any{"conns": 20., "requests": 145., "records": 290.}}, // a batch takes 2,079 bytes, so one is due every 2.079 ms
		{"as many as go", []string{"-conns", "2", "-records", "10", "-bytes", "1000000"}, map[string]any{"requests": 98.}},
		{"one on the way", []string{"-conns", "5", "-inflight", "1", "-records", "1", "-record-size", "100", "-bytes", "20000"}, nil},
		{"idempotent", []string{"-conns", "2", "-idempotent", "-records", "3", "-bytes", "100000"}, nil},
		{"gzip", []string{"-codec", "gzip", "-bytes", "1000000"}, nil},
		{"snappy", []string{"-codec", "snappy", "-bytes", "1000000"}, nil},
		{"lz4", []string{"-codec", "lz4", "-bytes", "1000000"}, nil},
		{"zstd", []string{"-codec", "zstd", "-bytes", "1000000"}, nil},
		{"to the leaders of a cluster", []string{"-addr", addr + "," + addr, "-acks", "1", "-bytes", "1000000"}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := lines(t, "produce", append([]string{"-addr", addr, "-topic", "t", "-partitions", "3"}, test.args...)...)
			if len(r) != 1 {
				t.Fatalf("%d lines, want 1", len(r))
			}
			holds(t, r[0], map[string]any{"cmd": "produce", "errors": 0., "lost": 0.})
			holds(t, r[0], test.want)
			if r[0]["p50_ms"].(float64) <= 0 || r[0]["mb_s"].(float64) <= 0 {
				t.Errorf("%v", r[0])
			}
			total += r[0]["records"].(float64)
		})
	}
	total += 49 * 2 // before the measurement at a rate
	for _, how := range []string{"-check", "-drop"} {
		r := lines(t, "fetch", "-addr", addr, "-topic", "t", "-partitions", "3", "-conns", "2", how, "-records", fmt.Sprint(int(total)))
		holds(t, r[0], map[string]any{"cmd": "fetch", "records": total})
	}
	var out bytes.Buffer
	if err := produces(t.Context(), []string{"-addr", addr, "-topic", "t", "-conns", "100", "-rate", "1", "-warm", "1s"}, &out); err == nil || !strings.Contains(err.Error(), "has had its turn") {
		t.Errorf("where not all connections have their turn in -warm: %v", err)
	}
	if err := produces(t.Context(), []string{"-addr", addr, "-topic", "t", "-partitions", "4"}, &out); err == nil || !strings.Contains(err.Error(), "has 3 partitions, not 4") {
		t.Errorf("where the topic has too few partitions: %v", err)
	}
	if err := fetches(t.Context(), []string{"-addr", addr, "-topic", "t", "-partitions", "3", "-records", "1"}, &out); err == nil {
		t.Error("more records than there were to be are no error")
	}
}

func TestDeal(t *testing.T) {
	lone, three := map[string][]int32{"a": {0, 1, 2}}, map[string][]int32{"c": {2}, "a": {0, 3, 4}, "b": {1}}
	for _, test := range []struct {
		leaders map[string][]int32
		conns   int
		want    string
	}{
		{lone, 1, "[{a [0 1 2]}]"},
		{lone, 2, "[{a [0 2]} {a [1]}]"},
		{lone, 4, "[{a [0]} {a [1]} {a [2]} {a [0]}]"},
		{three, 3, "[{a [0 3 4]} {b [1]} {c [2]}]"},
		{three, 5, "[{a [0 4]} {b [1]} {c [2]} {a [3]} {b [1]}]"},
	} {
		if shares, err := deal(test.leaders, test.conns); err != nil || fmt.Sprint(shares) != test.want {
			t.Errorf("over %d connections: %v, %v, want %s", test.conns, shares, err, test.want)
		}
	}
	if shares, err := deal(three, 2); err == nil {
		t.Errorf("two connections go to three leaders: %v", shares)
	}
}

// TestVerifyBatches has a consumer find a damaged batch.
func TestVerifyBatches(t *testing.T) {
	for _, codec := range codecs {
		b, err := newBatch(3, 1000, codec, false)
		if err != nil {
			t.Fatal(err)
		}
		var parsed kmsg.RecordBatch
		if err := parsed.ReadFrom(b); err != nil || parsed.NumRecords != 3 || !valid(b) {
			t.Errorf("%d records, valid: %v, %v", parsed.NumRecords, valid(b), err)
		}
		if b[len(b)-1]++; valid(b) {
			t.Error("a changed batch is valid")
		}
	}
	b, err := newBatch(2, 300, "none", false)
	if err != nil {
		t.Fatal(err)
	}
	var first kmsg.Record
	if err := first.ReadFrom(b[batchHeader:]); err != nil {
		t.Fatal(err)
	}
	if at := firstValue(b, 300); !bytes.Equal(b[at:at+300], first.Value) {
		t.Errorf("the first value is not at %d", at)
	}
}

func TestEndToEnd(t *testing.T) {
	r := lines(t, "e2e", "-addr", startBroker(t), "-partitions", "2", "-rate", "1000", "-records", "10", "-warm", "50ms", "-time", "500ms")
	holds(t, r[0], map[string]any{"cmd": "e2e", "records": 500., "bytes": 50000.})
	if ack, end := r[0]["ack_p50_ms"].(float64), r[0]["e2e_p50_ms"].(float64); ack <= 0 || end <= 0 {
		t.Errorf("no latencies: %v", r[0])
	}
}

func TestLifecycle(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	addr := startBroker(t)
	r := lines(t, "create", "-addr", addr, "-topic", "m", "-topics", "3", "-partitions", "4")
	holds(t, r[0], map[string]any{"partitions": 12.})
	began := fmt.Sprint(time.Now().UnixNano())
	for _, args := range [][]string{{"-topic", "m", "-topics", "3", "-partitions", "4"}, {"-topic", "new"}} {
		r = lines(t, "ready", append(args, "-addr", addr, "-t0", began)...)
		if r[0]["api_versions_s"].(float64) <= 0 || r[0]["first_produce_s"].(float64) < r[0]["api_versions_s"].(float64) {
			t.Errorf("%v", r[0])
		}
	}
	r = lines(t, "conns", "-addr", addr, "-topic", "c", "-partitions", "2", "-conns", "50")
	holds(t, r[0], map[string]any{"connections": 50.})
}

// TestNull measures the broker that stores nothing.
func TestNull(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- serveNull(ctx, l, "") }()
	for _, args := range [][]string{{"-bytes", "1000000", "-conns", "3"}, {"-rate", "10", "-time", "100ms"}} {
		r := lines(t, "produce", append(args, "-addr", l.Addr().String(), "-partitions", "3")...)
		holds(t, r[0], map[string]any{"errors": 0., "lost": 0.})
	}
	cancel()
	<-done
}

// TestProbe shows that the probe takes each codec, and stores every byte that it acknowledges.
func TestProbe(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	dir, done := t.TempDir(), make(chan error, 1)
	go func() { done <- serveNull(ctx, l, dir) }()
	sent, stored := 0.0, 0.0
	for _, codec := range codecs {
		r := lines(t, "produce", "-addr", l.Addr().String(), "-codec", codec, "-records", "8", "-bytes", "90000")
		holds(t, r[0], map[string]any{"errors": 0., "lost": 0.})
		sent += r[0]["bytes"].(float64)
	}
	cancel()
	<-done
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		info, err := file.Info()
		if err != nil {
			t.Fatal(err)
		}
		stored += float64(info.Size())
	}
	if stored != sent || sent == 0 {
		t.Errorf("%v bytes are stored, and %v were sent", stored, sent)
	}
}

func TestMachine(t *testing.T) {
	testenv.Slow(t)
	r := lines(t, "limits", "-dir", t.TempDir(), "-bytes", "1048576")
	for figure, v := range r[0] {
		if x, ok := v.(float64); ok && x <= 0 {
			t.Errorf("%s is %v", figure, v)
		}
	}
	r = lines(t, "sendfile", "-dir", t.TempDir(), "-bytes", "3000000", "-conns", "3")
	if len(r) != 2 {
		t.Fatalf("%d lines, want 2", len(r))
	}
	holds(t, r[0], map[string]any{"cmd": "sendfile/fetch", "bytes": 3e6})
	holds(t, r[1], map[string]any{"cmd": "sendfile/fetch-drop", "bytes": 3e6})
}

func TestRebalances(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	addr := startBroker(t)
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			const members, partitions = 7, 16
			r := lines(t, "rebalance",
				"-addr", addr, "-topic", protocol, "-protocol", protocol, "-members", "7", "-partitions", "16", "-heartbeat", "100ms",
				"-pace", "20ms", "-down", "50ms", "-quiet", "500ms", "-group", protocol, "-labels", "workload=large")
			if len(r) != 2 {
				t.Fatalf("%d lines, want 2", len(r))
			}
			holds(t, r[0], map[string]any{"workload": "large/start", "double_owned": 0.})
			holds(t, r[1], map[string]any{"workload": "large/rolling", "double_owned": 0.})
			if n := r[0]["unowned"].(float64); n < partitions {
				t.Errorf("%v partitions found an owner, want at least %d", n, partitions)
			}
			if n := r[1]["joins"].(float64); n < members {
				t.Errorf("%v joins in a restart of %d members", n, members)
			}
			if r[1]["rebalances"].(float64) < 1 || r[1]["stable_s"].(float64) < (6*20+50)*1e-3 || r[1]["unowned_max_s"].(float64) < 0.02 {
				t.Errorf("a restart that took no time: %v", r[1])
			}
		})
	}
}

// TestVerify: an offset that was acknowledged and is not there is found.
func TestVerify(t *testing.T) {
	f := newGroupFlags("commit", 2, 4)
	if err := f.parse([]string{"-addr", startBroker(t), "-heartbeat", "100ms"}); err != nil {
		t.Fatal(err)
	}
	members, err := form(t.Context(), f, 2, result{})
	if err != nil {
		t.Fatal(err)
	}
	l := newCommitLoad(members, 20*time.Millisecond)
	if err := l.run(t.Context(), 100*time.Millisecond, l.plan()); err != nil {
		t.Fatal(err)
	}
	if lost, err := l.verify(t.Context(), f.addr); lost != 0 || err != nil {
		t.Errorf("%d partitions lost, %v; want none", lost, err)
	}
	l.members[0].offset++
	want := len(l.members[0].partitions())
	if lost, err := l.verify(t.Context(), f.addr); lost != want || err != nil {
		t.Errorf("%d partitions lost, %v; want the %d that member 0 has", lost, err, want)
	}
	// A member whose generation the coordinator does not know is refused.
	i := slices.IndexFunc(l.members, func(m *committer) bool { return m.member == members[1] })
	l.members[i].member.(*classicMember).generation--
	if err := l.run(t.Context(), 100*time.Millisecond, l.plan()); err != nil {
		t.Fatal(err)
	}
	if l.errors == 0 || l.first == nil {
		t.Error("a commit of an old generation counted as done")
	}
}
