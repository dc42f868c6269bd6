//go:build conformance

package conformance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

var franzLine = regexp.MustCompile(`^--- (?P<outcome>PASS|FAIL|SKIP): (?P<test>\S+)`)

// franzGo runs the tests of franz-go's client, of the version that go.mod names. They lie in the
// module's source and are built inside of it, as their author builds them. One of them reads that
// source, so they run there, too.
func franzGo(r *run) outcomes {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/twmb/franz-go").Output()
	if err != nil {
		r.Fatalf("find franz-go: %v", err)
	}
	program := filepath.Join(r.TempDir(), "kgo.test")
	build := exec.Command("go", "test", "-c", "-o", program, "./pkg/kgo")
	build.Dir = strings.TrimSpace(string(dir))
	if out, err := build.CombinedOutput(); err != nil {
		r.Fatalf("build franz-go's tests: %v\n%s", err, out)
	}
	cmd := exec.Command(program, "-test.v", "-test.parallel=4", "-test.timeout=0")
	if r.tests != nil {
		cmd.Args = append(cmd.Args, "-test.run=^("+strings.Join(r.tests, "|")+")$")
	}
	cmd.Dir = filepath.Join(build.Dir, "pkg", "kgo")
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+r.address, fmt.Sprint("KGO_TEST_RF=", min(*nodes, 3)), "KGO_TEST_RECORDS=50000", "KGO_LOG_LEVEL=none",
		"KGO_TEST_SCRAM="+user+":"+password, "KGO_TEST_SCRAM_SEEDS="+r.logins, "KGO_TEST_OAUTH_SEEDS="+r.logins)
	return parse(r.command(10*time.Minute, cmd), franzLine)
}
