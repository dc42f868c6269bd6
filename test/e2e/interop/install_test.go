//go:build interop

package interop

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"ottla/test/testenv"
)

// The peers, as install has found or put them.
var (
	ottla   string // the binary under test
	jars    string // of Apache Kafka
	classes string // of the folder java
	venv    string // a Python environment
	modules string // of Node
)

var javaOnly = flag.Bool("java-only", false, "install only Java and Apache Kafka; -run must select tests that need no other client")

func TestMain(m *testing.M) {
	flag.Parse()
	scratch, err := os.MkdirTemp("", "ottla-interop-")
	if err == nil {
		err = install(context.Background(), scratch)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "interop:", err)
		os.Exit(1)
	}
	code := m.Run()
	if started {
		jvm, _ := host() // an error has failed the tests
		if jvm != nil {
			jvm.Close()
		}
	}
	os.RemoveAll(scratch)
	os.Exit(code)
}

// install builds ottla into the folder scratch, and installs the clients of others.
func install(ctx context.Context, scratch string) (err error) {
	ottla = filepath.Join(scratch, "ottla")
	build := exec.CommandContext(ctx, "go", "build", "-o", ottla, "./cmd/ottla")
	build.Dir = filepath.Join("..", "..", "..") // the main module, whose go.mod selects the versions
	if err := testenv.Run(build); err != nil {
		return err
	}
	if jars, err = testenv.KafkaJars(ctx); err != nil {
		return err
	}
	if classes, err = testenv.Classes(ctx, "interop-java", jars, testenv.HostSource(), os.DirFS("java")); err != nil {
		return err
	}
	if *javaOnly {
		return nil
	}
	if err := testenv.Debian(ctx, "kcat", "nodejs", "npm", "python3-venv", "strace"); err != nil {
		return err
	}
	if venv, err = pipInstall(ctx, "interop-python", "python"); err != nil {
		return err
	}
	modules, err = npmInstall(ctx, "interop-node", "node")
	return err
}

// pipInstall returns the folder name of the cache, a virtual environment with a project's
// requirements.txt.
func pipInstall(ctx context.Context, name, project string) (string, error) {
	requirements := filepath.Join(project, "requirements.txt")
	return from(name, requirements, func(dir string) error {
		if err := testenv.Run(exec.CommandContext(ctx, "python3", "-m", "venv", dir)); err != nil {
			return err
		}
		return testenv.Run(exec.CommandContext(ctx, filepath.Join(dir, "bin", "pip"), "install", "-q", "--no-compile", "-r", requirements))
	})
}

// npmInstall returns the folder name of the cache, with the dependencies of a project's
// package.json.
func npmInstall(ctx context.Context, name, project string) (string, error) {
	return from(name, filepath.Join(project, "package.json"), func(dir string) error {
		if err := os.CopyFS(dir, os.DirFS(project)); err != nil {
			return err
		}
		npm := exec.CommandContext(ctx, "npm", "install", "--silent", "--no-fund", "--no-audit")
		npm.Dir = dir
		return testenv.Run(npm)
	})
}

// from returns the folder name of the cache, filled once for each content of a file.
func from(name, file string, fill func(dir string) error) (string, error) {
	source, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	return testenv.Dir(name, source, fill)
}
