package cli_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin/topiccopy"
)

func expectAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// TestTopicCopyOfOlderRecords: the source's settings were tightened after its records were written.
// The copy gets all records, and then those settings, also if a run is interrupted in between.
func TestTopicCopyOfOlderRecords(t *testing.T) {
	t.Parallel()
	b := startBroker(t, ottla.Config{Properties: map[string]string{"offsets.topic.num.partitions": "1"}})
	run := func(line string) string { return command(t, b.Addr(), "", strings.Fields(line)...) }
	run("topic create a -p 1 -c message.timestamp.after.max.ms=1d")
	records := fmt.Sprintf("{\"value\":\"no key\"}\n{\"key\":\"large\",\"value\":%q}\n{\"key\":\"ahead\",\"value\":\"x\",\"timestamp\":%d}\n",
		strings.Repeat("x", 5000), time.Now().Add(9*time.Hour).UnixMilli())
	command(t, b.Addr(), records, "produce", "a", "-i", "jsonl")
	run("topic alter a -c cleanup.policy=compact -c max.message.bytes=1000 -c message.timestamp.after.max.ms=1000 --yes")

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	c := topiccopy.Copier{From: "a", To: "resumed", Source: clientOf(t, b), Destination: clientOf(t, b), Replicas: -1, Timeout: time.Minute, Patience: time.Minute}
	c.DialProducer = func(_ context.Context, opts ...kgo.Opt) (*kgo.Client, error) { return clientOf(t, b, opts...), nil }
	c.Progress = func(topiccopy.Progress) { interrupt() }
	plan, err := c.Plan(ctx)
	if err == nil {
		err = plan.Run(ctx)
	}
	if !errors.Is(err, context.Canceled) || plan.Result.Records != 1 {
		t.Fatalf("the run was not interrupted after its first record: %v", err)
	}
	expectAll(t, run("topic describe resumed -o jsonl"), `"cleanup.policy":""`)

	for _, to := range []string{"resumed", "whole"} {
		run("topic copy a " + to)
		if got, want := run("consume -e -f %d%k%v "+to), run("consume -e -f %d%k%v a"); got != want {
			t.Errorf("%s has %q, want %q", to, got, want)
		}
		expectAll(t, run("topic describe -o jsonl "+to), `"cleanup.policy":"compact"`, `"max.message.bytes":"1000"`, `"message.timestamp.after.max.ms":"1000"`)
	}

	// The owner's later choice is not taken for a suspended setting.
	run("config set topic whole cleanup.policy=")
	run("topic copy a whole")
	expectAll(t, run("topic describe whole -o jsonl"), `"cleanup.policy":""`)
}
