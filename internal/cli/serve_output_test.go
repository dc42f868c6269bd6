package cli

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/uuid"
)

// TestNextCommand: the greeting names a command that reaches the broker that prints it.
func TestNextCommand(t *testing.T) {
	for _, test := range []struct{ listener, env, want string }{
		{"PLAINTEXT://127.0.0.1:9092", "", "ottla topic create hello"},
		{"PLAINTEXT://some-host:9092", "", "ottla topic create hello"},
		{"PLAINTEXT://127.0.0.1:40123", "", "ottla topic create hello -b 127.0.0.1:40123"},
		{"PLAINTEXT://127.0.0.1:40123", "127.0.0.1:40123", "ottla topic create hello"},
		{"PLAINTEXT://127.0.0.1:9092", "other:9092", "ottla topic create hello -b 127.0.0.1:9092"},
	} {
		a := newApp(IO{Env: []string{"OTTLA_BOOTSTRAP_SERVER=" + test.env}})
		if got := a.nextCommand(Greeting{Listeners: []string{test.listener}}); got != test.want {
			t.Errorf("a broker at %s, with the environment's %q: %s, want %s", test.listener, test.env, got, test.want)
		}
	}
}

// TestLogFields: a field has the same type in every line, however the code that logs it passes it.
func TestLogFields(t *testing.T) {
	var out bytes.Buffer
	log := newApp(IO{Err: &out}).logger(false)
	log.Info("m", "took", 1500*time.Millisecond, "error", io.EOF, "id", uuid.Zero, "offset", int64(3))
	log.Info("m", "took", (1500 * time.Millisecond).String(), "error", io.EOF.Error(), "id", uuid.Zero.String(), "offset", int64(3))
	first, second, _ := strings.Cut(strings.TrimSpace(out.String()), "\n")
	_, first, _ = strings.Cut(first, `"level":"INFO",`) // behind the time
	_, second, _ = strings.Cut(second, `"level":"INFO",`)
	if want := `"msg":"m","took":"1.5s","error":"EOF","id":"AAAAAAAAAAAAAAAAAAAAAA","offset":3}`; first != want || second != want {
		t.Errorf("got\n%s and\n%s, want\n%s", first, second, want)
	}
}

// TestStartingBroker: a broker that accepts connections and does not answer yet is not called
// missing.
func TestStartingBroker(t *testing.T) {
	starting, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer starting.Close()
	var stderr bytes.Buffer
	code := Run(t.Context(), IO{Args: []string{"cluster", "health", "--timeout", "200ms", "-b", starting.Addr().String()}, Out: io.Discard, Err: &stderr})
	if code != ExitNoBroker || !strings.Contains(stderr.String(), "timed out (the port accepts connections; ") {
		t.Errorf("code %d, %s", code, &stderr)
	}
}
