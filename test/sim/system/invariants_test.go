//go:build slow

package system

import (
	"errors"
	"fmt"
	"testing"

	"ottla/internal/base/invariant"
	_ "ottla/test/assertions"
)

// TestViolatedInvariantFailsItsPlan: the nodes check their invariants, and the panic of one gets a
// kind of its own, so that a plan does not shrink to another crash.
func TestViolatedInvariantFailsItsPlan(t *testing.T) {
	if !invariant.Enabled() {
		t.Error("the nodes check no invariants")
	}
	defer func() {
		trace := fmt.Sprintf("   1.000 step\npanic: %v [recovered, repanicked]\n\ngoroutine 1 [running]:\n", recover())
		if got, want := failureOf(errors.New("exit status 2"), trace).violation, (violation{"invariant", "a rule"}); got != want {
			t.Errorf("the violation is %+v, want %+v", got, want)
		}
	}()
	invariant.Violated("a rule")
}
