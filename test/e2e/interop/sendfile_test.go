//go:build interop

package interop

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestSendfile watches the broker's system calls while a client fetches a large range. The
// kernel must send the records from the file. The broker itself may only read batch headers, to
// find the end of the range.
func TestSendfile(t *testing.T) {
	const topic, count, size = "large", 64, 500_000
	dir := t.TempDir()
	b := startBroker(t, dir)
	b.create(t, topic, 1)
	p := b.newProducer(t, kgo.NoCompression())
	for range count {
		if err := p.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, size)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	keepInMemory(t, filepath.Join(dir, topic+"-0", "00000000000000000000.log"))
	var sent, read int64
	for call := range strings.Lines(strace(t, b, func() { fetchAll(t, b, topic, count) })) {
		m := onSegment.FindStringSubmatch(call)
		if m == nil {
			continue
		}
		n, err := strconv.ParseInt(m[2], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if m[1] == "sendfile" {
			sent += n
		} else {
			read += n
		}
	}
	t.Logf("%d bytes by sendfile, %d by read", sent, read)
	if sent < count*size {
		t.Errorf("sendfile sent %d bytes of %d", sent, count*size)
	}
	if most := int64(count * 1000); read > most { // a header has 61 bytes, and a little more is read
		t.Errorf("%d bytes of the segment were read, more than %d", read, most)
	}
}

// keepInMemory locks a file in the page cache. Some machines evict pages though memory is free,
// and the broker reads and verifies what it has to load again.
func keepInMemory(t *testing.T, path string) {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	mapped, err := syscall.Mmap(int(file.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Munmap(mapped) }) // it fails only for a wrong address
	if err := syscall.Mlock(mapped); err != nil {
		t.Logf("pages may be evicted, since ulimit -l is too low to lock them: %v", err)
	}
}

// onSegment matches a call that read or sent bytes of a segment file, with the call's name and
// the number of bytes.
var onSegment = regexp.MustCompile(`\b(sendfile|read|pread64|readv|preadv2?)\(.*/\d{20}\.log>.* = (\d+)`)

// strace returns the system calls with which the broker reads files while f runs. Each has
// the names of its files.
func strace(t *testing.T, b *broker, f func()) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("strace", "-ff", "-y", "-s", "0", "-e", "trace=sendfile,read,pread64,readv,preadv,preadv2", "-o", filepath.Join(dir, "thread"), "-p", strconv.Itoa(b.process.Pid))
	told, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(told).ReadString('\n'); err != nil || !strings.Contains(line, "attached") {
		t.Fatalf("strace: %q, %v", line, err)
	}
	f()
	cmd.Process.Signal(syscall.SIGINT)
	io.Copy(io.Discard, told)
	cmd.Wait() // reports the signal
	threads, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	var calls strings.Builder
	for _, file := range threads { // one file each, so that no call is split into two lines
		of, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		calls.Write(of)
	}
	return calls.String()
}

func fetchAll(t *testing.T, b *broker, topic string, count int) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
		kgo.FetchMaxPartitionBytes(16<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for left := count; left > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(fmt.Errorf("%d records left: %w", left, err))
		}
		left -= fetches.NumRecords()
	}
}
