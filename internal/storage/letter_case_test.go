package storage

import (
	"io/fs"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
)

// caseless finds a name in any letter case, as the file systems of macOS and Windows do.
type caseless struct{ vfs.FS }

func (c caseless) Stat(name string) (fs.FileInfo, error) { return c.FS.Stat(strings.ToLower(name)) }

func TestTopicsThatDifferByCase(t *testing.T) {
	for _, test := range []struct {
		fsys    vfs.FS
		refused bool
	}{{newMem(t), false}, {caseless{newMem(t)}, true}} {
		d := loaded(t, dirOptions(test.fsys))
		if _, err := d.Create("orders", 0, topicID, patientConfig()); err != nil {
			t.Fatal(err)
		}
		_, err := d.Create("Orders", 0, secondID, patientConfig())
		if refused := err != nil && strings.Contains(err.Error(), "ignores letter case"); refused != test.refused {
			t.Errorf("%T: %v", test.fsys, err)
		}
		if err := d.Close(t.Context(), 1, true); err != nil {
			t.Error(err)
		}
	}
}
