package sim

import (
	"os"
	"runtime"
	"runtime/debug"
	"testing"

	"ottla/test/testenv"
)

// TestMain collects garbage less often. These tests make much of it on a small heap. They run on
// one thread unless -cpu says otherwise: a second one costs a third more CPU and saves no time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	runtime.GOMAXPROCS(1)
	os.Exit(testenv.RunSlow(m))
}
