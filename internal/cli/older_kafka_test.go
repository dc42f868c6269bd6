//go:build mirroring

package cli_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// startOlderKafka installs and starts a release of Apache Kafka, and returns its address.
func startOlderKafka(t *testing.T, version string, settings ...string) string {
	kafka, err := testenv.InstallZooKeeperKafka(t.Context(), version)
	if err != nil {
		t.Fatal(err)
	}
	ports, err := testenv.FreePorts(2)
	if err != nil {
		t.Fatal(err)
	}
	cmd, err := kafka.Combined(context.WithoutCancel(t.Context()), ports[0], ports[1], t.TempDir(), settings)
	if err == nil {
		cmd.Stderr = os.Stderr
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended by itself
		_ = cmd.Wait()         // says that it was killed
	})
	address := fmt.Sprint("127.0.0.1:", ports[1])
	for deadline, tick := time.Now().Add(3*time.Minute), time.Tick(time.Second); ; <-tick {
		code, _, stderr := tryCommand(t, "", "topic", "create", "ready", "--dry-run", "-b", address)
		if code == cli.ExitDone {
			return address
		}
		if time.Now().After(deadline) {
			t.Fatalf("Kafka %s does not start: %s", version, stderr)
		}
	}
}

// TestOlderKafka moves topics with settings that Kafka 4 refuses from real brokers, in each way
// that there is. See `make older-kafka`.
func TestOlderKafka(t *testing.T) {
	for _, version := range []string{"2.8.2", "3.5.2"} {
		t.Run(version, func(t *testing.T) {
			moveFrom(t, startOlderKafka(t, version, "log.retention.ms=-1", "offsets.topic.num.partitions=1"))
		})
	}
}

func moveFrom(t *testing.T, old string) {
	// run returns the notes of a command.
	run := func(t *testing.T, address, stdin, line string, more ...string) string {
		t.Helper()
		code, stdout, stderr := tryCommand(t, stdin, append(strings.Fields(line+" --timeout 1m -b "+address), more...)...)
		if t.Logf("ottla %s\n%s%s", line, stdout, stderr); code != cli.ExitDone {
			t.Fatalf("exit code %d", code)
		}
		return stderr
	}
	ahead := fmt.Sprintf(`{"value":"ahead","timestamp":%d}`, time.Now().Add(9*time.Hour).UnixMilli())
	run(t, old, "", "topic create plain")
	run(t, old, "", "topic create tuned -c segment.bytes=10000 -c message.timestamp.difference.max.ms=86400000 -c message.downconversion.enable=false")
	run(t, old, ahead, "produce plain -i jsonl")
	run(t, old, ahead, "produce tuned -i jsonl")
	run(t, old, "", "consume plain --group billing -n 1")

	way := func(name, records string, move func(t *testing.T, here string) (notes string)) {
		t.Run(name, func(t *testing.T) {
			here := startBroker(t, ottla.Config{Properties: map[string]string{"offsets.topic.num.partitions": "1"}}).Addr()
			expectAll(t, move(t, here), "segment.bytes=10000 becomes 1048576", "message.downconversion.enable is left out", "difference.max.ms=86400000 becomes")
			expectAll(t, command(t, here, "", "topic", "describe", "tuned", "-o", "jsonl"),
				`"segment.bytes":"1048576"`, `"message.timestamp.before.max.ms":"86400000"`, `"message.timestamp.after.max.ms":"86400000"`)
			if got := command(t, here, "", "consume", "tuned", "-e"); got != records {
				t.Errorf("the records are %q, want %q", got, records)
			}
			run(t, here, ahead, "produce tuned -i jsonl")
			expectAll(t, command(t, here, "", "topic", "describe", "plain", "-o", "jsonl"), `"retention.ms":"-1"`)
			run(t, here, ahead, "produce plain -i jsonl")
		})
	}
	way("mirror", "ahead\n", func(t *testing.T, here string) string {
		notes := run(t, here, "", "mirror create m --topics .* --source "+old)
		run(t, here, "", "mirror promote m --yes --idle 100ms")
		return notes
	})
	way("copy", "ahead\n", func(t *testing.T, here string) string {
		run(t, old, "", "topic copy plain plain --to-bootstrap-server "+here)
		return run(t, old, "", "topic copy tuned tuned --to-bootstrap-server "+here)
	})
	way("export", "", func(t *testing.T, here string) string {
		expectAll(t, run(t, old, "", "export"), "groups are left out")
		file := command(t, old, "", "export")
		run(t, old, file, "apply -f - --prune --dry-run") // finds no difference
		_, file, _ = strings.Cut(file, "\n")              // the cluster's id
		return run(t, here, file, "apply -f - --yes")
	})
	way("backup", "", func(t *testing.T, here string) string {
		file := filepath.Join(t.TempDir(), "backup.json")
		notes := run(t, old, "", "backup", file)
		run(t, here, "", "restore --yes", file)
		return notes
	})
	t.Run("copy within Kafka", func(t *testing.T) {
		run(t, old, "", "topic copy tuned twin")
		expectAll(t, command(t, old, "", "topic", "describe", "twin", "-o", "jsonl"), `"message.timestamp.difference.max.ms":"86400000"`, `"message.downconversion.enable":"false"`)
	})
}
