//go:build !race

package cli

import (
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

// The headroom takes no memory, even at addresses that the heap has used before. The race detector
// would add memory of its own.
func TestHeadroomIsNotResident(t *testing.T) {
	resident := func() int {
		t.Helper()
		self, err := procfs.Self()
		if err != nil {
			t.Fatal(err)
		}
		status, err := self.NewStatus()
		if err != nil {
			t.Fatal(err)
		}
		return int(status.RssAnon)
	}
	debug.FreeOSMemory()
	used := new(strings.Builder)
	used.Grow(2 * collectorHeadroom) // but never touched
	runtime.GC()

	before := resident()
	defer tuneRuntime()()
	if grown := resident() - before; grown > collectorHeadroom/2 {
		t.Errorf("the process has grown by %d bytes", grown)
	}
}
