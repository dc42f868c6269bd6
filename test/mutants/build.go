package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A builder builds the test binaries that have the faults in them.
type builder struct {
	dir      string     // for the overlay and the binaries
	binaries sync.Map   // by package; see [once]
	building sync.Mutex // two builds at a time would both compile the packages that they share
}

// compile plants the faults, and compiles their packages. A fault that does not compile becomes the
// error of its trial, and is left out.
func (b *builder) compile(ctx context.Context, trials []*trial) error {
	for {
		packages, err := b.writeOverlay(plant(trials))
		if err != nil || len(packages) == 0 {
			return err
		}
		out, err := b.goCommand(ctx, "build", packages...)
		if err == nil {
			return nil
		}
		progress := false
		for _, t := range trials {
			if message := regexp.MustCompile(`.*\.go` + copySuffix + t.id + `:.*`).FindString(out); message != "" && t.err == nil {
				t.err, progress = fmt.Errorf("does not compile: %s", message), true
			}
		}
		if !progress {
			return fmt.Errorf("compile the faults: %w\n%s", err, out)
		}
	}
}

// writeOverlay writes an overlay that replaces the texts of files, and returns their packages.
func (b *builder) writeOverlay(texts map[string]string) (packages []string, err error) {
	replaced := map[string]string{}
	for file, text := range texts {
		original, err := filepath.Abs(filepath.FromSlash(file))
		if err != nil {
			return nil, err
		}
		replaced[original] = b.pathFor(file)
		if err := os.WriteFile(replaced[original], []byte(text), 0o644); err != nil {
			return nil, err
		}
		packages = append(packages, "./"+path.Dir(file))
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": replaced})
	if err != nil {
		return nil, err
	}
	slices.Sort(packages)
	return slices.Compact(packages), os.WriteFile(b.pathFor("overlay.json"), text, 0o644)
}

// pathFor returns a path in the builder's directory for a slash path of the module.
func (b *builder) pathFor(name string) string {
	return filepath.Join(b.dir, strings.ReplaceAll(strings.TrimPrefix(name, "./"), "/", "-"))
}

// goCommand runs a command of go with the overlay, and returns its output.
func (b *builder) goCommand(ctx context.Context, verb string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "go", append([]string{verb, "-overlay", b.pathFor("overlay.json")}, args...)...).CombinedOutput()
	return string(out), err
}

// binary returns the test binary of a package, which the first call builds.
func (b *builder) binary(ctx context.Context, pkg string) (binary, error) {
	return once(&b.binaries, pkg, func() (binary, error) {
		b.building.Lock()
		defer b.building.Unlock()
		built := binary{pkg, b.pathFor(pkg + ".test")}
		if out, err := b.goCommand(ctx, "test", "-c", "-tags=slow", "-vet=off", "-ldflags=-w", "-o", built.path, pkg); err != nil {
			return binary{}, fmt.Errorf("build the tests: %w\n%s", err, out)
		}
		return built, nil
	})
}

// once calls f only for the first caller with a key, and returns its results to all of them.
func once[T any](results *sync.Map, key string, f func() (T, error)) (T, error) {
	result, _ := results.LoadOrStore(key, sync.OnceValues(f))
	return result.(func() (T, error))()
}

// A binary has the tests of a package.
type binary struct{ pkg, path string }

// noFault is the id that switches no fault on.
const noFault = ""

// command returns a run of the binary with one fault switched on.
func (b binary) command(ctx context.Context, id string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.path, args...)
	cmd.Dir = filepath.FromSlash(b.pkg)
	cmd.Env = append(cmd.Environ(), switchVariable+"="+id, "RAPID_NOFAILFILE=true") // else rapid leaves files in testdata
	return cmd
}
