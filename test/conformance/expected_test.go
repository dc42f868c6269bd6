//go:build conformance

package conformance

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"ottla/tools/docgen"
)

// An expectation is a line of expected.tsv or expected-cluster.tsv.
type expectation struct {
	test  string
	never string // why it is not waited for
}

func (e expectation) pass() bool { return e.never == "" }

// readExpected returns what is expected of each suite. On several nodes a line of
// expected-cluster.tsv takes the place of the line that expected.tsv has for the same test.
func readExpected(t *testing.T) map[string][]expectation {
	t.Helper()
	expected := map[string][]expectation{}
	readLines(t, "expected.tsv", expected)
	if *nodes > 1 {
		readLines(t, "expected-cluster.tsv", expected)
	}
	return expected
}

func readLines(t *testing.T, path string, expected map[string][]expectation) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if lines.Text() == "" || strings.HasPrefix(lines.Text(), "#") {
			continue
		}
		fields := strings.Split(lines.Text(), "\t")
		if len(fields) != 3 {
			t.Fatalf("%s: %q is not suite, test and verdict", path, lines.Text())
		}
		e := expectation{test: fields[1]}
		kind, why, _ := strings.Cut(fields[2], ": ")
		switch kind {
		case "pass":
		case "apache", "client", "java", "ottla":
			e.never = why
		default:
			t.Fatalf("%s: %q is neither pass, apache: why, client: why, java: what nor ottla: why", path, fields[2])
		}
		others := slices.DeleteFunc(expected[fields[0]], func(other expectation) bool { return other.test == e.test })
		expected[fields[0]] = append(others, e)
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
}

// judge compares the outcomes with what is expected of one suite. What is not as expected becomes a
// subtest that fails, so that the names stand in the summary.
func judge(t *testing.T, expected []expectation, out map[string]outcome) {
	t.Helper()
	wrong := func(test, format string, args ...any) {
		t.Run(test, func(t *testing.T) { t.Errorf(format, args...) })
	}
	listed := map[string]bool{}
	for _, e := range expected {
		listed[e.test] = true
		o, ran := out[e.test]
		switch {
		case e.pass() && !ran:
			wrong(e.test, "did not run, or not to its end")
		case e.pass() && o != passed:
			wrong(e.test, "must pass, and %s", map[outcome]string{failed: "failed", skipped: "was skipped"}[o])
		}
	}
	for _, test := range slices.Sorted(maps.Keys(out)) {
		if o := out[test]; !listed[test] && o != skipped {
			wrong(test, "is not listed (%s)", o)
		}
	}
}

// row is a suite's line in the table of docs/reference/apis.md.
func row(title string, expected []expectation) string {
	pass := 0
	for _, e := range expected {
		if e.pass() {
			pass++
		}
	}
	return fmt.Sprintf("| %s | %d | %d |", title, pass, len(expected)-pass)
}

// writeTable puts the rows into the page of what works with ottla.
func writeTable(t *testing.T, rows []string) {
	t.Helper()
	const head = "| suite | pass | fail on Apache too, by a fault of the client's, want Java, or differ on purpose |\n| --- | --- | --- |\n"
	if err := docgen.Write("../../docs/reference/apis.md", "conformance", head+strings.Join(rows, "\n")+"\n"); err != nil {
		t.Fatal(err)
	}
}
