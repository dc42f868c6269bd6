package cli_test

import (
	"bytes"
	"context"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testnode"
)

func startForGroups(t *testing.T) string {
	return startBroker(t, ottla.Config{Properties: map[string]string{
		"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"share.coordinator.state.topic.num.partitions": "1",
	}}).Addr()
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

// TestConsumeKeepsUnwrittenRecords: neither a group nor a queue loses what the output has refused.
func TestConsumeKeepsUnwrittenRecords(t *testing.T) {
	t.Parallel()
	address := startForGroups(t)
	command(t, address, "1\n2\n3\n", "produce", "orders", "--create")
	command(t, address, "", "group", "seek", "workers", "orders", "--queue", "--to-earliest", "--yes")
	for _, flags := range []string{"--group to-end -e", "--group counted -n 3", "--group ranged --until 3", "--queue workers -n 3"} {
		args := strings.Fields("consume orders " + flags)
		var stderr bytes.Buffer
		if code := cli.Run(t.Context(), cli.IO{Args: append(args, "-b", address), Out: fullDisk{}, Err: &stderr}); code != cli.ExitFailed {
			t.Fatalf("%s: exit code %d on a full disk: %s", flags, code, &stderr)
		}
		if flags == "--group counted -n 3" {
			args = append(args, "-e") // else it would wait for the lost records
		}
		if got := command(t, address, "", args...); got != "1\n2\n3\n" {
			t.Errorf("%s: the next run gets %q", flags, got)
		}
	}
	for _, filter := range []string{"--key", "--search"} {
		code, _, stderr := tryCommand(t, "", "consume", "orders", "--group", "g", filter, "2", "-e", "-b", address)
		if code != cli.ExitUsage || !strings.Contains(stderr, "cannot be combined with --group") {
			t.Errorf("%s with --group: exit code %d, %s", filter, code, stderr)
		}
	}
}

// TestConsumeAndTransactions: aborted records are left out, and an open transaction ends the range,
// also if the marker of the last aborted records lies beyond it.
func TestConsumeAndTransactions(t *testing.T) {
	t.Parallel()
	address := startForGroups(t)
	begin := func(id string, values ...string) *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID(id), kgo.DefaultProduceTopic("orders"))
		if err == nil {
			t.Cleanup(client.Close)
			err = client.BeginTransaction()
		}
		for i := 0; i < len(values) && err == nil; i++ {
			err = client.ProduceSync(t.Context(), kgo.StringRecord(values[i])).FirstErr()
		}
		if err != nil {
			t.Fatal(err)
		}
		return client
	}
	end := func(client *kgo.Client, how kgo.TransactionEndTry, marker string) {
		if err := client.EndTransaction(t.Context(), how); err != nil {
			t.Fatal(err)
		}
		for !strings.Contains(command(t, address, "", "topic", "describe", "orders", "-o", "jsonl"), `"end_offset":`+marker) { // a request is pause enough
		}
	}
	expect := func(flags, want, note string) {
		t.Helper()
		code, stdout, stderr := tryCommand(t, "", strings.Fields("consume orders -b "+address+" "+flags)...)
		if code != cli.ExitDone || stdout != want || !strings.Contains(stderr, note) || note == "" && stderr != "" {
			t.Errorf("%s: exit code %d, %q, %q; want %q, %q", flags, code, stdout, stderr, want, note)
		}
	}
	command(t, address, "", "topic", "create", "orders", "-p", "1")
	command(t, address, "plain\n", "produce", "orders")
	aborted, open := begin("aborted", "a", "b", "c", "d"), begin("open", "late")
	end(aborted, kgo.TryAbort, "7")

	const held = "orders-0: an open transaction ends the range at offset 5, 2 offsets early"
	expect("-e", "plain\n", held)
	expect("-e --group g", "plain\n", held)
	expect("-e --offset 2", "", held)
	expect("--until 3", "plain\n", "")
	expect("-e -X isolation.level=read_uncommitted", "plain\na\nb\nc\nd\nlate\n", "")
	expect("-e -X isolation.level=read_uncommitted --read-committed", "plain\n", held)

	end(open, kgo.TryCommit, "8")
	expect("-e", "plain\nlate\n", "")
	expect("-e --group g", "late\n", "")
}

// consumeToEnd runs `consume` with flags that end it, and fails if they do not.
func consumeToEnd(t *testing.T, address, line string, out io.Writer) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var stderr bytes.Buffer
	if code := cli.Run(ctx, cli.IO{Args: strings.Fields("consume -b " + address + " " + line), Out: out, Err: &stderr}); code != cli.ExitDone || ctx.Err() != nil {
		t.Fatalf("%s: exit code %d, %v: %s", line, code, ctx.Err(), &stderr)
	}
}

// TestGroupEndsAfterEmptyBatch: compaction has left only the header of the last batch.
func TestGroupEndsAfterEmptyBatch(t *testing.T) {
	t.Parallel()
	address := startForGroups(t)
	command(t, address, "", "topic", "create", "t", "-p", "1")
	command(t, address, "kept\n", "produce", "t", "-k", "a")
	command(t, address, "without a key\n", "produce", "t")
	command(t, address, "", "config", "set", "topic", "t", "cleanup.policy=compact", "--yes")
	testnode.Await(t, "the last record to go", func() bool {
		tryCommand(t, "", "topic", "compact", "t", "-b", address) // the broker may lack the setting yet
		return command(t, address, "", "consume", "t", "-e", "-o", "name") == "t-0@0\n"
	})
	for _, run := range [][2]string{{"-g g -e", "kept\n"}, {"-g g -e", ""}, {"-g h --until 2 -X isolation.level=read_uncommitted", "kept\n"}} {
		var out bytes.Buffer
		if consumeToEnd(t, address, "t "+run[0], &out); out.String() != run[1] {
			t.Errorf("%s prints %q, want %q", run[0], &out, run[1])
		}
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

// TestGroupEndsAfterTrim: the rest of the range is deleted before the command, or while it runs.
func TestGroupEndsAfterTrim(t *testing.T) {
	t.Parallel()
	address := startForGroups(t)
	command(t, address, "", "topic", "create", "t", "-p", "1")
	command(t, address, "1\n2\n3\n4\n5\n", "produce", "t")
	command(t, address, "", "consume", "t", "-g", "g", "-n", "2")
	trim := func() { command(t, address, "", "topic", "trim", "t", "--all", "--yes") }
	trim()
	consumeToEnd(t, address, "t -g g -e", writerFunc(func(p []byte) { t.Errorf("it prints %q", p) }))

	for range 5 { // a fetch gets one of these batches
		command(t, address, "x\n", "produce", "t")
	}
	consumeToEnd(t, address, "t -g g -e -X max.partition.fetch.bytes=1", writerFunc(func([]byte) { trim() }))
}

// TestRecordsCannotControlTheTerminal: a pipe gets the bytes, and a terminal their escapes.
func TestRecordsCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	const value = "größe\t\x1b]52;c;aGk=\a\r\u009b2K\n"
	address := startForGroups(t)
	command(t, address, value, "produce", "comments", "--create", "-i", "raw")
	if got := command(t, address, "", "consume", "comments", "-e"); got != value {
		t.Errorf("a pipe gets %q", got)
	}
	for format, want := range map[string]string{"table": "größe\t" + `\x1b]52;c;aGk=\a\r\u009b2K` + "\n", "jsonl": `\r\u009b2K"`} {
		var screen bytes.Buffer
		cli.Run(t.Context(), cli.IO{Args: []string{"consume", "comments", "-e", "-o", format, "-b", address}, Out: &screen, Err: &screen, OutIsTerminal: true})
		if !strings.Contains(screen.String(), want) {
			t.Errorf("with -o %s a terminal gets %q, want %q", format, &screen, want)
		}
	}
}
