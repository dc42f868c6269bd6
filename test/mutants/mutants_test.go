package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestMutantsApply: whoever changes a line that a fault replaces must adapt the fault.
func TestMutantsApply(t *testing.T) {
	scratch := t.TempDir()
	t.Chdir(filepath.Join("..", ".."))
	for _, m := range slices.Concat(mutants, scriptMutants, mirrorMutants, healthMutants, systemMutants) {
		if _, err := m.plant(scratch); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join(systemTest, "testdata", m.script)); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}
