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
	if err := testenv.Debian(ctx, "kcat", "nodejs", "npm", "strace"); err != nil {
		return err
	}
	if venv, err = testenv.Pip(ctx, "interop-python", "python/requirements.txt"); err != nil {
		return err
	}
	modules, err = npmInstall(ctx, "interop-node", "node")
	return err
}

// npmInstall returns the folder name of the cache, with the dependencies of a project's
// package.json.
func npmInstall(ctx context.Context, name, project string) (string, error) {
	source, err := os.ReadFile(filepath.Join(project, "package.json"))
	if err != nil {
		return "", err
	}
	return testenv.Dir(name, source, func(dir string) error {
		if err := os.CopyFS(dir, os.DirFS(project)); err != nil {
			return err
		}
		npm := exec.CommandContext(ctx, "npm", "install", "--silent", "--no-fund", "--no-audit")
		npm.Dir = dir
		return testenv.Run(npm)
	})
}
