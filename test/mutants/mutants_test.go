package main

import (
	"os"
	"path/filepath"
	"testing"
)

// TestMutantsApply checks that each fault can be planted. A change of a line that a fault replaces
// must adapt the fault.
func TestMutantsApply(t *testing.T) {
	t.Chdir(filepath.Join("..", ".."))
	trials := allTrials()
	plant(trials)
	for _, trial := range trials {
		if trial.err != nil {
			t.Errorf("%s: %v", trial.name, trial.err)
		}
		if _, err := os.Stat(filepath.Join(systemTest, "testdata", trial.script)); err != nil {
			t.Errorf("%s: %v", trial.name, err)
		}
	}
}
