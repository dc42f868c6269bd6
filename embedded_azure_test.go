package ottla_test

import (
	"os/exec"
	"strings"
	"testing"

	"ottla"
)

// Only the command links Microsoft's libraries, and those of tables.
func TestAzureIsNotLinked(t *testing.T) {
	t.Parallel()
	for pkg, want := range map[string]bool{"ottla": false, "ottla/cmd/ottla": true} {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", pkg).Output()
		if err != nil {
			t.Fatal(err)
		}
		for _, library := range []string{"github.com/Azure", "github.com/parquet-go", "github.com/apache/iceberg-go"} {
			if got := strings.Contains(string(out), library); got != want {
				t.Errorf("%s links %s: %v, want %v", pkg, library, got, want)
			}
		}
		if strings.Contains(string(out), "/arrow/ipc") { // iceberg-go needs only its types
			t.Errorf("%s links the readers of Apache Arrow: use a version of azblob that does not import it, such as v1.8.0", pkg)
		}
	}
}

// A node links no cloud's SDK by itself, so the tests of its packages build without one.
func TestNodeLinksNoCloud(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "ottla/internal/node", "ottla/internal/console").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, library := range []string{"github.com/aws", "github.com/minio", "github.com/Azure"} {
		if strings.Contains(string(out), library) {
			t.Errorf("a node links %s", library)
		}
	}
}

func TestEmbeddedRefusesAzure(t *testing.T) {
	t.Setenv("AZURE_STORAGE_KEY", "dGVzdA==")
	b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "ottla.remote.url": "azblob://cold?account=test&endpoint=http://127.0.0.1:0",
	}})
	if err == nil {
		b.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "run the ottla binary") {
		t.Errorf("the error is %v", err)
	}
}
