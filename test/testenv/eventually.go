package testenv

import (
	"testing"
	"time"
)

// PollInterval is the time between the tries of [Eventually].
const PollInterval = 500 * time.Millisecond

// Eventually polls until try succeeds. After the timeout, it ends the test with the last error.
func Eventually(t *testing.T, timeout time.Duration, try func() error) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for tick := time.Tick(PollInterval); ; <-tick {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}
