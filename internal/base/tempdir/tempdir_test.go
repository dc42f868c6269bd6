package tempdir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestMakeRemovesOnlyOrphans: a directory stays while its owner has the lock, or is about to take
// it.
func TestMakeRemovesOnlyOrphans(t *testing.T) {
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Setenv("TMP", temp) // Windows
	inUse, removeFirst, err := Make()
	if err != nil {
		t.Fatal(err)
	}
	orphan, beginning := filepath.Join(temp, "ottla-temp-orphan"), filepath.Join(temp, "ottla-temp-beginning")
	err = errors.Join(os.Mkdir(beginning, 0o700), os.Mkdir(orphan, 0o700), os.WriteFile(filepath.Join(orphan, lockedName), nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}

	second, removeSecond, err := Make()
	if err != nil {
		t.Fatal(err)
	}
	check := func(wanted map[string]bool) {
		t.Helper()
		for path, want := range wanted {
			if _, err := os.Stat(path); (err == nil) != want {
				t.Errorf("%s exists: %t, want %t", path, err == nil, want)
			}
		}
	}
	check(map[string]bool{inUse: true, beginning: true, second: true, orphan: false})
	if err := errors.Join(removeFirst(), removeSecond(), removeSecond()); err != nil {
		t.Error(err)
	}
	check(map[string]bool{inUse: false, second: false})
}
