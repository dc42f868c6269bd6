package testenv

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// Conda installs a conda-forge package, given as name=version, and returns the directory of its
// programs. The first call fails unless micromamba is on the PATH.
func Conda(ctx context.Context, spec string) (bin string, err error) {
	name, _, _ := strings.Cut(spec, "=")
	dir, err := Dir(name, []byte(spec), func(dir string) error {
		return Run(exec.CommandContext(ctx, "micromamba", "create", "-q", "-y", "-p", filepath.Join(dir, "env"), "-c", "conda-forge", spec))
	})
	return filepath.Join(dir, "env", "bin"), err
}

// GoProgram builds a command, given as package@version, and returns the path of its binary.
func GoProgram(ctx context.Context, spec string) (string, error) {
	pkg, _, _ := strings.Cut(spec, "@")
	dir, err := Dir(path.Base(pkg), []byte(spec), func(dir string) error {
		// go install would fail on a proxy that has the version, but no list of the module's
		// versions.
		for _, args := range [][]string{{"mod", "init", "program"}, {"get", spec}, {"build", "-o", ".", pkg}} {
			if err := Run(exec.CommandContext(ctx, "go", append([]string{"-C", dir}, args...)...)); err != nil {
				return err
			}
		}
		return nil
	})
	return filepath.Join(dir, path.Base(pkg)), err
}

// Unpacked returns a directory into which Debian's packages are unpacked, with those of their
// dependencies that are not installed. It is for servers, whose packages would start a service or
// conflict with one another if they were installed. The first call takes root.
func Unpacked(ctx context.Context, packages ...string) (root string, err error) {
	return Dir(packages[0], []byte(strings.Join(packages, " ")), func(dir string) error {
		download := []string{"install", "--no-install-recommends", "--download-only", "--reinstall", "-o", "Dir::Cache::archives=" + dir}
		if err := Apt(ctx, dir, append(download, packages...)...); err != nil {
			return err
		}
		archives, err := filepath.Glob(filepath.Join(dir, "*.deb"))
		for _, archive := range archives {
			err = errors.Join(err, Run(exec.CommandContext(ctx, "dpkg-deb", "--extract", archive, dir)))
		}
		return err
	})
}

// Pip returns the folder name of the cache, a virtual environment with the Python packages of a
// requirements file.
func Pip(ctx context.Context, name, requirements string) (string, error) {
	source, err := os.ReadFile(requirements)
	if err != nil {
		return "", err
	}
	if err := Debian(ctx, "python3-venv"); err != nil {
		return "", err
	}
	return Dir(name, source, func(dir string) error {
		if err := Run(exec.CommandContext(ctx, "python3", "-m", "venv", dir)); err != nil {
			return err
		}
		return Run(exec.CommandContext(ctx, filepath.Join(dir, "bin", "pip"), "install", "-q", "--no-compile", "-r", requirements))
	})
}

// NPM installs an unscoped npm package, given as name@version, with the Node.js in the directory
// nodeBin. It returns the directory of the package's commands, which are scripts for that Node.js.
func NPM(ctx context.Context, nodeBin, spec string) (bin string, err error) {
	name, _, _ := strings.Cut(spec, "@")
	dir, err := Dir(name, []byte(spec), func(dir string) error {
		return Run(exec.CommandContext(ctx, filepath.Join(nodeBin, "node"), filepath.Join(nodeBin, "npm"),
			"install", "--no-fund", "--no-audit", "--ignore-scripts", "--prefix", dir, spec))
	})
	return filepath.Join(dir, "node_modules", ".bin"), err
}
