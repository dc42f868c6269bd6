package transport

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const slowFetchBytes = 1 << 20

// answerFetches responds to a Fetch from a file, and to Metadata with 2 MiB.
func answerFetches(_ context.Context, r *Request) (Response, Pending) {
	if resp, ok := r.Body.ResponseKind().(*kmsg.MetadataResponse); ok {
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: make([]int32, 512<<10)}}}}
		return resp, nil
	}
	return &fileAnswer{id: r.Header.CorrelationID, n: slowFetchBytes}, nil
}

// readSlowly reads the response to a Fetch at 1 kB in ten seconds, and returns the error.
func readSlowly(c net.Conn) error {
	const frame = 4 + 4 + slowFetchBytes
	for left := frame; left > 0; left -= 1000 {
		time.Sleep(10 * time.Second)
		if _, err := io.ReadFull(c, make([]byte, min(left, 1000))); err != nil {
			return err
		}
	}
	return nil
}

func TestSlowReaderStaysConnected(t *testing.T) {
	for _, memoryIsShort := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, answerFetches, nil)
			c := f.dial()
			send(t, c, largeFetch(1))
			synctest.Wait()
			for i := 0; memoryIsShort && i < 30; i++ { // these hold the memory, and give way to each other
				send(t, f.dial(), metadataRequest(1))
				synctest.Wait()
			}
			if err := readSlowly(c); err != nil {
				t.Fatalf("memory is short: %v: %v\n%s", memoryIsShort, err, f.log)
			}
			if closed := f.metric("ottla_connections_closed_total", reasonSlowFrame); closed > 0 != memoryIsShort {
				t.Errorf("memory is short: %v: %v connections gave way", memoryIsShort, closed)
			}
		})
	}
}

func TestSlowReaderWithTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startTLS(t, answerFetches)
		c := f.dialTLS(nil)
		send(t, c, largeFetch(1))
		if err := readSlowly(c); err != nil {
			t.Fatalf("%v\n%s", err, f.log)
		}
	})
}

// TestSlowReaderWithTLSGivesWay: readers take several TLS records a second, and hold all memory.
func TestSlowReaderWithTLSGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startTLS(t, answerFetches)
		var readers sync.WaitGroup
		for range 12 {
			c := f.dialTLS(nil)
			send(t, c, metadataRequest(1))
			readers.Go(func() {
				for err := error(nil); err == nil; _, err = io.ReadFull(c, make([]byte, tlsRecord)) {
					time.Sleep(patience / 4)
				}
			})
			synctest.Wait()
		}
		c, begin := f.dial(), time.Now()
		send(t, c, metadataRequest(2))
		wantID(t, c, 2)
		if took := time.Since(begin); took > 15*patience {
			t.Errorf("a client that reads was answered after %s", took)
		}
		f.Close()
		readers.Wait()
	})
}

func TestSlowReaderGivesWayToAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, answerFetches, nil)
		done, slow, recent := f.dial(), f.dial(), f.dial()
		send(t, done, largeFetch(1))
		wantID(t, done, 1)
		send(t, slow, largeFetch(1))
		time.Sleep(slowRead + time.Second)
		send(t, recent, largeFetch(1))
		synctest.Wait()
		f.DisconnectSlowReaders("a log directory is full")
		synctest.Wait()
		wantID(t, recent, 1)
		if f.Connections() != 2 || !strings.Contains(f.log.String(), `clientId=tester reason=stalled_reader error="a log directory is full`) {
			t.Errorf("%d connections are left, want 2:\n%s", f.Connections(), f.log)
		}
	})
}

func TestClientMayPauseInARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, answerAll, nil)
		c, frame := f.dial(), metadataRequest(1)
		for _, part := range [][]byte{frame[:2], frame[2:9], frame[9:]} {
			time.Sleep(9 * time.Minute)
			send(t, c, part)
		}
		wantID(t, c, 1)
	})
}
