package testenv

import (
	"context"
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
		install := exec.CommandContext(ctx, "go", "install", spec)
		install.Env = append(os.Environ(), "GOBIN="+dir)
		return Run(install)
	})
	return filepath.Join(dir, path.Base(pkg)), err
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
