// Package testenv installs the third-party software that tests need, and starts Apache Kafka.
//
// Everything comes from package registries through their ordinary clients, at versions that this
// repository names. It is kept in the folder ottla of the user's cache, so only a first run waits
// for it, and that folder may be deleted at any time. Tests and benchmarks use this package; the
// product does not.
package testenv

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/lockedfile"
)

// present are shell commands that succeed where one of Debian's packages need not be installed,
// because its programs are there already. For others the package manager is asked.
var present = map[string]string{
	"cargo":                "command -v cargo",
	"default-jdk-headless": "command -v javac",
	"maven":                "command -v mvn",
	"nodejs":               "command -v node",
	"npm":                  "command -v npm",
	"python3-venv":         "python3 -c 'import ensurepip'",
}

// Debian installs those of Debian's packages that are missing, which takes root.
func Debian(ctx context.Context, packages ...string) error {
	missing := slices.DeleteFunc(slices.Clone(packages), func(name string) bool {
		check, ok := present[name]
		if !ok {
			check = "dpkg -s " + name
		}
		return exec.CommandContext(ctx, "sh", "-c", check).Run() == nil
	})
	if len(missing) == 0 {
		return nil
	}
	if err := Apt(ctx, "", append([]string{"install", "--no-install-recommends"}, missing...)...); err != nil {
		return fmt.Errorf("please install %s: %w", strings.Join(missing, ", "), err)
	}
	return nil
}

// Apt updates the lists of packages, and runs apt-get with args in dir. Callers take turns, also
// those of other processes, since apt-get fails while another one runs.
func Apt(ctx context.Context, dir string, args ...string) error {
	unlock, err := lockedfile.MutexAt(filepath.Join(os.TempDir(), "ottla-apt.lock")).Lock()
	if err != nil {
		return err
	}
	defer unlock()
	for _, args := range [][]string{{"update"}, args} {
		cmd := exec.CommandContext(ctx, "apt-get", append([]string{"-y", "-q"}, args...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
		if err := Run(cmd); err != nil {
			return err
		}
	}
	return nil
}

// Dir returns a folder of the cache that fill has filled. source is what decides about the content,
// such as a version or a project file: each source of a name has a folder of its own, so that two
// checkouts are not in each other's way. Other processes that want the same folder wait meanwhile.
func Dir(name string, source []byte, fill func(dir string) error) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "ottla", fmt.Sprintf("%s-%.5x", name, sha256.Sum256(source)))
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	unlock, err := lockedfile.MutexAt(dir + ".lock").Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	complete := filepath.Join(dir, ".complete")
	if _, err := os.Stat(complete); err == nil {
		return dir, nil
	}
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
		return "", err
	}
	if err := fill(dir); err != nil {
		return "", fmt.Errorf("install %s: %w", name, err)
	}
	return dir, os.WriteFile(complete, nil, 0o644)
}

// Run runs a command that installs something. Its error holds the end of what the command printed.
func Run(cmd *exec.Cmd) error {
	fmt.Fprintln(os.Stderr, "installing:", strings.Join(cmd.Args, " "))
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, out[max(0, len(out)-3000):])
	}
	return nil
}
