package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestClientsKeepTheHandshake finds options that would replace the dialer of admin.ClientOptions,
// after which a client could send private requests to another vendor's broker.
func TestClientsKeepTheHandshake(t *testing.T) {
	allowed := []string{
		"internal/protocol/handshake/conn.go",
		"internal/admin/try_password.go", // it takes another client's dialer
		"internal/host/network/peers.go", // its clients know no private API
	}
	dialer := regexp.MustCompile(`\bkgo\.Dialer\(`)
	for _, file := range goFiles(t) {
		if name := filepath.ToSlash(file); !strings.HasPrefix(name, "internal/") || strings.HasSuffix(name, "_test.go") || slices.Contains(allowed, name) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		if dialer.Match(text) {
			t.Errorf("%s calls kgo.Dialer: use handshake.Dialer", file)
		}
	}
}
