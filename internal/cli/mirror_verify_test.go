package cli

import (
	"bufio"
	"io"
	"testing"

	"ottla/internal/admin/mirrors"
)

func TestOnlyAnEqualMirrorVerifies(t *testing.T) {
	for verdict, want := range map[mirrors.Verdict]int{mirrors.Equal: ExitDone, mirrors.Inconclusive: ExitCondition, mirrors.Differs: ExitCondition} {
		a := &app{out: bufio.NewWriter(io.Discard), format: "json"}
		code := ExitDone
		if err := a.showVerification(mirrors.Verification{Mirror: "m", Verdict: verdict}, nil); err != nil {
			code = exitCode(err)
		}
		if code != want {
			t.Errorf("%s ends with %d, want %d", verdict, code, want)
		}
	}
}
