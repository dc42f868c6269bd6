package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestEmptyFlagIsNotAMissingFlag: `-b "$UNSET"` must not reach the default address.
func TestEmptyFlagIsNotAMissingFlag(t *testing.T) {
	for _, flag := range []string{"-b", "--command-config"} {
		a := newApp(IO{})
		if err := a.root().ParseFlags([]string{flag, ""}); err != nil {
			t.Fatal(err)
		}
		c, err := a.clientConfig()
		if err != nil {
			t.Fatal(err)
		}
		if seeds, err := c.Seeds(); err == nil || !strings.Contains(err.Error(), "empty") {
			t.Errorf("%s '': %q, %v", flag, seeds, err)
		}
	}
}

// TestClientFileIsReadOnce: some commands connect twice, and a pipe is empty the second time.
func TestClientFileIsReadOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "client.properties")
	a := newApp(IO{Env: []string{"OTTLA_COMMAND_CONFIG=" + path}})
	a.root()
	for _, text := range []string{"bootstrap.servers=a:1", "acks=1"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := a.clientConfig()
		if err != nil {
			t.Fatal(err)
		}
		if seeds, err := c.Seeds(); err != nil || seeds[0] != "a:1" {
			t.Errorf("seeds %q, %v; want a:1", seeds, err)
		}
	}
}
