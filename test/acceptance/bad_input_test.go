//go:build slow

package acceptance

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// A badInput is something that a client should not send. The broker must give a typed
// answer or close the connection. After that it must still serve, and must have stored no
// record of a refused Produce.
type badInput struct {
	row string
	// send sends the bad input and returns the outcome. Only this row uses topic.
	send   func(w *wire, topic string) string
	want   string
	apache string // Apache Kafka 4.4's outcome, if it differs
	stored int64  // how many records of topic send may add
	// apacheStored is the same for Apache Kafka, if it accepts more than ottla.
	apacheStored int64
}

// notWithApache marks a row that would end Apache Kafka, or that it would answer very late.
const notWithApache = "do not ask"

func TestBadInput(t *testing.T) {
	log := new(logText)
	g := underTest(t, ottla.Config{
		Properties: map[string]string{
			"ottla.produce.max.decompressed.bytes": strconv.Itoa(256 << 20),
			"auto.create.topics.enable":            "false",
			"ottla.console.listener":               "127.0.0.1:0",
		},
		Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	var rows []badInput
	for _, table := range [][]badInput{frameRows(), versionRows(), bodyRows(), createTopicsRows(), produceRows(), producerRows(), fetchRows(), groupRows(), otherRows()} {
		rows = append(rows, table...)
	}
	var topics []kmsg.CreateTopicsRequestTopic
	for i := range rows {
		topics = append(topics, newTopic(topicName("bad", i)))
	}
	dial(t, g.addr).createTopics(topics...)

	// The rows that measure the memory of this process run first and alone.
	memoryRows(t, g)
	for i, row := range rows {
		if g.apache && row.apache == notWithApache {
			continue
		}
		t.Run(row.row, func(t *testing.T) {
			t.Parallel()
			topic := topics[i].Topic
			want := g.want(row.want, row.apache)
			if got := row.send(dial(t, g.addr), topic); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			stored := row.stored
			if g.apache && row.apacheStored > 0 {
				stored = row.apacheStored
			}
			assertServes(t, g, topic, stored)
		})
	}
	if g.apache {
		return
	}
	for hint := range foreignGreetings {
		t.Run("the log says "+hint, func(t *testing.T) {
			t.Parallel()
			if got := dial(t, g.addr).raw(foreignGreetings[hint]); got != closed {
				t.Errorf("got %q, want %q", got, closed)
			}
			log.await(t, hint)
		})
	}
	for reason, frame := range map[string][]byte{
		"bad_size": size(-1), "too_large": size(100<<20 + 1), "http": foreignGreetings["HTTP on a Kafka port"],
		"tls": foreignGreetings["TLS on a plaintext port"], "ssh": foreignGreetings["SSH on a Kafka port"],
	} {
		t.Run("counted as "+reason, func(t *testing.T) {
			t.Parallel()
			if got := dial(t, g.addr).raw(frame); got != closed {
				t.Errorf("got %q, want %q", got, closed)
			}
			series := fmt.Sprintf(`ottla_connections_closed_total{listener="PLAINTEXT",reason=%q}`, reason)
			await(t, "counted", func() string {
				if strings.Contains(metrics(t, g.broker), series) {
					return "counted"
				}
				return "not counted"
			})
		})
	}
}

// size returns a frame that announces n bytes and has body.
func size(n int32, body ...byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(n)), body...)
}

var foreignGreetings = map[string][]byte{
	"HTTP on a Kafka port":    []byte("GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"),
	"TLS on a plaintext port": {0x16, 0x03, 0x01, 0x00, 0xf5, 0x01, 0x00, 0x00, 0xf1, 0x03, 0x03},
	"SSH on a Kafka port":     []byte("SSH-2.0-OpenSSH_9.2\r\n"),
}

func frameRows() []badInput {
	raw := func(row string, b []byte) badInput {
		return badInput{row: row, want: closed, send: func(w *wire, _ string) string { return w.raw(b) }}
	}
	return []badInput{
		raw("size -1", size(-1)),
		raw("size -2^31", size(math.MinInt32)),
		raw("size 2^31-1", size(math.MaxInt32)),
		raw("size 100 MiB+1", size(100<<20+1)),
		raw("size 0", size(0)),
		raw("short header", size(4, 0, 3, 0, 1)),
		raw("256 zero bytes", make([]byte, 256)),
		raw("HTTP GET", foreignGreetings["HTTP on a Kafka port"]),
		raw("TLS hello", foreignGreetings["TLS on a plaintext port"]),
		raw("SSH banner", foreignGreetings["SSH on a Kafka port"]),
	}
}

func versionRows() []badInput {
	frame := func(row string, key, version int16, flexible bool) badInput {
		return badInput{row: row, want: closed, send: func(w *wire, _ string) string { return w.frame(key, version, flexible, make([]byte, 16)) }}
	}
	request := func(row string, req kmsg.Request) badInput {
		return badInput{row: row, want: closed, send: func(w *wire, _ string) string {
			if _, err := w.try(req); err != nil {
				return err.Error()
			}
			return "an answer"
		}}
	}
	heartbeat, alter, vote := kmsg.NewPtrBrokerHeartbeatRequest(), kmsg.NewPtrAlterPartitionRequest(), kmsg.NewPtrVoteRequest()
	heartbeat.Version, alter.Version, vote.Version = 2, 3, 2
	return []badInput{
		frame("api key 9999", 9999, 0, false),
		frame("api key -1", -1, 0, false),
		frame("Metadata v99", 3, 99, true),
		frame("Metadata v-1", 3, -1, false),
		frame("Fetch v3", 1, 3, false),
		frame("ZK-era LeaderAndIsr", 4, 2, false),
		frame("ZK-era StopReplica", 5, 1, false),
		frame("ZK-era UpdateMetadata", 6, 5, false),
		frame("ZK-era ControlledShutdown", 7, 2, false),
		{row: "ApiVersions v99", want: "UNSUPPORTED_VERSION, ApiVersions 0-5", send: apiVersions(99)},
		{row: "ApiVersions v-1", want: "UNSUPPORTED_VERSION, ApiVersions 0-5", send: apiVersions(-1)},
		request("BrokerHeartbeat on a broker listener", heartbeat),
		request("AlterPartition on a broker listener", alter),
		request("Vote on a broker listener", vote),
	}
}

// apiVersions returns a row that asks for a version which does not exist. The
// answer's body has version 0.
func apiVersions(version int16) func(*wire, string) string {
	return func(w *wire, _ string) string {
		w.write(handMade(18, version, version > 2, []byte{2, 't', 2, '1', 0}))
		b, err := w.read()
		if err != nil {
			return err.Error()
		}
		resp := kmsg.NewPtrApiVersionsResponse()
		if err := resp.ReadFrom(b[4:]); err != nil {
			return err.Error()
		}
		if len(resp.ApiKeys) != 1 {
			return fmt.Sprintf("%s and %d APIs", errorName(resp.ErrorCode), len(resp.ApiKeys))
		}
		k := resp.ApiKeys[0]
		return fmt.Sprintf("%s, %s %d-%d", errorName(resp.ErrorCode), kmsg.NameForKey(k.ApiKey), k.MinVersion, k.MaxVersion)
	}
}

func bodyRows() []badInput {
	metadata := func(row string, body ...byte) badInput {
		return badInput{row: row, want: closed, send: func(w *wire, _ string) string { return w.frame(3, 1, false, body) }}
	}
	flexible := func(row string, body ...byte) badInput {
		return badInput{row: row, want: closed, send: func(w *wire, _ string) string { return w.frame(3, 12, true, body) }}
	}
	// accepted rows ask for Metadata, so that the answer is known.
	accepted := func(row string, version int16, body []byte, extra []byte) badInput {
		return badInput{row: row, want: none, stored: 0, send: func(w *wire, _ string) string {
			w.write(handMade(3, version, version >= 9, append(append([]byte(nil), body...), extra...)))
			b, err := w.read()
			if err != nil {
				return err.Error()
			}
			resp := kmsg.NewPtrMetadataResponse()
			resp.Version = version
			b = b[4:]
			if version >= 9 {
				b = b[1:]
			}
			if err := resp.ReadFrom(b); err != nil {
				return err.Error()
			}
			return none
		}}
	}
	return []badInput{
		metadata("array of 2^30", 0x40, 0, 0, 0),
		{row: "array of -2", want: closed, send: func(w *wire, _ string) string {
			// DeleteTopics: an array of Metadata may be null.
			return w.frame(20, 1, false, []byte{0xff, 0xff, 0xff, 0xfe, 0, 0, 0, 0})
		}},
		metadata("null for a string that is not nullable", 0, 0, 0, 1, 0xff, 0xff),
		metadata("string of 32767 bytes, cut off", 0, 0, 0, 1, 0x7f, 0xff, 'a', 'b', 'c'),
		flexible("varint of 6 bytes", 0xff, 0xff, 0xff, 0xff, 0xff, 0x01),
		flexible("compact array of 2^30", 0x81, 0x80, 0x80, 0x80, 0x04),
		accepted("100 trailing bytes", 1, []byte{0, 0, 0, 0}, make([]byte, 100)),
		// This has no topics, three booleans (false), and one tagged field 999 of two bytes.
		accepted("odd tagged field", 12, []byte{1, 0, 0}, []byte{1, 0xe7, 0x07, 2, 1, 2}),
		{row: "topic name that is not UTF-8", want: "INVALID_TOPIC_EXCEPTION", send: func(w *wire, _ string) string {
			return metadataCode(w, "bad\xff\xfe")
		}},
		{row: "SaslHandshake on PLAINTEXT", want: "ILLEGAL_SASL_STATE", send: func(w *wire, _ string) string {
			req := kmsg.NewPtrSASLHandshakeRequest()
			req.Version, req.Mechanism = 1, "PLAIN"
			return outcome(w, req, func(r *kmsg.SASLHandshakeResponse) int16 { return r.ErrorCode })
		}},
		{row: "SaslAuthenticate on PLAINTEXT", want: "ILLEGAL_SASL_STATE", send: func(w *wire, _ string) string {
			req := kmsg.NewPtrSASLAuthenticateRequest()
			req.Version, req.SASLAuthBytes = 2, []byte("\x00user\x00secret")
			return outcome(w, req, func(r *kmsg.SASLAuthenticateResponse) int16 { return r.ErrorCode })
		}},
	}
}

// TestSlowFrame: a frame that stops arriving closes its connection soon. Apache Kafka waits for
// connections.max.idle.ms, which is ten minutes.
func TestSlowFrame(t *testing.T) {
	b := start(t, ottla.Config{Properties: map[string]string{"ottla.frame.timeout.ms": "200"}})
	for _, row := range []struct {
		row   string
		bytes []byte
	}{
		{"3 of 4 bytes of the size", size(260)[:3]},
		{"6 of 260 bytes", size(260, 0, 3)},
	} {
		t.Run(row.row, func(t *testing.T) {
			t.Parallel()
			if got := dial(t, b.Addr()).raw(row.bytes); got != closed {
				t.Errorf("got %q, want %q", got, closed)
			}
		})
	}
	t.Run("a connection may rest before its first request", func(t *testing.T) { // kafka-go's Dial sends none
		t.Parallel()
		w := dial(t, b.Addr())
		if err := w.conn.SetReadDeadline(time.Now().Add(600 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if _, err := w.conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("three frame timeouts later: %v, want the connection open", err)
		}
	})
}
