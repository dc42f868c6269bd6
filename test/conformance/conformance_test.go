//go:build conformance

// Package conformance runs suites that other people wrote against the built binary, unmodified, and
// compares the outcome with expected.tsv. `make conformance` runs it; a first run installs the
// suites.
//
// Each line of expected.tsv names a suite, a test of it, and one of
//
//   - "pass";
//   - "apache: why", when Apache Kafka 4.4 under the same suite does not pass it either;
//   - "client: why", when a fault of the client's own makes it fail, with Apache Kafka more rarely;
//   - "java: what", when it wants the broker to load Java code;
//   - "ottla: why", when ottla differs from Apache Kafka on purpose.
//
// Only the tests that must pass are run. The outcome is an error when one of them does not pass.
// When all suites went as expected, the table of what passes is written into
// docs/reference/apis.md.
//
// The suites run in lanes beside one another, as they wait more than they compute. They also
// measure times, on the processors that the broker needs, so a test that failed gets a second run.
//
// With the flag -nodes 3 each suite runs against a cluster of three, and Apache's own tests that
// want two or three brokers run, too. expected-cluster.tsv says what is then different. With -mixed
// as well, every other broker of theirs is Apache Kafka's.
//
// With the flag -enumerate every test of a suite is run, and the lines for expected.tsv are
// printed:
//
//	go test -count=1 -tags conformance -timeout 2h -v -run '/kcat' ./test/conformance -enumerate
package conformance

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	enumerate = flag.Bool("enumerate", false, "run every test of the suites and print lines for expected.tsv")
	retries   = flag.Int("retries", 2, "how often tests run again that failed; with 0, a test that fails at times shows up")
	nodes     = flag.Int("nodes", 1, "nodes of a cluster: the suites get one of so many, and Apache's own tests one of so many at most")
	mixed     = flag.Bool("mixed", false, "in the clusters of Apache's own tests, every other broker is Apache Kafka's")
)

// An outcome is what became of one test.
type outcome int

const (
	failed outcome = iota
	passed
	skipped
)

func (o outcome) String() string { return [...]string{"failed", "pass", "skipped"}[o] }

// outcomes are what a suite tells, by test.
type outcomes map[string]outcome

// A suite is a set of tests that somebody else wrote.
type suite struct {
	name     string   // in expected.tsv
	title    string   // in that table
	settings []string // of the broker that it runs against
	together bool     // its tests build on one another: a second run is one of them all
	run      func(*run) outcomes
}

// A run is one run of a suite.
type run struct {
	*testing.T
	*cluster
	tests []string // to run; nil: all that the suite has
}

// lanes are the suites that run one after another, beside those of the other lanes.
var lanes = [][]suite{{
	{name: "kcat", title: "kcat: every codec, idempotence, groups, queries by time", together: true, run: kcat},
	{name: "java-tools", title: "Apache's command-line tools, console clients, Connect, MirrorMaker 2", settings: openACLs, together: true, run: javaTools},
}, {
	{name: "librdkafka", title: "librdkafka's regression tests, the client under Python, .NET, Node, Rust and PHP",
		settings: librdkafkaSettings,
		run:      func(r *run) outcomes { return librdkafka(r, "classic") }},
}, {
	{name: "librdkafka-consumer", title: "librdkafka's tests of consumers once more, with `group.protocol=consumer`",
		settings: []string{"num.partitions=4"}, run: func(r *run) outcomes { return librdkafka(r, "consumer") }},
}, {
	{name: "franz-go", title: "franz-go's own tests: groups of both protocols, rebalances, admin, produce and fetch under churn", run: franzGo},
	{name: "apache-requests", title: "Apache Kafka's own tests of requests (one node)",
		run: func(r *run) outcomes { return apacheTests(r, "kafka_2.13") }},
	{name: "apache-clients", title: "Apache Kafka's own integration tests of its Java clients (one node)",
		run: func(r *run) outcomes { return apacheTests(r, "kafka-clients-integration-tests") }},
}}

func TestConformance(t *testing.T) {
	expected := readExpected(t)
	var table [][]string // by lane
	t.Run("lane", func(t *testing.T) {
		for _, lane := range lanes {
			rows := make([]string, len(lane))
			table = append(table, rows)
			t.Run(lane[0].name, func(t *testing.T) {
				t.Parallel()
				for i, s := range lane {
					t.Run(s.name, func(t *testing.T) {
						s.verdict(t, expected[s.name])
						rows[i] = row(s.title, expected[s.name])
					})
				}
			})
		}
	})
	rows := slices.Concat(table...)
	if *nodes > 1 {
		t.Logf("on %d nodes:\n%s", *nodes, strings.Join(rows, "\n"))
	} else if !t.Failed() && !*enumerate && !slices.Contains(rows, "") { // else -run left some out
		writeTable(t, rows)
	}
}

// verdict runs the suite against a cluster of its own and judges it.
func (s *suite) verdict(t *testing.T, expected []expectation) {
	c := startCluster(t, s.settings)
	began := time.Now()
	if *enumerate {
		out := s.run(&run{T: t, cluster: c})
		for _, test := range slices.Sorted(maps.Keys(out)) {
			fmt.Printf("%s\t%s\t%s\n", s.name, test, out[test])
		}
		return
	}
	if testing.Short() {
		expected = slices.DeleteFunc(slices.Clone(expected), func(e expectation) bool { return e.test == longest })
	}
	var tests []string
	for _, e := range expected {
		if e.pass() {
			tests = append(tests, e.test)
		}
	}
	out := s.run(&run{T: t, cluster: c, tests: tests})
	// librdkafka's 0089_max_poll_interval fails about once in 660 runs with
	// group.protocol=consumer, by a race of the client's own threads. Its 0018_cgrp_term crashes
	// the runner about once in 170, which fails all tests that have not ended: a commit after
	// LeaveGroup is refused, and the revocation's callback finds the consumer closed. Its
	// 0113_cooperative_rebalance destroys consumers without closing them. With
	// group.protocol=consumer, one that has just got an assignment then waits forever for its
	// callback. 0055_producer_latency and 0127_fetch_queue_backoff allow some 60 and 100 ms, which
	// a busy machine can exceed. Apache Kafka's testComplexShareConsumer allows 45 s for 2,000
	// durable writes, one after another, and its tests of session timeouts allow 100 ms between
	// polls. librdkafka's 0091_max_poll_interval_timeout counts one rebalance too many if a
	// heartbeat falls between the closing of its two consumers. 0115_producer_auth fails if its
	// producer refreshes the metadata in the second after the denying ACL.
	for range *retries {
		unlucky := slices.DeleteFunc(slices.Clone(tests), func(test string) bool { return out[test] == passed })
		if len(unlucky) == 0 {
			break
		}
		t.Logf("once more, after %s: %s", time.Since(began).Round(time.Second), strings.Join(unlucky, ", "))
		again := unlucky
		if s.together {
			again = tests
		}
		next := s.run(&run{T: t, cluster: c, tests: again})
		for _, test := range unlucky {
			if o, ran := next[test]; ran {
				out[test] = o
			}
		}
	}
	judge(t, expected, out)
	t.Logf("%s: %d tests in %s", s.name, len(tests), time.Since(began).Round(time.Second))
}

// command runs a suite's program for so long at most, or for an hour if it runs every test, and
// returns what it printed. That a test failed is no error: the output says which.
func (r *run) command(most time.Duration, cmd *exec.Cmd) string {
	r.Helper()
	if r.tests == nil {
		most = time.Hour
	}
	cmd.WaitDelay = 5 * time.Second
	defer time.AfterFunc(most, func() { cmd.Process.Kill() }).Stop()
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.Logf("%s: %v; its output is in %s, and ends with:\n%s", filepath.Base(cmd.Path), err, r.keep(out), out[max(0, len(out)-2000):])
	}
	return string(out)
}

// keep writes a program's output to a file that outlives the test, and returns its name. It is the
// only evidence of a failure that does not recur in the next run.
func (r *run) keep(out []byte) string {
	f, err := os.CreateTemp("", "ottla-conformance-*.log")
	if err == nil {
		_, err = f.Write(out)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		r.Errorf("keep the output: %v", err)
		return "no file"
	}
	return f.Name()
}

// parse reads a report, in which line matches each test that ended; its groups are "test" and
// "outcome".
func parse(report string, line *regexp.Regexp) outcomes {
	words := map[string]outcome{"PASS": passed, "PASSED": passed, "SUCCESSFUL": passed, "SKIP": skipped, "SKIPPED": skipped, "ABORTED": skipped}
	out := outcomes{}
	for text := range strings.Lines(report) {
		if m := line.FindStringSubmatch(strings.TrimRight(text, "\n")); m != nil {
			out[m[line.SubexpIndex("test")]] = words[m[line.SubexpIndex("outcome")]] // any other word is a failure
		}
	}
	return out
}
