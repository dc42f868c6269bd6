//go:build kubernetes

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/authority"
	"ottla/test/testenv"
)

// Testcontainers' Kafka modules, and the name that the manual gives the image.
const (
	goModule     = "github.com/testcontainers/testcontainers-go/modules/kafka@v0.40.0"
	pythonModule = "testcontainers==4.15.0"
	nodeModule   = "@testcontainers/kafka@12.2.0"
	moduleImage  = "ottla-testcontainers:8.0.0"
)

// A startup is how a module starts a broker whose port for clients is 9093.
type startup struct {
	Env           map[string]string
	Shell, Script string
	Ready         string // a regular expression for the log; empty if the module waits for the port
}

// testModules runs the start scripts of the modules for Go, Python and Node on the image's files,
// waits as they do, and uses the broker at once.
func testModules(t *testing.T) {
	use := func(t *testing.T, s startup) {
		host := loopbackNetwork() + "1"
		s.run(t, t.TempDir(), host)
		writeRecord(t, kgo.SeedBrokers(host+":9093"), kgo.RequestRetries(0))
	}
	t.Run("Go", func(t *testing.T) { use(t, goStartup(t)) })
	t.Run("Python", func(t *testing.T) { use(t, pythonStartup(t, "zookeeper")) })
	t.Run("Python with KRaft", func(t *testing.T) { use(t, pythonStartup(t, "kraft")) })
	t.Run("Node", func(t *testing.T) { use(t, nodeStartup(t, "plain")) })
	t.Run("Node with SASL", func(t *testing.T) {
		s, ca, root, host := nodeStartup(t, "sasl"), authority.New(t), t.TempDir(), loopbackNetwork()+"1"
		putFile(t, root+s.Env["KAFKA_SSL_KEYSTORE_LOCATION"], ca.Sign(authority.Subject{Name: "broker"}), 0o600)
		s.run(t, root, host)
		writeRecord(t, kgo.SeedBrokers(host+":9096"), kgo.DialTLSConfig(trusting(ca, "localhost")),
			kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism()))
	})
}

// run starts the broker with the container's files below root, and with host for all its addresses.
func (s startup) run(t *testing.T, root, host string) {
	inContainer := strings.NewReplacer("/etc/", root+"/etc/", "0.0.0.0", host, "localhost:9", host+":9", "$(hostname -i)", host)
	copyImageFiles(t, root, inContainer)
	env := []string{"OTTLA_CONSOLE_LISTENER="}
	for name, value := range s.Env {
		env = append(env, name+"="+inContainer.Replace(value))
	}
	t.Setenv("PATH", root+"/usr/local/bin:"+os.Getenv("PATH"))
	output := startContainer(t, env, s.Shell, "-c", inContainer.Replace(s.Script))
	await(t, "the module takes the broker for ready", func() error {
		if !regexp.MustCompile(s.Ready).MatchString(output.String()) {
			return fmt.Errorf("the log lacks %s", s.Ready)
		}
		conn, err := net.Dial("tcp", host+":9093")
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// copyImageFiles carries out the Dockerfile's COPY instructions for directories.
func copyImageFiles(t *testing.T, root string, inContainer *strings.Replacer) {
	for _, m := range regexp.MustCompile(`(?m)^COPY (\w+) (\S+)$`).FindAllStringSubmatch(fileText(t, "testcontainers/Dockerfile"), -1) {
		files, err := filepath.Glob("testcontainers/" + m[1] + "/*")
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			info, err := os.Stat(file)
			if err != nil {
				t.Fatal(err)
			}
			putFile(t, filepath.Join(root, m[2], info.Name()), inContainer.Replace(fileText(t, file)), info.Mode())
		}
	}
}

func fileText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func putFile(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode)); err != nil {
		t.Fatal(err)
	}
}

// goStartup takes the constants from the module's source, which has no seam for a fake engine. The
// cluster id is that of the module's example, and no UUID.
func goStartup(t *testing.T) startup {
	source := fileText(t, filepath.Join(downloadModule(t, goModule), "kafka.go"))
	find := func(pattern string) [][]string {
		all := regexp.MustCompile(pattern).FindAllStringSubmatch(source, -1)
		if all == nil {
			t.Fatalf("%s has no %s", goModule, pattern)
		}
		return all
	}
	s := startup{
		Env:   map[string]string{"CLUSTER_ID": "test-cluster", "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094"},
		Shell: "bash", Ready: find(`ForLog\("(.*?)"\)`)[0][1],
		Script: fmt.Sprintf(find("starterScriptContent = `([^`]*)`")[0][1], "PLAINTEXT://localhost:9093", "localhost"),
	}
	for _, m := range find(`"(KAFKA_\w+)": +"(.*)",`) {
		s.Env[m[1]] = m[2]
	}
	return s
}

func pythonStartup(t *testing.T, mode string) startup {
	venv := pythonEnv(t, "testcontainers-python", "--no-deps", pythonModule, "packaging==25.0", "typing_extensions==4.15.0")
	return printedStartup(t, exec.CommandContext(t.Context(), filepath.Join(venv, "bin", "python"), "testdata/module.py", moduleImage, mode))
}

func nodeStartup(t *testing.T, mode string) startup {
	if err := testenv.Debian(t.Context(), "nodejs", "npm"); err != nil {
		t.Fatal(err)
	}
	dir, err := testenv.Dir("testcontainers-node", []byte(nodeModule), func(dir string) error {
		return testenv.Run(exec.CommandContext(t.Context(), "npm", "install", "--no-fund", "--no-audit", "--ignore-scripts", "--prefix", dir, nodeModule))
	})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "node", "testdata/module.cjs", moduleImage, mode)
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(dir, "node_modules"))
	return printedStartup(t, cmd)
}

func printedStartup(t *testing.T, cmd *exec.Cmd) (s startup) {
	t.Helper()
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err = errors.Join(err, json.Unmarshal(out, &s)); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return s
}
