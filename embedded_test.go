package ottla_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"ottla"
)

// TestInfo: a program learns the node's id, and whether this start founded its cluster.
func TestInfo(t *testing.T) {
	c := ottla.Config{Dir: t.TempDir(), Properties: map[string]string{"node.id": "7"}}
	for _, first := range []bool{true, false} {
		b, err := ottla.Start(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		if id, founded := b.Info().NodeID, b.Info().Founded; id != 7 || founded != first {
			t.Errorf("first start: %t, node id %d, founded: %t", first, id, founded)
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestEmbeddedLeavesNothing: after Close no goroutine is left, and no file if no
// directory was given.
func TestEmbeddedLeavesNothing(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)

	b, err := ottla.Start(t.Context(), ottla.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if found, _ := filepath.Glob(filepath.Join(temporary, "*", "data", "meta.properties")); len(found) == 0 {
		t.Error("the broker keeps its data elsewhere than in the temporary directory, so this test shows nothing")
	}
	produceOne(t, b)
	idle, waiting := dial(t, b), dial(t, b)
	if _, err := waiting.Write(longFetch()); err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(begin); took > 5*time.Second {
		t.Errorf("Close took %s; it must not wait for a Fetch", took)
	}
	if found := files(t, temporary); len(found) > 0 {
		t.Errorf("Close left %v", found)
	}
	if err := b.Err(); err != nil {
		t.Errorf("a broker that was closed says it ended by itself: %v", err)
	}
	if _, err := idle.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a connection of a closed broker is still open: %v", err)
	}
}

// TestSettingThatHasNoEffect: min.insync.replicas is a setting of the cluster once that is formed.
// A node whose file says something else logs that.
func TestSettingThatHasNoEffect(t *testing.T) {
	dir := t.TempDir()
	for _, minISR := range []string{"1", "2"} {
		var log bytes.Buffer
		b, err := ottla.Start(t.Context(), ottla.Config{Dir: dir, Properties: map[string]string{"min.insync.replicas": minISR}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if told := strings.Contains(log.String(), "key=min.insync.replicas"); told != (minISR == "2") {
			t.Errorf("with %s instead of 1, the log tells of it: %v\n%s", minISR, told, &log)
		}
	}
}

// TestOwnListener: a node whose client port was chosen starts beside others, although each has a
// controller's port too.
func TestOwnListener(t *testing.T) {
	if other, err := net.Listen("tcp", "127.0.0.1:9093"); err == nil { // otherwise somebody else has it
		defer other.Close()
	}
	const listeners = "PLAINTEXT://127.0.0.1:0"
	for name, c := range map[string]ottla.Config{
		"program": {Properties: map[string]string{"listeners": listeners}},
		"serve":   {Sources: &ottla.Sources{Set: []string{"listeners=" + listeners, "log.dirs=" + t.TempDir(), "ottla.console.listener="}}},
	} {
		b, err := ottla.Start(t.Context(), c)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		produceOne(t, b)
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestSoonReady: a client's first record is acknowledged within a second after Start was called. A
// busy machine gets five attempts, of which the fastest counts.
func TestSoonReady(t *testing.T) {
	const within, attempts = time.Second, 5
	var took []time.Duration
	for range attempts {
		begin := time.Now()
		b, err := ottla.Start(t.Context(), ottla.Config{})
		if err != nil {
			t.Fatal(err)
		}
		produceOne(t, b)
		took = append(took, time.Since(begin))
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if took[len(took)-1] <= within {
			return
		}
	}
	t.Errorf("the first record was acknowledged after %v, want %s", took, within)
}

// TestGroupBeginsAtOnce: a consumer group reads its first record before the 3 seconds are over for
// which a broker in production waits for more members.
func TestGroupBeginsAtOnce(t *testing.T) {
	b, err := ottla.Start(t.Context(), ottla.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	produceOne(t, b)
	began := time.Now()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if fetched := cl.PollFetches(t.Context()); fetched.Err() != nil || fetched.NumRecords() != 1 {
		t.Errorf("%d records, %v", fetched.NumRecords(), fetched.Err())
	}
	if took := time.Since(began); took >= 3*time.Second {
		t.Errorf("the first record came after %v", took)
	}
}

// produceOne writes one record to the topic t, which the broker creates.
func produceOne(t *testing.T, b *ottla.Broker) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// longFetch encodes a Fetch that waits a minute for the second record of topic t.
func longFetch() []byte {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = 1, 1<<20
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = "t", []kmsg.FetchRequestTopicPartition{p}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxWaitMillis = 12, 1, 60_000
	req.SessionEpoch = -1 // outside of sessions
	req.Topics = []kmsg.FetchRequestTopic{topic}
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
}

func dial(t *testing.T, b *ottla.Broker) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", b.Addr())
	if err == nil {
		err = conn.SetDeadline(time.Now().Add(30 * time.Second))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func files(t *testing.T, dir string) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	return found
}
