package ottla_test

import (
	"os/exec"
	"strings"
	"testing"

	"ottla"
)

// Only the command links Microsoft's libraries.
func TestAzureIsNotLinked(t *testing.T) {
	t.Parallel()
	for pkg, want := range map[string]bool{"ottla": false, "ottla/cmd/ottla": true} {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", pkg).Output()
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(string(out), "github.com/Azure"); got != want {
			t.Errorf("%s links Azure's SDK: %v, want %v", pkg, got, want)
		}
		if strings.Contains(string(out), "github.com/apache/arrow") {
			t.Errorf("%s links Apache Arrow: use a version of azblob that does not import it, such as v1.8.0", pkg)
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
