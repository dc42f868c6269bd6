package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/loadtest"
	"ottla/internal/cli/recordfile"
	"ottla/internal/schema/serde"
)

func TestExitCodes(t *testing.T) {
	for err, want := range map[error]int{
		usagef("x"): ExitUsage,
		admin.Failed("x", kerr.UnknownTopicOrPartition, "", ""):              ExitNotFound,
		admin.Failed("x", kerr.TopicAlreadyExists, "", ""):                   ExitExists,
		admin.Failed("x", kerr.TopicAuthorizationFailed, "", ""):             ExitForbidden,
		admin.Failed("x", kerr.RequestTimedOut, "", ""):                      ExitNoBroker,
		admin.Failed("x", kerr.InvalidConfig, "", ""):                        ExitFailed,
		&noBrokerError{"a", io.EOF}:                                          ExitNoBroker,
		&conditionError{"x"}:                                                 ExitCondition,
		errors.Join(nil, admin.Failed("x", kerr.TopicAlreadyExists, "", "")): ExitExists,
		errors.New("x"): ExitFailed,
	} {
		if got := exitCode(err); got != want {
			t.Errorf("%v: %d, want %d", err, got, want)
		}
	}
}

// TestFailures say where the connection failed, and what to look at next.
func TestFailures(t *testing.T) {
	refused := &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 2), Port: 9092}, Err: syscall.ECONNREFUSED}
	for err, want := range map[error]string{
		admin.Failed("x", kerr.RequestTimedOut, "", ""):             "x: REQUEST_TIMED_OUT (see: ottla cluster health)",
		admin.Failed("x", kerr.InvalidReplicationFactor, "why", ""): "x: INVALID_REPLICATION_FACTOR: why",
		admin.Failed("x", refused, "", ""):                          "x: 10.0.0.2:9092: connection refused",
		admin.Failed("x", kerr.InvalidConfig, "why", ""):            "x: INVALID_CONFIG: why",
	} {
		if err.Error() != want {
			t.Errorf("%q, want %q", err, want)
		}
	}
}

// TestJSONRecordsRoundTrip sends records of every shape through `consume -o jsonl` and `produce -i
// jsonl`.
func TestJSONRecordsRoundTrip(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
	records := []*kgo.Record{
		{Topic: "t", Partition: 3, Timestamp: at, Key: []byte("k"), Value: []byte("v")},
		{Topic: "t", Timestamp: at, Value: []byte{}},
		{Topic: "t", Timestamp: at, Key: []byte{0xff, 0}, Value: nil},
		{Topic: "t", Timestamp: at, Value: []byte("ä\"\n<&>"), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "a", Value: nil}, {Key: "", Value: []byte{0x80}}}},
	}
	var out bytes.Buffer
	for _, r := range records {
		if err := writeJSON(&out, admin.RecordOf(r, serde.Schemas{}), false); err != nil {
			t.Fatal(err)
		}
	}
	source := recordfile.NewJSON(&out, recordfile.Options{})
	for i, want := range records {
		got, err := source.ReadRecord()
		if err != nil {
			t.Fatal(err)
		}
		if got.Topic != want.Topic || got.Partition != want.Partition || !got.Timestamp.Equal(want.Timestamp) ||
			!same(got.Key, want.Key) || !same(got.Value, want.Value) || !cmp.Equal(got.Headers, want.Headers) {
			t.Errorf("record %d: %+v, want %+v", i, got, want)
		}
	}
	if _, err := source.ReadRecord(); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
}

// TestUnacknowledged: records without an acknowledgement may be in the log, so `produce` does not
// say that it failed to write them, unless a broker refused them.
func TestUnacknowledged(t *testing.T) {
	reset := &net.OpError{Op: "read", Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 9092}, Err: syscall.ECONNRESET}
	for _, test := range []struct {
		met, err error
		code     int
		want     string
	}{
		{reset, kgo.ErrRecordTimeout, ExitNoBroker, "10.0.0.7:9092: connection reset by peer (see: ottla cluster health)"},
		{errors.New("producer id needs reloading"), kgo.ErrRecordTimeout, ExitNoBroker, "timed out (see: ottla cluster health)"},
		{nil, kerr.LeaderNotAvailable, ExitNoBroker, "LEADER_NOT_AVAILABLE (see: ottla topic describe t)"},
		{nil, kerr.TopicAuthorizationFailed, ExitForbidden, ""},
	} {
		d := &delivery{log: kgo.BasicLogger(io.Discard, kgo.LogLevelNone, nil)}
		d.Log(kgo.LogLevelInfo, "retrying", "err", test.met)
		tally := produceTally{delivery: d}
		tally.add(&kgo.Record{Topic: "t"}, test.err)
		tally.add(&kgo.Record{Topic: "t"}, test.err)
		want := "produce to t: TOPIC_AUTHORIZATION_FAILED " +
			"(no ACL allows it; the node's log names the operation that was denied)"
		if test.want != "" {
			want = "2 records to t: no acknowledgement; the broker may have written them anyway: " + test.want
		}
		if err := tally.failure(); err.Error() != want || exitCode(err) != test.code {
			t.Errorf("%v after %v: code %d, %v, want %s", test.err, test.met, exitCode(err), err, want)
		}
	}
}

// same tells null from empty.
func same(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

func TestStartRules(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	for text, want := range map[string]int64{
		"start": 10, "earliest": 10, "end": 100, "latest": 100, "42": 42, "5": 10, "1000": 100,
		"-10": 90, "-1000": 10, "+5": 15, "@1h": 77,
	} {
		rule, err := parseOffset("--offset", text, parseTime, now)
		if got := rule.From(10, 100, 77); err != nil || got != want {
			t.Errorf("--offset %s: %d, %v, want %d", text, got, err, want)
		}
	}
	if rule, err := parseOffset("--offset", "@1h", parseTime, now); err != nil || rule.N != now.UnixMilli()-3_600_000 {
		t.Errorf("@1h: %+v, %v", rule, err)
	}
}

func TestMatchNames(t *testing.T) {
	all := []string{"log-b", "log-a", "cdc.x"}
	for _, test := range []struct {
		patterns []string
		regex    bool
		want     []string
	}{
		{nil, false, []string{"cdc.x", "log-a", "log-b"}},
		{[]string{"log-*"}, false, []string{"log-a", "log-b"}},
		{[]string{"^cdc\\."}, true, []string{"cdc.x"}},
		{[]string{"nope"}, false, []string{"nope"}},
		{[]string{"nope*"}, false, nil},
	} {
		got, err := matchNames(all, test.patterns, test.regex)
		if err != nil || !cmp.Equal(got, test.want) {
			t.Errorf("%v: %v, %v, want %v", test.patterns, got, err, test.want)
		}
	}
}

// TestKafkaLines holds the perf lines against those that Apache's tools print, letter by letter.
func TestKafkaLines(t *testing.T) {
	started := time.Date(2026, 3, 4, 5, 6, 7, 89e6, time.Local)
	r := loadtest.Result{Kind: "produce", Started: started, Records: 200000, Bytes: 40_000_000, Seconds: 25.986, RecordsPerSecond: 7696.451936, BytesPerSecond: 1_539_290.3872,
		Latency: &loadtest.Latency{Mean: 5.123, Max: 211.2, P50: 4.4, P95: 9.6, P99: 12.5, P999: 19.2}}
	for kind, want := range map[string]string{
		"produce": "200000 records sent, 7696.451936 records/sec (1.47 MB/sec), 5.12 ms avg latency, 211.20 ms max latency, 4 ms 50th, 10 ms 95th, 13 ms 99th, 19 ms 99.9th.\n",
		"consume": "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n" +
			"2026-03-04 05:06:07:089, 2026-03-04 05:06:33:075, 38.1470, 1.4680, 200000, 7696.4519, 0, 25986, 1.4680, 7696.4519\n",
		"e2e": "Avg latency: 5.1230 ms\nPercentiles: 50th = 4, 99th = 13, 99.9th = 19\n",
	} {
		r.Kind = kind
		var b strings.Builder
		kafkaLine(&b, r)
		if diff := cmp.Diff(want, b.String()); diff != "" {
			t.Errorf("%s: %s", kind, diff)
		}
	}
}

func TestTargets(t *testing.T) {
	r := loadtest.Result{RecordsPerSecond: 1000, Latency: &loadtest.Latency{P99: 12}}
	for _, test := range []struct {
		targets targets
		miss    bool
	}{
		{targets{}, false}, {targets{20 * time.Millisecond, 900}, false}, {targets{10 * time.Millisecond, 0}, true}, {targets{0, 2000}, true},
	} {
		if err := test.targets.missed(r); (err != nil) != test.miss || err != nil && exitCode(err) != ExitCondition {
			t.Errorf("%+v: %v", test.targets, err)
		}
	}
}

func TestBenchCompare(t *testing.T) {
	dir := t.TempDir()
	save := func(name string, rate, p99 float64) string {
		path := filepath.Join(dir, name)
		b, err := json.Marshal(loadtest.Result{Kind: "produce", RecordsPerSecond: rate, BytesPerSecond: rate * 100, Latency: &loadtest.Latency{P50: 1, P95: 1, P99: p99, P999: 1, Max: 1}})
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	before, after := save("a.json", 1000, 10), save("b.json", 1500, 20)
	code, stdout, _ := run(t, "", "bench", "compare", before, after)
	want := `FIGURE      BEFORE    AFTER    CHANGE  BETTER
records/s    1,000    1,500   +50.0 %  yes
bytes/s    100,000  150,000   +50.0 %  yes
p50 ms        1.00     1.00    +0.0 %  same
p95 ms        1.00     1.00    +0.0 %  same
p99 ms        10.0     20.0  +100.0 %  no
p99.9 ms      1.00     1.00    +0.0 %  same
max ms        1.00     1.00    +0.0 %  same
errors        0.00     0.00    +0.0 %  same
`
	if diff := cmp.Diff(want, stdout); code != 0 || diff != "" {
		t.Errorf("code %d, %s", code, diff)
	}
	code, _, stderr := run(t, "", "bench", "compare", before, after, "--max-p99", "15ms", "--min-rate", "2000")
	if code != ExitCondition || stderr != "ottla: bench target missed: p99 is 20.0 ms, over 15ms; rate is 1,500 records/s, under 2,000\n" {
		t.Errorf("code %d, %q", code, stderr)
	}
}

func TestBars(t *testing.T) {
	for got, want := range map[string]string{
		bar(0.5, 4): "██", bar(0.28, 4): "█▏",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestTopicIDsAreKafkas(t *testing.T) {
	if got := admin.ID(kadm.TopicID{0xfb, 0xff, 0xfe}); got != "-__-AAAAAAAAAAAAAAAAAA" {
		t.Errorf("%s", got)
	}
}

func TestParseCount(t *testing.T) {
	for text, want := range map[string]int64{"5M": 5_000_000, "200000": 200_000, "1.5k": 1500, "2G": 2_000_000_000, "1,000": 1000} {
		if got, err := admin.ParseCount(text); err != nil || got != want {
			t.Errorf("%s: %d, %v", text, got, err)
		}
	}
	if got, err := admin.ParseCount("1,5M"); err == nil {
		t.Errorf("a decimal comma is read as %d", got)
	}
}
