package console

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"ottla/test/testenv"
)

// TestDebug: a node that starts, and perhaps hangs, shows what it does and the last warnings. Its
// log has everything as before.
func TestDebug(t *testing.T) {
	testenv.Slow(t)
	s := serve(t)
	defer s.Close()
	var log bytes.Buffer
	logger := s.Remember(slog.New(slog.NewTextHandler(&log, nil))).With("logger", "storage")
	logger.Info("all is well")
	for i := range recentLines + 1 {
		logger.Warn("a disk is slow", "number", i)
	}
	if n := strings.Count(log.String(), "logger=storage"); n != recentLines+2 {
		t.Errorf("the log has %d lines", n)
	}
	_, body, _ := get(t, s.URL()+"/debug/log")
	lines := strings.Split(strings.TrimSpace(body), "\n")
	for at, want := range map[int]int{0: 1, len(lines) - 1: recentLines} {
		if !strings.HasSuffix(lines[at], fmt.Sprintf(`"msg":"a disk is slow","logger":"storage","number":%d}`, want)) || len(lines) != recentLines {
			t.Errorf("line %d of %d is %s, want number %d", at, len(lines), lines[at], want)
		}
	}
	for path, want := range map[string]string{
		"goroutine?debug=2": "console.TestDebug", "heap?debug=1": "heap profile", "profile?seconds=1": "\x1f\x8b", // gzip
	} {
		if status, body, _ := get(t, s.URL()+"/debug/pprof/"+path); status != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %d, without %q", path, status, want)
		}
	}
	if status, _, _ := get(t, s.URL()+"/debug/pprof/cmdline"); status != http.StatusNotFound {
		t.Errorf("the command line, which may have secrets, is %d", status)
	}
}

// TestDebugOfClosedNode: while a node starts it can check no password, and so shows nothing.
func TestDebugOfClosedNode(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := Start(l, true, slog.New(slog.DiscardHandler))
	defer s.Close()
	for path, want := range map[string]int{"/debug/log": 503, "/debug/pprof/heap": 503, "/livez": 200} {
		if status, _, _ := get(t, s.URL()+path); status != want {
			t.Errorf("%s is %d, want %d", path, status, want)
		}
	}
}
