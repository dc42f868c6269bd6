//go:build slow

package acceptance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"ottla"
)

// TestListeners: each listener gives its own advertised address. Port 0 there
// becomes the actual port.
func TestListeners(t *testing.T) {
	third := freeAddress(t)
	b := start(t, ottla.Config{Properties: map[string]string{
		"listeners":                      "PLAINTEXT://127.0.0.1:0,SECOND://127.0.0.1:0,THIRD://" + third + ",CONTROLLER://127.0.0.1:0",
		"advertised.listeners":           "PLAINTEXT://127.0.0.1:0,SECOND://localhost:0,THIRD://broker.example:19093",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SECOND:PLAINTEXT,THIRD:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name":     "PLAINTEXT",
		"controller.listener.names":      "CONTROLLER",
	}})
	port := func(name string) string {
		_, port, err := net.SplitHostPort(b.ListenerAddr(name))
		if err != nil || port == "0" {
			t.Fatalf("listener %s is at %q", name, b.ListenerAddr(name))
		}
		return port
	}
	for _, row := range []struct{ name, dial, want string }{
		{"PLAINTEXT", "127.0.0.1:" + port("PLAINTEXT"), "127.0.0.1:" + port("PLAINTEXT")},
		{"SECOND", "127.0.0.1:" + port("SECOND"), "localhost:" + port("SECOND")},
		{"THIRD", third, "broker.example:19093"},
	} {
		w := dial(t, row.dial)
		req := kmsg.NewPtrMetadataRequest()
		req.Version, req.Topics = 12, []kmsg.MetadataRequestTopic{}
		brokers := call[*kmsg.MetadataResponse](w, req).Brokers
		cluster := kmsg.NewPtrDescribeClusterRequest()
		cluster.Version, cluster.EndpointType = 2, 1
		described := call[*kmsg.DescribeClusterResponse](w, cluster).Brokers
		if len(brokers) != 1 || len(described) != 1 {
			t.Fatalf("%d and %d brokers by %s", len(brokers), len(described), row.name)
		}
		equal(t, "Metadata by "+row.name, fmt.Sprintf("%s:%d", brokers[0].Host, brokers[0].Port), row.want)
		equal(t, "DescribeCluster by "+row.name, fmt.Sprintf("%s:%d", described[0].Host, described[0].Port), row.want)
		equal(t, "ListenerAddr of "+row.name, b.ListenerAddr(row.name), row.want)
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version, find.CoordinatorKeys = 4, []string{"g"}
		await(t, "NONE "+row.want, func() string {
			c := call[*kmsg.FindCoordinatorResponse](w, find).Coordinators[0]
			return fmt.Sprintf("%s %s:%d", errorName(c.ErrorCode), c.Host, c.Port)
		})
	}
	if b.ListenerAddr("FOURTH") != "" {
		t.Error("a listener that is not there has an address")
	}
}

// TestRestart: after Close and another Start on the same directory, all acknowledged data
// and settings are there.
func TestRestart(t *testing.T) {
	dir := t.TempDir()
	b, err := ottla.Start(t.Context(), ottla.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	w := dial(t, b.Addr())
	const topic, trimmed, gone = "kept", "trimmed", "gone"
	w.createTopics(with(newTopic(topic), topicConfig("retention.ms", "86400000")), newTopic(trimmed), newTopic(gone))
	id := metadataOf(w, topic).TopicID
	const pid = 7_000_000
	sequenced := func(sequence int32, values ...string) []byte {
		return newBatch(values...).with(func(b *batch) { b.producerID, b.producerEpoch, b.baseSequence = pid, 2, sequence }).bytes()
	}
	first, second := sequenced(0, "0", "1", "2"), sequenced(3, "3")
	w.produce(topic, first)
	w.produce(topic, second)
	for range 3 {
		w.produce(trimmed, newBatch("v").bytes())
	}
	call[*kmsg.DeleteRecordsResponse](w, deleteRecordsOf(trimmed, 2))
	call[*kmsg.DeleteTopicsResponse](w, deleteTopicsOf(gone))
	w.conn.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}

	w = dial(t, start(t, ottla.Config{Dir: dir}).Addr())
	w.awaitLeader(topic)
	after := metadataOf(w, topic)
	if after.TopicID != id {
		t.Errorf("topic id %x, before %x", after.TopicID, id)
	}
	equal(t, "config", describeConfigs(w, kmsg.ConfigResourceTypeTopic, topic, "retention.ms"), "retention.ms=86400000 DYNAMIC_TOPIC_CONFIG LONG; retention.ms=86400000 DYNAMIC_TOPIC_CONFIG")
	epoch := after.Partitions[0].LeaderEpoch
	p := call[*kmsg.FetchResponse](w, fetchOf(topic, 0)).Topics[0].Partitions[0]
	// The batches keep the leader epoch in which they were written.
	if want := append(storedBatch(first, 0, 0), storedBatch(second, 3, 0)...); !bytes.Equal(p.RecordBatches, want) {
		t.Errorf("records\n%x, want\n%x", p.RecordBatches, want)
	}
	equal(t, "first batch again", fmt.Sprint(w.produce(topic, first)), "0")
	equal(t, "second batch again", fmt.Sprint(w.produce(topic, second)), "3")
	equal(t, "gap", outcome(w, produceOf(topic, sequenced(9, "9")), produceCode), "OUT_OF_ORDER_SEQUENCE_NUMBER")
	equal(t, "next batch", fmt.Sprint(w.produce(topic, sequenced(4, "4"))), "4")
	if epoch < 0 {
		t.Errorf("leader epoch %d", epoch)
	}
	w.awaitLeader(trimmed)
	p = call[*kmsg.FetchResponse](w, fetchOf(trimmed, 2)).Topics[0].Partitions[0]
	equal(t, "trimmed topic", words(errorName(p.ErrorCode), p.LogStartOffset, p.HighWatermark), "NONE 2 3")
	equal(t, "deleted topic", metadataCode(w, gone), "UNKNOWN_TOPIC_OR_PARTITION")
}

func TestOneDirectoryTwoBrokers(t *testing.T) {
	dir := t.TempDir()
	b := start(t, ottla.Config{Dir: dir})
	refusal := func(t *testing.T, text string) {
		t.Helper()
		if !strings.Contains(text, dir) || strings.Contains(text, "panic") {
			t.Errorf("the error does not name the directory %s: %s", dir, text)
		}
	}
	t.Run("in one process", func(t *testing.T) {
		other, err := ottla.Start(t.Context(), ottla.Config{Dir: dir})
		if err == nil {
			t.Fatal("a second broker took the directory", other.Close())
		}
		refusal(t, err.Error())
	})
	t.Run("in two processes", func(t *testing.T) {
		out, err := ottlaCommand(t.Context(), t, "serve", "--set", "log.dirs="+dir, "--set", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0").CombinedOutput()
		if err == nil {
			t.Fatal("a second broker took the directory")
		}
		refusal(t, string(out))
	})
	w := dial(t, b.Addr())
	w.createTopics(newTopic("unharmed"))
	w.produce("unharmed", newBatch("v").bytes())
}

// TestForeignDirectory: the broker refuses a directory of another cluster or node. The
// error gives both values.
func TestForeignDirectory(t *testing.T) {
	const cluster, otherCluster = "q1Zr9aAtRk2xWb0hK3m7Ag", "AAAAAAAAAAAAAAAAAAAAEQ"
	for _, row := range []struct{ key, before, after string }{
		{"ottla.cluster.id", cluster, otherCluster},
		{"node.id", "7", "8"},
	} {
		t.Run(row.key, func(t *testing.T) {
			dir := t.TempDir()
			b, err := ottla.Start(t.Context(), ottla.Config{Dir: dir, Properties: map[string]string{row.key: row.before}})
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			other, err := ottla.Start(t.Context(), ottla.Config{Dir: dir, Properties: map[string]string{row.key: row.after}})
			if err == nil {
				t.Fatal("it was taken", other.Close())
			}
			for _, part := range []string{row.before, row.after, dir} {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("the error does not say %s: %v", part, err)
				}
			}
			again := start(t, ottla.Config{Dir: dir, Properties: map[string]string{row.key: row.before}})
			dial(t, again.Addr()).createTopics(newTopic("unharmed"))
		})
	}
}

// TestRefusedConfiguration: a configuration that ottla cannot honour prevents the start. The error
// names the key, and nothing is left behind.
func TestRefusedConfiguration(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	for _, row := range []struct {
		says       string
		properties map[string]string
	}{
		{"num.partitions", map[string]string{"num.partitions": "many"}},
		{"num.partitions", map[string]string{"num.partitions": "0"}},
		{"listeners", map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:-5"}},
		{"OTHER", map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0,OTHER://127.0.0.1:0,CONTROLLER://127.0.0.1:0"}},
		{"SASL_PLAINTEXT", map[string]string{
			"listeners":                      "SASL_PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
			"listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
			"inter.broker.listener.name":     "SASL_PLAINTEXT",
		}},
		{"TLS of listener SSL: a listener with TLS needs a certificate: set ssl.keystore.location", map[string]string{
			"listeners":                      "SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
			"listener.security.protocol.map": "SSL:SSL,CONTROLLER:PLAINTEXT",
			"inter.broker.listener.name":     "SSL",
		}},
		{"authorizer.class.name", map[string]string{"authorizer.class.name": "org.example.Authorizer"}},
	} {
		b, err := ottla.Start(t.Context(), ottla.Config{Properties: row.properties})
		if err == nil {
			t.Errorf("%v was taken: %v", row.properties, b.Close())
			continue
		}
		if !strings.Contains(err.Error(), row.says) {
			t.Errorf("%v: the error does not name %s: %v", row.properties, row.says, err)
		}
	}
	if found := files(t, temporary); len(found) > 0 {
		t.Errorf("left %v", found)
	}
}

// TestUnknownKeyStarts: an unknown key is only a warning, as in Kafka.
func TestUnknownKeyStarts(t *testing.T) {
	log := new(logText)
	b := start(t, ottla.Config{
		Properties: map[string]string{"num.partitons": "5", "my.own.plugin": "on"},
		Logger:     slog.New(slog.NewTextHandler(log, nil)),
	})
	log.await(t, "num.partitons")
	log.await(t, "num.partitions") // the suggestion
	dial(t, b.Addr()).createTopics(newTopic("t"))
}

// TestPortInUse: a failed start frees the ports that it had bound.
func TestPortInUse(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	free := freeAddress(t)
	for _, listeners := range []string{
		"PLAINTEXT://" + taken.Addr().String() + ",CONTROLLER://" + free,
		"PLAINTEXT://" + free + ",CONTROLLER://" + taken.Addr().String(),
	} {
		b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{"listeners": listeners}})
		if err == nil {
			t.Fatalf("a port in use was taken: %v", b.Close())
		}
		if _, port, _ := net.SplitHostPort(taken.Addr().String()); !strings.Contains(err.Error(), port) {
			t.Errorf("the error does not name the port %s: %v", port, err)
		}
		again, err := net.Listen("tcp", free)
		if err != nil {
			t.Fatalf("after the failed start: %v", err)
		}
		if err := again.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestConsoleWhileStarting: while a node waits for its controllers, the console says that it is
// starting and need not be restarted.
func TestConsoleWhileStarting(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	address := freeAddress(t)
	config := ottla.Config{Dir: t.TempDir(), Properties: map[string]string{
		"process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0", "controller.listener.names": "CONTROLLER",
		"controller.quorum.voters": "9@" + freeAddress(t), "ottla.cluster.id": "q1Zr9aAtRk2xWb0hK3m7Ag", "ottla.console.listener": address,
	}}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		b, err := ottla.Start(ctx, config)
		if b != nil {
			err = errors.Join(errors.New("it started"), b.Close())
		}
		ended <- err
	}()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: answerWithin}
	ask := func(path string) string {
		resp, err := client.Get("http://" + address + path)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("%d %s", resp.StatusCode, body)
	}
	await(t, "200 ok\n", func() string { return ask("/livez") })
	await(t, "503 not ok\ncritical: Broker 1 is not in service. It is in state \"starting\". Clients are sent to other brokers.\n",
		func() string { return ask("/readyz") }) // before the node has opened its directories there is less to say
	if page := ask("/metrics"); !strings.Contains(page, "ottla_broker_state{state=\"starting\"} 1") {
		t.Errorf("/metrics does not say that the broker is starting: %.300s", page)
	}
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the start ended with %v, want what it waited for, and that it was cancelled", err)
	}
}

// TestConnectionsPerAddress: max.connections.per.ip closes only the connections beyond the limit.
func TestConnectionsPerAddress(t *testing.T) {
	const most, tried = 5, 12
	b := start(t, ottla.Config{Properties: map[string]string{"max.connections.per.ip": strconv.Itoa(most)}})
	open := 0
	for range tried {
		if got := apiVersions(99)(dial(t, b.Addr()), ""); got != closed {
			open++
		}
	}
	if open != most {
		t.Errorf("%d of %d connections were served, want %d", open, tried, most)
	}
}

func files(t *testing.T, dir string) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	return found
}
