package testenv

import (
	"bufio"
	"context"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os/exec"
	"strings"
)

//go:embed java/*.java
var embedded embed.FS

// HostSource is the source of the class that [StartHost] runs, for [Classes]. It belongs to the
// jars of [KafkaJars].
func HostSource() fs.FS {
	dir, err := fs.Sub(embedded, "java")
	if err != nil {
		panic(err) // the path is a constant
	}
	return dir
}

// A Host is one JVM for many programs, as each JVM takes seconds of processor time to start.
// java/Host.java says how it goes about it.
type Host struct {
	Port   int // of the loopback address, where it takes calls
	Stderr Log // of all programs, but for those whose call begins with 2>&1
	stdin  io.Closer
	ended  chan struct{}
}

// quick are flags of a JVM that starts soon and touches little memory. To verify the classes takes
// almost half of a start's time.
var quick = []string{"-Xms48m", "-Xmx768m", "-Xmn24m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
	"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"}

// QuickJava is [Java] for a program that runs for seconds, not for hours.
func QuickJava(ctx context.Context, jars, classes, class string, args ...string) *exec.Cmd {
	return Java(ctx, jars, classes, quick, class, args...)
}

// StartHost starts a JVM on the jars of [KafkaJars] and on classes that were made with
// [HostSource]. It runs until Close.
func StartHost(jars, classes string) (*Host, error) {
	cmd := QuickJava(context.Background(), jars, classes, "Host")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	h := &Host{stdin: stdin, ended: make(chan struct{})}
	cmd.Stderr = &h.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	_, err = fmt.Fscanln(stdout, &h.Port)
	go func() {
		_ = cmd.Wait() // who waits for a program of it hears that the JVM is gone
		close(h.ended)
	}()
	if err != nil {
		return nil, fmt.Errorf("the JVM says no port: %w\n%s", err, h.Stderr.String())
	}
	return h, nil
}

// Close ends the JVM and all that runs in it.
func (h *Host) Close() {
	h.stdin.Close()
	<-h.ended
}

// A Program runs in a [Host]. What is written to it is its standard input, what is read its
// standard output, whole lines at a time.
type Program struct {
	Status int // how it exited, once Read has returned io.EOF
	conn   *net.TCPConn
	lines  *bufio.Reader
	next   string
}

// Start begins a call: the name of a class and its arguments, parted by single spaces. With "2>&1 "
// before it the standard error is read together with the output.
func (h *Host) Start(call string) (*Program, error) {
	conn, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: h.Port})
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintln(conn, call); err != nil {
		conn.Close()
		return nil, err
	}
	return &Program{conn: conn, lines: bufio.NewReader(conn)}, nil
}

// Read ends with io.EOF only if the program has exited.
func (p *Program) Read(b []byte) (int, error) {
	if p.next == "" {
		line, err := p.lines.ReadString('\n')
		if n, _ := fmt.Sscanf(line, "exit %d\n", &p.Status); n == 1 {
			return 0, io.EOF
		}
		if p.next = line; line == "" {
			return 0, fmt.Errorf("the JVM is lost: %w", err)
		}
	}
	n := copy(b, p.next)
	p.next = p.next[n:]
	return n, nil
}

// Write writes to the program's standard input.
func (p *Program) Write(b []byte) (int, error) { return p.conn.Write(b) }

// Close ends the standard input and leaves the output open.
func (p *Program) Close() error { return p.conn.CloseWrite() }

// Abandon gives the program up: its output is lost, and it may go on in the JVM.
func (p *Program) Abandon() { p.conn.Close() }

// Output reads what the program prints until it has exited.
func (p *Program) Output() (string, error) {
	all, err := io.ReadAll(p)
	return strings.TrimSuffix(string(all), "\n"), err
}
