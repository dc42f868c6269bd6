//go:build slow

package system

import (
	"flag"
	"os"
	"testing"
)

var saveFlag = flag.String("save", "", "the `file` to which TestSavePlan writes the plan of -seed")

// TestSavePlan writes the script of a seed, for tools/replay.
func TestSavePlan(t *testing.T) {
	if *saveFlag == "" {
		t.Skip("needs -save FILE")
	}
	if err := os.WriteFile(*saveFlag, []byte(drawPlan(max(*seedFlag, 1)).String()), 0o600); err != nil {
		t.Fatal(err)
	}
}
