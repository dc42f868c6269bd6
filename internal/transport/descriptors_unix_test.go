//go:build unix

package transport

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// TestSlowReaderGivesWayToANewConnection lowers this process's limit of open files for a moment.
func TestSlowReaderGivesWayToANewConnection(t *testing.T) {
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	setLimit := func(limit syscall.Rlimit) {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
			t.Error(err)
		}
	}
	defer setLimit(usual)
	synctest.Test(t, func(t *testing.T) {
		f := start(t, answerFetches, nil)
		send(t, f.dial(), largeFetch(1))
		time.Sleep(slowRead + time.Second)
		f.dial()
		synctest.Wait()
		if f.Connections() != 2 {
			t.Fatalf("the reader gave way although descriptors are left:\n%s", f.log)
		}
		setLimit(syscall.Rlimit{Cur: 4, Max: usual.Max})
		c := f.dial()
		synctest.Wait()
		setLimit(usual)
		if !strings.Contains(f.log.String(), `clientId=tester reason=stalled_reader error="the process has too many open files`) {
			t.Errorf("the reader has not given way:\n%s", f.log)
		}
		send(t, c, metadataRequest(2))
		wantID(t, c, 2)
	})
}
