// Package invariant switches the assertions of the core on. A type states its rules in a file
// invariants.go, and checks them after each change:
//
//	if invariant.Enabled() {
//		l.checkInvariants()
//	}
//
// Only tests enable them, by importing ottla/test/assertions. A release, and a program that embeds
// ottla in its own tests, run no check. The switch is not a build tag, so that a plain go test has
// the checks.
package invariant

import "fmt"

var enabled bool

// Enable switches the checks on. Call it before any goroutine uses a log.
func Enable() { enabled = true }

// Enabled reports whether invariants are to be checked.
func Enabled() bool { return enabled }

// Violated panics. The message names the subject, the rule and the values that break it.
func Violated(format string, args ...any) {
	panic("invariant violated: " + fmt.Sprintf(format, args...))
}
