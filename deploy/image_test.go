//go:build kubernetes

package deploy

import (
	"context"
	"flag"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"ottla/test/testenv"
)

var imageFile = flag.String("image", "", "the tar of an image to run, instead of one of this source")

var makeImage = sync.OnceValue(func() error {
	return testenv.Run(exec.CommandContext(context.Background(), "make", "-C", "..", "image"))
})

// builtImage returns the tar that make image writes. Call it outside the sandbox.
func builtImage(t *testing.T) string {
	t.Helper()
	if *imageFile != "" {
		return *imageFile
	}
	if err := makeImage(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join("..", "ottla.tar")
}
