package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/protocol/records"
)

// logDir makes a log directory with two batches in t-0, one of two records, with a broker that has
// stopped.
func logDir(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "data")
	b, err := ottla.Start(t.Context(), ottla.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
	}()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"), kgo.ManualFlushing())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	at := time.Now()
	for _, batch := range [][]*kgo.Record{
		{{Key: []byte("k"), Value: []byte("v1")}, {Value: []byte("two\nlines"), Headers: []kgo.RecordHeader{{Key: "h"}}}},
		{{Key: []byte{0xff}}},
	} {
		for _, r := range batch {
			r.Timestamp = at // so that no time delta takes a byte more
			client.Produce(t.Context(), r, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
		if err := client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

var volatileInDump = regexp.MustCompile(`\d{4}-\d\d-\d\dT[0-9:.]+Z|crc: \d+|size: 1?\d\d |producerId: \d+ `)

func TestLogDump(t *testing.T) {
	dir := logDir(t)
	code, stdout, stderr := run(t, "", "log", "dump", filepath.Join(dir, "t-0"), "--print-data-log")
	got := volatileInDump.ReplaceAllString(strings.ReplaceAll(stdout, dir, "data"), "~")
	want := `data/t-0/00000000000000000000.log
  baseOffset: 0 lastOffset: 1 count: 2 position: 0 ~partitionLeaderEpoch: 0 CreateTime: ~ compresscodec: none ~ ~producerEpoch: 0 baseSequence: 0
  | offset: 0 CreateTime: ~ keySize: 1 valueSize: 2 key: k payload: v1
  | offset: 1 CreateTime: ~ keySize: -1 valueSize: 9 headerKeys: h payload: "two\nlines"
  baseOffset: 2 lastOffset: 2 count: 1 position: 90 ~partitionLeaderEpoch: 0 CreateTime: ~ compresscodec: none ~ ~producerEpoch: 0 baseSequence: 2
  | offset: 2 CreateTime: ~ keySize: 1 valueSize: -1 key: "\xff"
data/t-0/00000000000000000000.timeindex
  timestamp: ~ offset: 1
data/t-0/00000000000000000003.snapshot
  ~producerEpoch: 0 lastSequence: 2 lastTimestamp: ~ coordinatorEpoch: -1 currentTxnFirstOffset: -1
data/t-0/leader-epoch-checkpoint
  epoch: 0 startOffset: 0
`
	if diff := cmp.Diff(want, got); code != 0 || stderr != "" || diff != "" {
		t.Errorf("code %d, stderr %q, %s", code, stderr, diff)
	}
	code, stdout, _ = run(t, "", "log", "dump", filepath.Join(dir, "__cluster_metadata-0"), "--deep-iteration", "-o", "jsonl")
	for _, want := range []string{`"control":"LEADER_CHANGE"`, `"decoded":{"type":"TopicRecord","version":0,"data":{"Name":"t","TopicID":"`, `"epoch":{"epoch":1,"start_offset":0}`} {
		if code != 0 || !strings.Contains(stdout, want) {
			t.Errorf("code %d, no %s in\n%s", code, want, stdout)
		}
	}
}

func TestLogVerify(t *testing.T) {
	dir := logDir(t)
	code, stdout, stderr := run(t, "", "log", "verify", dir)
	if code != 0 || !strings.HasSuffix(stdout, ": no corruption found\n") || stderr != "" {
		t.Errorf("code %d, %q, %q", code, stdout, stderr)
	}
	if _, stdout, _ := run(t, "", "log", "verify", dir, "-o", "name"); stdout != "sound\n" {
		t.Errorf("-o name prints %q, want the released word sound", stdout)
	}
	file := filepath.Join(dir, "t-0", "00000000000000000000.log")
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	b[70]++
	if err := os.WriteFile(file, b, 0o644); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr = run(t, "", "log", "verify", filepath.Join(dir, "t-0"))
	finding := regexp.MustCompile(`(?m)^\S+/t-0/00000000000000000000\.log at byte 0, offset 0: LOSS: batch CRC mismatch: stored [0-9a-f]+, computed [0-9a-f]+; 90 bytes are unreadable$`)
	if code != ExitCondition || !finding.MatchString(stdout) ||
		stderr != "ottla: log verify: 1 finding, records lost in 1 of them (a running broker fetches them from another replica; see: ottla help disks)\n" {
		t.Errorf("code %d, %q, %q", code, stdout, stderr)
	}
	code, stdout, _ = run(t, "", "log", "dump", file)
	if code != 0 || !strings.Contains(stdout, "  CORRUPT at byte 0, 90 bytes: batch CRC mismatch: ") || !strings.Contains(stdout, "  baseOffset: 2 ") {
		t.Errorf("code %d, %q", code, stdout)
	}
	if code, _, stderr = run(t, "", "log", "verify", t.TempDir()); code != ExitFailed || !strings.Contains(stderr, "is not a log directory") {
		t.Errorf("code %d, %q", code, stderr)
	}
	if code, _, stderr = run(t, "", "log", "dump", filepath.Join(dir, "meta.properties")); code != ExitUsage || !strings.Contains(stderr, "has no files to dump") {
		t.Errorf("code %d, %q", code, stderr)
	}
}

func TestLogRepair(t *testing.T) {
	dir := logDir(t)
	log := filepath.Join(dir, "t-0", "00000000000000000000.log")
	b, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	b[70] ^= 1 // in the first batch
	if err := os.WriteFile(log, b, 0o644); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr := run(t, "", "log", "repair", dir, "--dry-run"); code != 0 || !strings.Contains(stderr, "moved to a .torn or .quarantine file") || !strings.Contains(stderr, "nothing changed") {
		t.Errorf("dry run: code %d, %s", code, stderr)
	}
	if now, err := os.ReadFile(log); err != nil || string(now) != string(b) {
		t.Errorf("a dry run has changed the segment (%v)", err)
	}
	if code, stdout, stderr := run(t, "", "log", "repair", dir, "--yes"); code != 0 || !strings.Contains(stdout, "offsets 0 to 1 are missing") || strings.Contains(stdout, "no records lost") {
		t.Errorf("code %d, %s%s", code, stdout, stderr)
	}
	if _, stdout, _ := run(t, "", "log", "dump", log); strings.Contains(stdout, "baseOffset: 0 ") || !strings.Contains(stdout, "baseOffset: 2 ") {
		t.Errorf("after the repair the segment holds\n%s", stdout)
	}
}

// TestCorruptMetadataLog: each command that an operator tries leads to the remedy, which works.
func TestCorruptMetadataLog(t *testing.T) {
	dir := logDir(t)
	metadata := filepath.Join(dir, "__cluster_metadata-0")
	log := filepath.Join(metadata, "00000000000000000000.log")
	b, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	b[strings.Index(string(b), "metadata.version")] ^= 1
	if err := os.WriteFile(log, b, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"log", "verify", dir}, {"log", "repair", dir, "--yes"}, {"log", "repair", metadata, "--yes"}} {
		if code, _, stderr := run(t, "", args...); code != ExitCondition || !strings.HasSuffix(stderr, "see: ottla help disaster)\n") {
			t.Errorf("%v: code %d, %s", args, code, stderr)
		}
	}
	if now, err := os.ReadFile(log); err != nil || string(now) != string(b) {
		t.Errorf("a repair has changed the metadata log (%v)", err)
	}

	if err := os.Rename(log, filepath.Join(t.TempDir(), "corrupt.log")); err != nil {
		t.Fatal(err)
	}
	broker, err := ottla.Start(t.Context(), ottla.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	if code, stdout, stderr := run(t, "", "consume", "t", "-n", "1", "-b", broker.Addr()); code != 0 || stdout != "v1\n" {
		t.Errorf("after the log was built again: code %d, %q, %s", code, stdout, stderr)
	}
	if err := broker.Close(); err != nil {
		t.Error(err)
	}
}

// TestLogDumpHidesSecrets: the metadata have passwords of brokers in plain text, as in Kafka.
func TestLogDumpHidesSecrets(t *testing.T) {
	value := "geheim"
	b := records.AppendMetadata(nil, &records.ConfigRecord{ResourceType: 4, ResourceName: "1", Name: "listener.name.ssl.ssl.key.password", Value: &value}, 0)
	got, err := json.Marshal(framed(records.DecodeMetadata)(nil, b))
	if err != nil || strings.Contains(string(got), value) || !strings.Contains(string(got), "ssl.key.password") {
		t.Errorf("%s, %v", got, err)
	}
}
