package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestPrintError(t *testing.T) {
	forged, other := errors.New("group a\nottla: done\x1b[2J"), errors.New("b")
	const quoted = `group a\nottla: done\x1b[2J`
	for _, test := range []struct {
		err  error
		want []string
	}{
		{forged, []string{quoted}},
		{errors.Join(forged, errors.Join(other, other)), []string{quoted, "b", "b"}},
		{fmt.Errorf("start: %w (hint)", errors.Join(other, forged)), []string{"start: b", quoted + " (hint)"}},
		{usagef("%w", errors.Join(other, other)), []string{"b", "b"}},
		{fmt.Errorf("%w and %w", other, forged), []string{"b and " + quoted}},
	} {
		var got strings.Builder
		printError(&got, test.err)
		if want := "ottla: " + strings.Join(test.want, "\nottla: ") + "\n"; got.String() != want {
			t.Errorf("got %q, want %q", got.String(), want)
		}
	}
}
