//go:build slow

package sim

import (
	"os"
	"runtime/debug"
	"testing"
)

// TestMain collects garbage less often. These tests make much of it on a small heap.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}
