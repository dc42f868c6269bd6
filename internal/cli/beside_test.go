package cli

import (
	"runtime"
	"strings"
	"testing"
)

// TestBeside: the output and the exit code are the job's, and its flags are not ottla's.
func TestBeside(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("it works on Linux only")
	}
	for _, test := range []struct {
		args   []string
		code   int
		stdout string
		stderr string // part of it
	}{
		{[]string{"--", "sh", "-c", "cat; exit 7"}, 7, "input\n", "the job is not throttled: no broker responds at 127.0.0.1:1: "},
		{[]string{"echo", "-q", "--help"}, 0, "-q --help\n", ""},
		{[]string{"no-such-command"}, 127, "", "\nottla: exec: \"no-such-command\": executable file not found"},
		{[]string{"/"}, 126, "", "\nottla: "},
	} {
		code, stdout, stderr := run(t, "input\n", append([]string{"beside", "--console", "127.0.0.1:1"}, test.args...)...)
		if code != test.code || stdout != test.stdout || !strings.Contains(stderr, test.stderr) {
			t.Errorf("%q: code %d, stdout %q, stderr %q", test.args, code, stdout, stderr)
		}
	}
}
