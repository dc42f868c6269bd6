package cli

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// leftoverMarkdown matches markup that a terminal should not show.
var leftoverMarkdown = regexp.MustCompile("(?m)\\]\\(|```|<!--|-->|\\*\\*[[:alpha:]`]|^[#|]|<sup>")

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
		if code != 0 || stderr != "" || !strings.HasPrefix(stdout, p.title+"\n=") {
			t.Errorf("ottla help %s: code %d, stderr %q, stdout %.200q", p.name, code, stderr, stdout)
		}
		if markup := leftoverMarkdown.FindString(stdout); markup != "" {
			t.Errorf("ottla help %s prints the Markdown %q", p.name, markup)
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

// TestReleasedHelpTopics checks that the topics of earlier releases still print a page.
func TestReleasedHelpTopics(t *testing.T) {
	const released = `first-steps go-test three-nodes alerts batch-jobs clients copy declare disaster disks
		kubernetes limit-clients migrate move-in pipelines production queues remote-storage resize schemas
		second-site security service slow-consumer streams take-over transactions troubleshooting tune
		upgrade watch`
	for name := range strings.FieldsSeq(released) {
		if code, _, stderr := run(t, "", "help", name); code != 0 {
			t.Errorf("ottla help %s: code %d, stderr %q", name, code, stderr)
		}
	}
}

func TestPlainText(t *testing.T) {
	// An apostrophe stands for a backtick, which a raw string cannot hold.
	backticks := strings.NewReplacer("'", "`")
	markdown := backticks.Replace(`# Title

<!-- test
$ ottla serve
-->

## Steps

1. **Stop [it](disks.md#full)**, as *all* [keys](../reference/configuration.md) say,
   and [then](#steps) run 'ottla acl create --topic * --group *'.

   '''sh needs a cluster
   ottla serve   # **stays**
   '''

2. See [Go](https://go.dev).

| symptom | cause | |
| --- | --- | --- |
| slow | | wait |
`)
	want := backticks.Replace(`Title
=====

Steps
-----

1. Stop it ('ottla help disks'), as all keys (docs/reference/configuration.md)
   say, and then run 'ottla acl create --topic * --group *'.

       ottla serve   # **stays**

2. See Go (https://go.dev).

  symptom: slow
    wait
`)
	if diff := cmp.Diff(want, plainText("howto", markdown)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestHelpGroupsCommandsByTask(t *testing.T) {
	_, help, _ := run(t, "", "--help")
	if !regexp.MustCompile(`(?s)\[command\]\n\nRun a broker:\n  demo .*\n  serve .*\n\nWork with`).MatchString(help) || strings.Contains(help, "Additional Commands") {
		t.Errorf("serve and demo are not first, or a command is in no task:\n%s", help)
	}
}
