package storage

import (
	"runtime/debug"
	"testing"

	_ "ottla/test/assertions"
)

// TestMain collects garbage less often. These tests make much of it on a small heap.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
