//go:build chaos

package chaos

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"ottla/test/chaos/history"
	"ottla/test/testenv"
)

// installJudges installs what only TestVerdict needs. The lab has no network for that.
func installJudges(ctx context.Context) error {
	_, err := testenv.StreamsTestJars(ctx)
	return errors.Join(err, testenv.Debian(ctx, "kcat", "xfsprogs"))
}

// A tool is the process of a third-party client.
type tool struct {
	batch   *batch
	name    string
	cmd     *exec.Cmd
	mayExit atomic.Bool
	exited  chan struct{} // closed after the last line of output is handled
}

// A lineHandler takes a line of a tool's standard output. An error is a violation.
type lineHandler func(line string) error

// startTool starts a tool that must run until it is stopped.
func (b *batch) startTool(name string, cmd *exec.Cmd, handle lineHandler) *tool {
	t := &tool{batch: b, name: name, cmd: cmd}
	t.start(handle)
	return t
}

// runTool runs a tool to its end, and reports whether it succeeded. Otherwise that is a violation.
func (b *batch) runTool(name string, cmd *exec.Cmd, handle lineHandler) bool {
	t := &tool{batch: b, name: name, cmd: cmd}
	t.mayExit.Store(true)
	t.start(handle)
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()
	_ = t.wait(ctx) // a timeout shows in the exit status
	t.kill()
	if !cmd.ProcessState.Success() {
		b.violated("%s failed: %v", name, cmd.ProcessState)
	}
	return cmd.ProcessState.Success()
}

func (t *tool) start(handle lineHandler) {
	b := t.batch
	stdout, stderr := logFile(b.t, t.name+"-out"), logFile(b.t, t.name)
	t.cmd.Stderr, t.exited = stderr, make(chan struct{})
	pipe, err := t.cmd.StdoutPipe()
	if err == nil {
		err = t.cmd.Start()
	}
	if err != nil {
		b.t.Fatalf("start %s: %v", t.name, err)
	}
	b.t.Cleanup(t.kill)
	go func() {
		defer close(t.exited)
		defer stdout.Close()
		defer stderr.Close()
		t.read(bufio.NewReader(io.TeeReader(pipe, stdout)), handle)
		if err := t.cmd.Wait(); !t.mayExit.Load() {
			b.violated("%s ended by itself: %v", t.name, err)
		}
	}()
}

// read handles all complete lines, and reports the first error. A kill can truncate the last line.
func (t *tool) read(output *bufio.Reader, handle lineHandler) {
	for reported := false; ; {
		line, err := output.ReadString('\n')
		if err != nil {
			return
		}
		if err := handle(strings.TrimSuffix(line, "\n")); err != nil && !reported {
			t.batch.violated("%s: %v", t.name, err)
			reported = true
		}
	}
}

func (t *tool) wait(ctx context.Context) error {
	select {
	case <-t.exited:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stop has the tool shut down cleanly, and waits for that.
func (t *tool) stop() {
	t.mayExit.Store(true)
	_ = t.cmd.Process.Signal(syscall.SIGTERM) // fails if it has ended
	t.batch.expect(t.name+" shuts down", t.wait)
	t.kill()
}

func (t *tool) kill() {
	t.mayExit.Store(true)
	_ = t.cmd.Process.Kill() // fails if it has ended
	<-t.exited
}

// java returns the command for a class below org.apache.kafka. Each tool needs its own JVM, as only
// a signal stops it.
func (b *batch) java(install func(context.Context) (string, error), class string, args ...string) *exec.Cmd {
	jars, err := install(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	return testenv.QuickJava(context.Background(), jars, "", "org.apache.kafka."+class, args...)
}

// properties returns the path of a file with the settings of a Java client.
func (b *batch) properties(lines ...string) string {
	path := filepath.Join(b.t.TempDir(), "client.properties")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		b.t.Fatal(err)
	}
	return path
}

func (c *cluster) bootstrapServers() string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.ip()+":9092")
	}
	return strings.Join(all, ",")
}

// The sources of the records in a transcript. All but the first are the ids of consumer groups.
const (
	acknowledgements = "acknowledgements"
	javaGroup        = "VerifiableConsumer"
	librdkafkaGroup  = "librdkafka"
	finalGroup       = "VerifiableConsumer-final"  // starts after the last fault
	mirrorGroup      = "VerifiableConsumer-mirror" // likewise, in the mirror's cluster
)

// A transcript collects the records of a topic that clients report.
type transcript struct {
	topic string

	mu      sync.Mutex
	records map[string][]history.Record // by source
	next    map[string][]int64          // by source and partition: the offset after the last record
}

func newTranscript(topic string, sources ...string) *transcript {
	t := &transcript{topic: topic, records: map[string][]history.Record{}, next: map[string][]int64{}}
	for _, source := range sources {
		t.addSource(source)
	}
	return t
}

func (t *transcript) addSource(source string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.records[source], t.next[source] = nil, make([]int64, len(judgedTopics[t.topic].replicas))
}

func (t *transcript) count(source string) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int64(len(t.records[source]))
}

func (t *transcript) add(source string, r history.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.records[source] = append(t.records[source], r)
	t.next[source][r.Partition] = r.Offset + 1
}

func (t *transcript) addProgress(to map[string]int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for source, offsets := range t.next {
		for p, offset := range offsets {
			to[fmt.Sprintf("%s of %s-%d", source, t.topic, p)] = offset
		}
	}
}

// caughtUp returns an error if a group has not reached the end of the log.
func (t *transcript) caughtUp(log []history.Record) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for source, next := range t.next {
		for _, r := range log {
			if source != acknowledgements && r.Offset >= next[r.Partition] {
				return fmt.Errorf("%s is at offset %d of partition %d", source, next[r.Partition], r.Partition)
			}
		}
	}
	return nil
}

func (t *transcript) check(log []history.Record) []history.Anomaly {
	t.mu.Lock()
	all := history.Transcript{Acknowledged: t.records[acknowledgements], Read: maps.Clone(t.records), Log: log}
	t.mu.Unlock()
	delete(all.Read, acknowledgements)
	return all.Check()
}
