package cli

import (
	"io"
	"strings"
	"testing"
)

// TestHelpPages: `ottla help` prints each page under its name, which no command has, and lists it.
func TestHelpPages(t *testing.T) {
	root := newApp(IO{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}).root()
	_, list, _ := run(t, "", "help")
	if len(helpPages()) < 10 {
		t.Errorf("there are only %d pages", len(helpPages()))
	}
	for _, p := range helpPages() {
		if cmd, _, _ := root.Find([]string{p.name}); cmd != root {
			t.Errorf("the page %s hides the help of %s", p.name, cmd.CommandPath())
		}
		code, stdout, stderr := run(t, "", "help", p.name)
		if code != 0 || stderr != "" || !strings.HasPrefix(stdout, "# "+p.title+"\n") || strings.Contains(stdout, "](") {
			t.Errorf("ottla help %s: code %d, stderr %q, stdout %.200q", p.name, code, stderr, stdout)
		}
		if !strings.Contains(list, p.title) {
			t.Errorf("ottla help does not list %s", p.name)
		}
	}
	if _, stdout, _ := run(t, "", "help", "topic", "create"); !strings.HasPrefix(stdout, "Create topics.") {
		t.Errorf("ottla help topic create prints %q", stdout)
	}
	if code, _, stderr := run(t, "", "help", "frobnicate"); code != ExitUsage || !strings.Contains(stderr, "no command or guide frobnicate") {
		t.Errorf("code %d, stderr %q", code, stderr)
	}
}
