package token

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestKeySetFileWithByteOrderMark(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(path, []byte("\ufeff{\"keys\":[]}\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := newKeySet("file://"+path, time.Hour, nil).read(t.Context()); string(got) != `{"keys":[]}` {
		t.Errorf("got %q, %v", got, err)
	}
}
