package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestMutantsApply: whoever changes a line that a fault replaces must adapt the fault.
func TestMutantsApply(t *testing.T) {
	for _, m := range slices.Concat(mutants, scriptMutants, mirrorMutants, systemMutants) {
		source, err := os.ReadFile(filepath.Join("..", "..", filepath.FromSlash(m.file)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.apply(string(source)); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join("..", "..", systemTest, "testdata", m.script)); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}
