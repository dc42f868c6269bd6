//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla/test/testenv"
)

const junitProject = `<project><modelVersion>4.0.0</modelVersion><groupId>ottla</groupId><artifactId>junit</artifactId><version>1</version><dependencies>
<dependency><groupId>org.junit.platform</groupId><artifactId>junit-platform-console-standalone</artifactId><version>6.1.3</version></dependency>
</dependencies></project>`

// TestFixtures runs the tests that the manual shows for `ottla serve --temp`, each in its runner.
func TestFixtures(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/start/other-tests.md")
	if err != nil {
		t.Fatal(err)
	}
	junit, err := testenv.Jars(t.Context(), "junit", []byte(junitProject))
	if err != nil {
		t.Fatal(err)
	}
	path := junit + "/*:" + jars + "/*:."
	for _, fixture := range []struct {
		language, file, passed string
		commands               [][]string
	}{
		{"python", "test_orders.py", "1 passed", [][]string{{filepath.Join(venv, "bin", "python"), "-m", "pytest"}}},
		{"js", "orders.test.js", "pass 1", [][]string{{"node", "--test"}}},
		{"java", "OrdersTest.java", " 1 tests successful", [][]string{
			{"javac", "-proc:none", "-cp", path, "OrdersTest.java"},
			{"java", "-cp", path, "org.junit.platform.console.ConsoleLauncher", "execute", "-c", "OrdersTest"},
		}},
	} {
		t.Run(fixture.language, func(t *testing.T) {
			dir, temp := t.TempDir(), t.TempDir()
			code := regexp.MustCompile("(?s)```" + fixture.language + "\n(.*?)```").FindSubmatch(page)[1]
			if err := os.WriteFile(filepath.Join(dir, fixture.file), code, 0o644); err != nil {
				t.Fatal(err)
			}
			var out string
			for _, words := range fixture.commands {
				cmd := exec.Command(words[0], words[1:]...)
				cmd.Dir = dir
				cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(ottla)+":"+os.Getenv("PATH"), "TMPDIR="+temp, "NODE_PATH="+filepath.Join(modules, "node_modules"))
				out = run(t, cmd)
			}
			if !strings.Contains(out, fixture.passed) {
				t.Errorf("the test has not run:\n%s", out)
			}
			eventually(t, "the cluster's directory is removed", func() bool {
				left, _ := filepath.Glob(filepath.Join(temp, "ottla-temp-*"))
				return len(left) == 0
			})
		})
	}
}
