package cli_test

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/cli"
)

// startQueue returns a node on which the share groups workers and audit read the topic jobs.
func startQueue(t *testing.T) securedNode {
	n := startSecured(t, "file://"+t.TempDir(), "root", nil)
	for _, line := range []string{
		"topic create jobs other -p 1", "topic create dlq.all -p 1",
		"config set group workers errors.deadletterqueue.topic.name=dlq.all",
		"group seek workers jobs --queue --to-earliest --yes", "group seek audit jobs --queue --to-earliest --yes",
	} {
		n.expect("", line, cli.ExitDone)
	}
	return n
}

// produceLetters returns the command that writes dead letters as a broker does.
func produceLetters(group, topic string) string {
	return fmt.Sprintf("produce dlq.all -H trace=7 -H __dlq.errors.group=%s -H __dlq.errors.topic=%s -H __dlq.errors.partition=3", group, topic)
}

func TestGroupReplay(t *testing.T) {
	t.Parallel()
	n := startQueue(t)
	n.expect("", "group replay audit", cli.ExitDone, "^replayed 0 dead letters of group audit$")
	n.expect("", "group replay misspelt", cli.ExitFailed, "is not a share group")
	n.expect("", "group replay workers --to dlq.all", cli.ExitFailed, "is the dead-letter topic")
	n.expect("a\nb\n", produceLetters("workers", "jobs"), cli.ExitDone)
	n.expect("c\n", produceLetters("audit", "jobs"), cli.ExitDone)
	n.expect(`{"value":null,"headers":[{"name":"__dlq.errors.group","value":"workers"}]}`, "produce dlq.all -i jsonl", cli.ExitDone)

	n.expect("", "group replay workers", cli.ExitUsage, "needs --yes")
	n.expect("", "group replay workers --dry-run", cli.ExitDone, "^would replay 2 dead letters of group workers from dlq.all to jobs$")
	n.expect("", "group replay workers -n 1 --yes", cli.ExitDone, "^replayed 1 dead letter ", "left for another replay")
	n.expect("", "group replay workers --yes", cli.ExitDone, "^replayed 1 dead letter ", "skips 1 dead letter without a copy.*offset 3 of dlq.all-0")
	n.expect("", "group replay workers", cli.ExitDone, "^replayed 0 dead letters")
	n.expect("", "group replay audit --from dlq.all --yes", cli.ExitDone, "^replayed 1 dead letter ")
	n.expect("", "consume jobs --queue workers -n 2 -o jsonl", cli.ExitDone, `"value":"a","headers":.{"name":"trace","value":"7"},{"name":"ottla-`, `"value":"b"`)
	n.expect("", "consume jobs --queue audit -n 1", cli.ExitDone, "^c$")

	// A letter that cannot be replayed is never passed.
	n.expect("d\n", produceLetters("workers", "jobs"), cli.ExitDone)
	n.expect("e\n", produceLetters("workers", "other"), cli.ExitDone)
	n.expect("", "group replay workers --yes", cli.ExitFailed, "^replayed 1 dead letter ", `stops at offset 5 of dlq.all-0: .*"other", which group workers does not read`)
	n.expect("", "group replay workers --to other --yes", cli.ExitDone, "^replayed 1 dead letter .* to other$", "does not read other yet")
	n.expect("f\n"+randomText(4000)+"\n", produceLetters("workers", "jobs"), cli.ExitDone)
	n.expect("", "config set topic jobs max.message.bytes=1000", cli.ExitDone)
	n.expect("", "group replay workers --yes", cli.ExitFailed, "^replayed 1 dead letter ", "offset 7 of dlq.all-0 to jobs: MESSAGE_TOO_LARGE")
	n.expect("", "config set topic jobs cleanup.policy=compact --yes", cli.ExitDone)
	n.expect("", "group replay workers --yes", cli.ExitFailed, "stops at offset 7 .* is compacted")
}

// TestGroupReplayACLs: a replay that lacks a permission produces nothing, and passes no letter.
func TestGroupReplayACLs(t *testing.T) {
	t.Parallel()
	root := startQueue(t)
	root.expect(strings.Repeat("job\n", 1200), produceLetters("workers", "jobs"), cli.ExitDone)
	root.expect("secret\n", "user create alice --password-stdin", cli.ExitDone)
	alice := root.as("alice", "secret")
	allow := func(what string) { root.expect("", "acl create --allow-principal alice "+what, cli.ExitDone) }
	allow("--operation describe --topic jobs --topic dlq.all --group workers --group workers.replay")
	for _, missing := range []string{"read --topic dlq.all", "read --group workers.replay", "write --topic jobs"} {
		if code, output := alice.run("", "group replay workers --yes"); code == cli.ExitDone || !strings.Contains(output, "AUTHORIZATION_FAILED") {
			t.Errorf("without %s: exit code %d: %s", missing, code, output)
		}
		allow("--operation " + missing)
	}
	alice.expect("", "group replay workers --yes", cli.ExitDone, "^replayed 1,200 dead letters")
	if got := strings.Count(root.expect("", "consume jobs -e", cli.ExitDone), "job\n"); got != 1200 {
		t.Errorf("the topic has %d jobs", got)
	}
}
