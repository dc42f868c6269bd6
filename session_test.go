package ottla_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/internal/cli"
	"ottla/test/testenv"
)

// commandVariable is an environment variable that makes this test binary run a command instead of
// the tests: ottla, or curl, which not every machine has. Its name does not begin with OTTLA_,
// which would make it configuration.
const commandVariable = "TEST_COMMAND"

func TestMain(m *testing.M) {
	switch os.Getenv(commandVariable) {
	case "ottla":
		os.Exit(cli.Main())
	case "curl":
		os.Exit(curl())
	}
	testenv.MostlyWaiting()
	os.Exit(m.Run())
}

// A session runs the commands of a page, as [runPage] says. It is a directory, a PATH that has
// ottla, and what runs in the background: a broker, or a cluster of `ottla cluster start`.
type session struct {
	t       *testing.T
	dir     string
	env     []string
	broker  *exec.Cmd
	printed *bufio.Reader     // by the broker
	notes   bytes.Buffer      // stderr of the broker; read it only after the broker has ended
	cluster bool              // there is one in dir
	real    map[string]string // the real addresses and ids, by those that the page shows
}

func newSession(t *testing.T) *session {
	s := &session{t: t, dir: t.TempDir(), real: map[string]string{}}
	bin := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ottla", "curl"} {
		script := fmt.Sprintf("#!/bin/sh\n%s=%s exec '%s' \"$@\"\n", commandVariable, name, self)
		if err := os.WriteFile(filepath.Join(bin, name), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s.env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + s.dir, "TMPDIR=" + s.dir}
	t.Cleanup(s.stop)
	return s
}

func (s *session) write(name string, lines []string) {
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// run runs the commands of a block, which begins after line at, and returns the
// block as it should be. A hidden block need not have the output of its commands.
func (s *session) run(at int, block []string, hidden bool) (out []string) {
	for i := 0; i < len(block); {
		step := block[i]
		next := i + 1
		for next < len(block) && !strings.HasPrefix(block[next], "$ ") && block[next] != "^C" {
			next++
		}
		want := block[i+1 : next]
		out = append(out, step)
		var got string
		var err error
		command, isCommand := strings.CutPrefix(step, "$ ")
		switch {
		case step == "^C":
			got = s.interrupt()
		case !isCommand:
			s.t.Fatalf("line %d: a console block begins with a command", at+i+1)
		case strings.HasPrefix(command, "ottla serve"):
			got = s.serve(command)
		case strings.HasPrefix(command, "ottla cluster start"):
			got, err = s.startCluster(command)
		case strings.HasPrefix(command, "export "):
			s.export(command)
		default:
			got, err = s.command(command)
		}
		if err != nil && (hidden || slices.Contains(want, elision)) {
			s.t.Fatalf("line %d: %s: %v\n%s", at+i+1, command, err, got)
		}
		s.learn(strings.Join(want, "\n"), got)
		got = s.shown(got)
		if hidden && len(want) == 0 || alike(got, strings.Join(want, "\n")) {
			out = append(out, want...)
		} else if got != "" {
			out = append(out, strings.Split(got, "\n")...)
		}
		i = next
	}
	return out
}

func (s *session) shell(command string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", command)
	cmd.Dir, cmd.Env = s.dir, s.env
	return cmd
}

// command runs a command to its end, with the real addresses and ids, and returns its output.
// The error is that of its exit code.
func (s *session) command(command string) (string, error) {
	var real []string
	for shown, address := range s.real {
		real = append(real, shown, address)
	}
	cmd := s.shell(strings.NewReplacer(real...).Replace(command))
	stuck := time.AfterFunc(pageTimeout, func() { _ = cmd.Process.Kill() })
	out, err := cmd.CombinedOutput()
	if !stuck.Stop() {
		s.t.Errorf("%s did not end: %v", command, err)
	}
	return string(out), err
}

// export sets a variable for the commands after it, as a shell does.
func (s *session) export(command string) {
	name, _, _ := strings.Cut(strings.TrimPrefix(command, "export "), "=")
	value, err := s.command(command + "; printenv " + name)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", command, err, value)
	}
	s.env = append(s.env, name+"="+strings.TrimSpace(value))
}

// shown replaces real addresses, ids and the directory by those that the page shows.
func (s *session) shown(text string) string {
	shown := []string{s.dir, "/home/you"}
	for address, real := range s.real {
		pad := strings.Repeat(" ", max(0, len(real)-len(address)))
		shown = append(shown, real+"  ", address+pad+"  ", real, address) // a column keeps its width
	}
	return strings.TrimRight(strings.NewReplacer(shown...).Replace(text), "\n")
}

// differing matches what has a name of its own in each run: addresses and ids.
var differing = regexp.MustCompile(`127\.0\.0\.1:\d+|\b[A-Za-z0-9_-]{22}\b`)

// learn notes what the names on the page are in this run: those at the same places of the output.
func (s *session) learn(shown, got string) {
	names, real := differing.FindAllString(shown, -1), differing.FindAllString(got, -1)
	for i, name := range names {
		if len(names) == len(real) && s.real[name] == "" {
			s.real[name] = real[i]
		}
	}
}

// startCluster runs `ottla cluster start`, which takes the first free ports.
func (s *session) startCluster(command string) (string, error) {
	if !s.cluster {
		s.cluster = true
		unlock, err := testenv.LockPorts()
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(unlock)
		s.t.Cleanup(func() { _, _ = s.command("ottla cluster stop") }) // it may be stopped already
	}
	return s.command(command)
}

// addresses has the addresses that the page shows, and where the output of
// serve has the real ones.
var addresses = map[string]*regexp.Regexp{
	"127.0.0.1:9092": regexp.MustCompile(`clients +(\S+)`),
	"127.0.0.1:9644": regexp.MustCompile(`console +http://(\S+)`),
	"127.0.0.1:8081": regexp.MustCompile(`schemas +http://(\S+)`),
}

// serve starts a broker on free ports and returns its greeting.
func (s *session) serve(command string) string {
	if s.broker != nil {
		s.t.Fatal("a broker runs already; end it with a line ^C")
	}
	s.broker = s.shell("exec " + strings.ReplaceAll(command, "127.0.0.1:8081", "127.0.0.1:0")) // the schema registry
	s.broker.Env = append(s.env, "OTTLA_LISTENERS=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "OTTLA_CONSOLE_LISTENER=127.0.0.1:0")
	s.notes.Reset()
	s.broker.Stderr = &s.notes
	pipe, err := s.broker.StdoutPipe()
	if err == nil {
		err = s.broker.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.printed = bufio.NewReader(pipe)
	greeting := ""
	for !strings.Contains(greeting, "ready in") {
		line, err := s.printed.ReadString('\n')
		if err != nil {
			s.t.Fatalf("%s printed %q and ended: %v\n%s", command, greeting, s.broker.Wait(), &s.notes)
		}
		greeting += line
	}
	for shown, where := range addresses {
		if m := where.FindStringSubmatch(greeting); m != nil {
			s.real[shown] = m[1]
		}
	}
	server := s.real["127.0.0.1:9092"]
	s.env = append(s.env, "OTTLA_BOOTSTRAP_SERVER="+server)
	return strings.ReplaceAll(greeting, " -b "+server, "") // which it says because the port is not 9092
}

// interrupt ends the broker as Ctrl-C does. It returns what the broker then
// prints, without the log.
func (s *session) interrupt() string {
	if s.broker == nil {
		s.t.Fatal("there is no broker to interrupt")
	}
	stuck := time.AfterFunc(pageTimeout, func() { _ = s.broker.Process.Kill() })
	err := s.broker.Process.Signal(syscall.SIGINT)
	out, readErr := io.ReadAll(s.printed)
	if waitErr := s.broker.Wait(); err != nil || readErr != nil || waitErr != nil || !stuck.Stop() {
		s.t.Fatalf("the broker did not end well: %v, %v, %v\n%s", err, readErr, waitErr, &s.notes)
	}
	s.broker = nil
	const stopping = "stopping; press Ctrl-C again to stop immediately" // on a terminal it stands alone
	for line := range strings.Lines(s.notes.String()) {
		switch {
		case strings.Contains(line, stopping):
			out = append(out, stopping+"\n"...)
		case !strings.HasPrefix(line, "{"):
			out = append(out, line...)
		}
	}
	return string(out)
}

// stop kills the broker if it still runs.
func (s *session) stop() {
	if s.broker == nil {
		return
	}
	_ = s.broker.Process.Kill()
	_ = s.broker.Wait() // returns the signal as an error
	s.broker = nil
}

// curl prints the page at the last argument's URL, as curl -s does, and returns the exit code.
func curl() int {
	resp, err := http.Get(os.Args[len(os.Args)-1])
	if err == nil {
		_, err = io.Copy(os.Stdout, resp.Body)
		err = errors.Join(err, resp.Body.Close())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// volatile matches what differs between two runs, and has what replaces it
// before they are compared.
var volatile = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT[0-9:.]+(Z|[+-]\d\d:\d\d)`), "TIME"},
	{regexp.MustCompile(`\b1[0-9]{12}\b`), "TIME"}, // ms since 1970
	{regexp.MustCompile(`\b\d+(\.\d+)? ?(µs|ms|s)\b`), "DURATION"},
	{regexp.MustCompile(`\b[A-Za-z0-9_-]{22}\b`), "ID"},
	{regexp.MustCompile(`\b\d+(\.\d+)? ([KMGTP]i)?B\b`), "SIZE"},
	{regexp.MustCompile(`\b\d+ batch(es)?\b`), "BATCHES"},                   // a busy machine makes more of them
	{regexp.MustCompile(`node \d serves clients`), "node N serves clients"}, // whichever is first
	{regexp.MustCompile(`ottla \d+\.\d+\.\d+\S* · \S+`), "ottla VERSION · PLATFORM"},
	{regexp.MustCompile(`(crc:?) *[0-9a-f]+`), "$1 CRC"},
	{regexp.MustCompile(`(?m)[ \t]+$`), ""},
	{regexp.MustCompile(`[ \t]+`), " "},
}

// elision is a line of a page that stands for any number of lines of output.
const elision = "…"

// alike reports whether an output differs from that on a page only in what is volatile or elided.
func alike(got, want string) bool {
	for _, v := range volatile {
		got, want = v.pattern.ReplaceAllString(got, v.with), v.pattern.ReplaceAllString(want, v.with)
	}
	var pattern strings.Builder
	for line := range strings.SplitSeq(want, "\n") {
		if line == elision {
			pattern.WriteString(`(?:.*\n)*`)
		} else {
			pattern.WriteString(regexp.QuoteMeta(line) + `\n`)
		}
	}
	return regexp.MustCompile(`\A` + pattern.String() + `\z`).MatchString(got + "\n")
}

func TestAlike(t *testing.T) {
	for _, c := range []struct {
		got, want string
		alike     bool
	}{
		{"done in 3 ms", "done in 20 ms", true},
		{"a\nb", "a", false},
		{"", "a", false},
		{"a\nb\nc", "…\nc", true},
		{"a\nc", "a\n…\nc", true},
		{"a\nb\nc", "…\nb", false},
		{"a b", "a …", false},
	} {
		if got := alike(c.got, c.want); got != c.alike {
			t.Errorf("alike(%q, %q) = %t", c.got, c.want, got)
		}
	}
}
