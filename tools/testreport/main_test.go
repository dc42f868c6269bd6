package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReport(t *testing.T) {
	for name, test := range map[string]struct {
		events, want string
		passed       bool
	}{
		"a package that passes prints one line": {passed: true, events: `
{"Action":"output","Package":"p","Test":"TestA","Output":"a log line\n"}
{"Action":"pass","Package":"p","Test":"TestA/sub","Elapsed":1}
{"Action":"pass","Package":"p","Test":"TestA","Elapsed":1}
{"Action":"pass","Package":"p","Test":"TestB","Elapsed":2}
{"Action":"output","Package":"p","Output":"PASS\n"}
{"Action":"output","Package":"p","Output":"ok p 3s\n"}
{"Action":"pass","Package":"p","Elapsed":3}`, want: `
ok p 3s

slowest packages:
    3.0 s  p

slowest tests:
    2.0 s  p TestB
    1.0 s  p TestA
`},
		"only failed tests print, each in one piece": {events: `
{"Action":"output","Package":"p","Test":"T/a","Output":"a1\n"}
{"Action":"output","Package":"p","Test":"T/a","Output":"=== PAUSE T/a\n"}
{"Action":"output","Package":"p","Test":"T/b","Output":"b1\n"}
{"Action":"output","Package":"p","Test":"T/good","Output":"hidden\n"}
{"Action":"output","Package":"p","Test":"T/a","Output":"a2\n"}
{"Action":"fail","Package":"p","Test":"T/a"}
{"Action":"fail","Package":"p","Test":"T/b"}
{"Action":"pass","Package":"p","Test":"T/good"}
{"Action":"output","Package":"p","Output":"FAIL p\n"}
{"Action":"fail","Package":"p","Elapsed":1}`, want: `
a1
a2
b1
FAIL p

slowest packages:
    1.0 s  p
`},
		"a test that crashes has no end": {events: `
{"Action":"output","Package":"p","Test":"T","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"p","Elapsed":600}`, want: `
panic: test timed out

slowest packages:
  600.0 s  p
`},
		"go test is killed": {events: `
{"Action":"output","Package":"p","Test":"T","Output":"=== RUN   T\n"}`, want: `
=== RUN   T
FAIL	p [did not finish]
`},
		"a build fails": {events: `
{"Action":"build-output","ImportPath":"p","Output":"p.go:1: undefined: x\n"}
{"Action":"build-fail","ImportPath":"p"}`, want: `
p.go:1: undefined: x
`},
		"other lines are copied": {passed: true, events: "\ngo: downloading x\n", want: "\ngo: downloading x\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			passed, err := run(strings.NewReader(test.events), &out)
			if err != nil || passed != test.passed {
				t.Errorf("got %v, %v; want %v", passed, err, test.passed)
			}
			if diff := cmp.Diff(test.want, out.String()); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestOnlyTheSlowestAreListed(t *testing.T) {
	var all []duration
	for i := range 12 {
		all = append(all, duration{fmt.Sprint("p", i), float64(i)})
	}
	var out strings.Builder
	printSlowest(&out, "packages", all)
	if got := out.String(); !strings.HasPrefix(got, "\nslowest packages:\n   11.0 s  p11\n") || !strings.HasSuffix(got, "2.0 s  p2\n") {
		t.Errorf("want p11 down to p2, got:%s", got)
	}
}
