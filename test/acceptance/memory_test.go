//go:build slow

package acceptance

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"
)

// memoryRows test that the broker reserves no memory for what a client only announces. They run one
// after the other, because they measure this process, which is the broker's too.
func memoryRows(t *testing.T, g target) {
	const limit = raceFactor * 64 << 20
	if !g.apache { // Apache with 512 MiB would end, or take half a minute
		t.Run("size 100 MiB without a body from 1000 connections", func(t *testing.T) {
			topic := topicName("claims", 0)
			dial(t, g.addr).createTopics(newTopic(topic))
			growth := memoryGrowth(t, func() {
				for range 1000 {
					dial(t, g.addr).write(append(size(100<<20), handMade(0, 9, true, nil)[4:]...))
				}
				assertServes(t, g, topic, 0)
			})
			if growth > limit {
				t.Errorf("memory grew by %d MiB, want at most %d", growth>>20, limit>>20)
			}
		})
		t.Run("10000 idle connections", func(t *testing.T) {
			// The broker runs in a process of its own, so that each has enough descriptors.
			var log logText
			p := serve(t, &log, t.TempDir())
			far, topic := target{addr: p.address}, topicName("idle", 0)
			dial(t, far.addr).createTopics(newTopic(topic))
			idle := make([]*wire, 10_000)
			for i := range idle {
				idle[i] = dial(t, far.addr)
			}
			assertServes(t, far, topic, 0)
			for _, w := range idle {
				if got := apiVersions(0)(w, ""); !strings.HasPrefix(got, none) {
					t.Fatalf("one that was idle: %s; the broker said\n%.2000s", got, log.String())
				}
			}
		})
	}
	t.Run("gzip bomb 0.06 to 64 MiB", func(t *testing.T) { bomb(t, g, 64<<20, none) })
	t.Run("gzip bomb 0.5 to 512 MiB", func(t *testing.T) { bomb(t, g, 512<<20, g.want("MESSAGE_TOO_LARGE", none)) })
	t.Run("200,000 pipelined ApiVersions, never read", func(t *testing.T) {
		topic := topicName("pipelined", 0)
		dial(t, g.addr).createTopics(newTopic(topic))
		requests := bytes.Repeat(longApiVersions(), 200_000) // more than the kernel buffers
		growth := memoryGrowth(t, func() {
			w := dial(t, g.addr)
			if err := w.conn.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
				t.Fatal(err)
			}
			// The broker must stop reading if its answers are not read.
			if n, err := w.conn.Write(requests); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("after %d bytes: %v, want the broker to stop reading and keep the connection", n, err)
			}
			assertServes(t, g, topic, 0)
		})
		if growth > limit {
			t.Errorf("memory grew by %d MiB, want at most %d", growth>>20, limit>>20)
		}
	})
}

// longApiVersions returns an ApiVersions v3 request of 125 bytes.
func longApiVersions() []byte {
	return handMade(18, 3, true, append(append([]byte{102}, strings.Repeat("n", 101)...), 2, '1', 0))
}

// bomb sends a gzip batch with one record of size zeros, while another client goes on producing.
func bomb(t *testing.T, g target, size int, want string) {
	const limit, otherWithin = raceFactor * 32 << 20, 2 * time.Second
	topic, other := topicName("bomb", size), topicName("beside-bomb", size)
	dial(t, g.addr).createTopics(newTopic(topic), newTopic(other))
	b := newBatch("").with(func(b *batch) { b.records, b.attributes = gzipZeros(t, size), 1 }).bytes()
	if len(b) > 1<<20 {
		t.Fatalf("the bomb of %d bytes is too large as it is", len(b))
	}

	answered := make(chan string, 1)
	growth := memoryGrowth(t, func() {
		w, beside := dial(t, g.addr), dial(t, g.addr)
		go func() { answered <- outcome(w, produceOf(topic, b), produceCode) }()
		for got := ""; got == ""; {
			begin := time.Now()
			beside.produce(other, newBatch("good").bytes())
			if took := time.Since(begin); took > otherWithin {
				t.Errorf("a record beside it took %s, want at most %s", took, otherWithin)
			}
			select {
			case got = <-answered:
				if got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			default:
			}
		}
	})
	if growth > limit {
		t.Errorf("memory grew by %d MiB, want at most %d", growth>>20, limit>>20)
	}
	stored := int64(0)
	if want == none {
		stored = 1
	}
	assertServes(t, g, topic, stored)
}

// gzipZeros returns a record in gzip whose value is n zeros. n must be a multiple of 1 MiB: the
// deflate blocks of one MiB are repeated, which is fast.
func gzipZeros(t *testing.T, n int) []byte {
	t.Helper()
	deflate := func(b []byte, finish func(*flate.Writer) error) []byte {
		var out bytes.Buffer
		z, err := flate.NewWriter(&out, flate.BestCompression)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := z.Write(b); err != nil {
			t.Fatal(err)
		}
		if err := finish(z); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	head := binary.AppendVarint([]byte{0, 0, 0}, -1) // attributes, both deltas, null key
	head = binary.AppendVarint(head, int64(n))
	tail := []byte{0} // no headers
	head = append(binary.AppendVarint(nil, int64(len(head)+n+len(tail))), head...)
	zeros := make([]byte, 1<<20)

	crc := crc32.NewIEEE()
	crc.Write(head)
	for range n / len(zeros) {
		crc.Write(zeros)
	}
	crc.Write(tail)
	out := []byte{0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff} // RFC 1952
	out = append(out, deflate(head, (*flate.Writer).Flush)...)
	out = append(out, bytes.Repeat(deflate(zeros, (*flate.Writer).Flush), n/len(zeros))...)
	out = append(out, deflate(tail, (*flate.Writer).Close)...)
	out = binary.LittleEndian.AppendUint32(out, crc.Sum32())
	return binary.LittleEndian.AppendUint32(out, uint32(len(head)+n+len(tail)))
}

// memoryGrowth runs f and returns by how many bytes the memory of this process grew at its peak.
// That is resident memory on Linux, and elsewhere the memory that Go took from the system.
func memoryGrowth(t *testing.T, f func()) int64 {
	t.Helper()
	debug.FreeOSMemory()
	if runtime.GOOS != "linux" {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		return int64(after.Sys - before.Sys)
	}
	// Writing 5 resets the peak to the present size (proc_pid_clear_refs(5)).
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
		t.Fatal(err)
	}
	before := residentBytes(t, "self", "VmRSS")
	f()
	return residentBytes(t, "self", "VmHWM") - before
}

// residentBytes returns a value of a process's /proc/…/status in bytes.
func residentBytes(t *testing.T, process, name string) int64 {
	t.Helper()
	status, err := os.ReadFile("/proc/" + process + "/status")
	if err != nil {
		t.Fatal(err)
	}
	_, after, found := strings.Cut(string(status), name+":")
	kilobytes, _, _ := strings.Cut(strings.TrimSpace(after), " ")
	n, err := strconv.ParseInt(kilobytes, 10, 64)
	if !found || err != nil {
		t.Fatalf("no %s in the status of process %s: %v", name, process, err)
	}
	return n << 10
}
