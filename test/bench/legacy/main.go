//go:build linux

// Command legacy measures a broker's CPU time for a GB of values that arrive as message sets in
// Produce 2, beside the same as batches in today's version. `make bench-legacy` runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/transport"
	"ottla/test/bench/rig"
	"ottla/test/messageset"
)

// A trial is what each request has.
type trial struct {
	valueBytes, records int
	codec               record.Codec
}

// 16 KB is the Java client's batch.size, and 1 MB about the most that a topic takes by default.
var trials = []trial{
	{100, 160, record.None}, {100, 7000, record.None}, {1000, 16, record.None}, {1000, 900, record.None},
	{1000, 16, record.Snappy}, {1000, 16, record.LZ4}, {1000, 16, record.Gzip},
}

const (
	topic         = "t"
	legacyVersion = 2
	// currentVersion is the last that names a topic.
	currentVersion = 12
	rounds         = 4 // in which the versions take turns
)

func main() {
	binary := flag.String("ottla", "./ottla", "the `binary` to measure")
	megabytes := flag.Int("mb", 1000, "`megabytes` of values for each version in each trial")
	flag.Parse()
	if err := run(*binary, *megabytes*1e6); err != nil {
		fmt.Fprintln(os.Stderr, "legacy:", err)
		os.Exit(1)
	}
}

func run(binary string, total int) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "ottla-bench-legacy-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var results rig.Results
	for _, t := range trials {
		name := fmt.Sprintf("CPU ms for a GB, %d records of %d bytes a request, %s", t.records, t.valueBytes, t.codec)
		seconds, err := t.measure(ctx, binary, dir, total)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		results.AddBaseline(name, 1000*seconds[0])
		results.Add(name, 1000*seconds[1])
	}
	results.Print(fmt.Sprint("Produce ", currentVersion), fmt.Sprint("Produce ", legacyVersion))
	return nil
}

// measure returns a new broker's CPU seconds for a GB, in the order of requests.
func (t trial) measure(ctx context.Context, binary, dir string, total int) (seconds [2]float64, err error) {
	b, err := rig.StartOttla(ctx, binary, dir)
	if err != nil {
		return seconds, err
	}
	defer b.Remove()
	if err := b.Create(ctx, 1, topic); err != nil {
		return seconds, err
	}
	conn, err := transport.Dial(ctx, b.Address, transport.ClientOptions{Dial: new(net.Dialer).DialContext})
	if err != nil {
		return seconds, err
	}
	defer conn.Close()
	requests, perRound := t.requests(), max(1, total/rounds/t.valueBytes/t.records)
	gigabytes := float64(rounds*perRound*t.valueBytes*t.records) / 1e9
	for range rounds {
		for i, req := range requests {
			before, err1 := b.Usage()
			err2 := send(ctx, conn, req, perRound)
			after, err3 := b.Usage()
			if err := errors.Join(err1, err2, err3); err != nil {
				return seconds, err
			}
			seconds[i] += (after.CPUSeconds - before.CPUSeconds) / gigabytes
		}
	}
	return seconds, nil
}

// requests returns the same records in today's version, and in the legacy one.
func (t trial) requests() [2]*kmsg.ProduceRequest {
	builder := record.NewBuilder(nil, record.BatchOptions{Compression: record.Compression{Codec: t.codec}})
	var messages []messageset.Message
	rng, now := rand.New(rand.NewPCG(1, 2)), time.Now().UnixMilli()
	for range t.records {
		var value []byte
		for len(value) < t.valueBytes {
			value = fmt.Appendf(value, `"field%d":%d,`, rng.IntN(10), rng.IntN(1e6))
		}
		value = value[:t.valueBytes]
		builder.Append(record.Record{Timestamp: now, Value: value})
		messages = append(messages, messageset.Message{Timestamp: now, Value: value})
	}
	request := func(version int16, records []byte) *kmsg.ProduceRequest {
		return &kmsg.ProduceRequest{Version: version, Acks: -1, TimeoutMillis: int32(rig.Patience.Milliseconds()),
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}}
	}
	return [2]*kmsg.ProduceRequest{request(currentVersion, builder.Bytes()), request(legacyVersion, messageset.Encode(1, int8(t.codec), messages...))}
}

// send sends a request n times, with five in flight as the Java client has.
func send(ctx context.Context, conn *transport.Client, req kmsg.Request, n int) error {
	var inFlight []transport.InFlight
	for n > 0 || len(inFlight) > 0 {
		for ; n > 0 && len(inFlight) < 5; n-- {
			sent, err := conn.Send(ctx, req)
			if err != nil {
				return err
			}
			inFlight = append(inFlight, sent)
		}
		resp, err := inFlight[0].Wait(ctx)
		if err != nil {
			return err
		}
		if code, message := protocol.FindError(resp, func(code int16) bool { return code != 0 }); code != 0 {
			return fmt.Errorf("error code %d: %s", code, message)
		}
		inFlight = inFlight[1:]
	}
	return nil
}
