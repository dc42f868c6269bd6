package config

import (
	"os"
	"path/filepath"
	"testing"
)

// TestUTF8WithoutMark checks which reading of an ambiguous value counts.
func TestUTF8WithoutMark(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Mkdir("kÃ¶ln", 0o700); err != nil { // as Apache Kafka names it
		t.Fatal(err)
	}
	file := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(file, []byte("log.dirs=münchen,köln\nssl.key.password=ä\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := ReadProperties(file)
	if err != nil || got["log.dirs"] != "münchen,kÃ¶ln" || got["ssl.key.password"] != "Ã¤" {
		t.Errorf("got %q, %v", got, err)
	}
}
