package declare

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// What a broken template writes is refused with a short error, and in little memory.
func TestRunawayFiles(t *testing.T) {
	repeated := "{" + strings.Repeat("k: 1, ", 4000) + "}"
	doubling := "a0: &a0 {k: 1}\n"
	for i := range 40 {
		doubling += fmt.Sprintf("a%d: &a%[1]d {<<: [*a%d, *a%[2]d]}\n", i+1, i)
	}
	for name, c := range map[string]struct{ text, want string }{
		"repeated key":         {"topics:\n" + strings.Repeat("  orders-:\n    partitions: 3\n", 4000), `line 5: topics has the key "orders-" already defined at line 3`},
		"in place of a scalar": {"topics: {a: {partitions: " + repeated + "}}", "must be a single value"},
		"in a key":             {"topics: {? " + repeated + ": {}}", "must be a single value"},
		"in a merge":           {"topics: {<<: " + repeated + "}", "already defined"},
		"in metadata":          {"schemas: {a: {versions: [{metadata: " + repeated + "}]}}", "already defined"},
		"many errors":          {"acls: [" + strings.Repeat("1,", 1000) + "]", "more errors"},
		"long value":           {"topics: {a: {partitions: " + strings.Repeat("9", 100_000) + "}}", "must be a whole number"},
		"long alias":           {"topics: *" + strings.Repeat("a", 100_000), "unknown anchor"},
		"doubling aliases":     {doubling, "aliases expand"},
		"aliases of a text":    {"a: &a " + strings.Repeat("x", 100_000) + "\nb: [" + strings.Repeat("*a,", 4000) + "]", "aliases expand"},
		"cycle":                {"topics: &a {<<: *a}", "inside its own anchor"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := load("version: 1\n" + c.text)
		runtime.ReadMemStats(&after)
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || len(text) > 2000 {
			t.Errorf("%s: an error of %d bytes: %.300s; want %q", name, len(text), text, c.want)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 32<<20 {
			t.Errorf("%s: allocated %d bytes", name, allocated)
		}
	}
}

// A mapping's own keys precede merged ones, and an earlier merge a later one.
func TestMergeOrder(t *testing.T) {
	f, err := load("version: 1\ntopics:\n  a: &a {partitions: 1}\n  b: &b {partitions: 2, <<: *a}\n  c: {<<: [*b, *a]}\n")
	if err != nil {
		t.Fatal(err)
	}
	if got := f.sections[topicsKey].(topics)["c"].partitions; got != 2 {
		t.Errorf("%d partitions, want 2", got)
	}
}
