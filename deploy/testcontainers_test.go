//go:build kubernetes

package deploy

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// goModule is Testcontainers' Kafka module for Go.
const goModule = "github.com/testcontainers/testcontainers-go/modules/kafka@v0.40.0"

// testGoModule runs the module's start script on the image's files, waits as the module does, and
// uses the broker at once. It takes the constants from the module's source. The cluster id is that
// of the module's example, and not a UUID.
func testGoModule(t *testing.T) {
	source := fileText(t, filepath.Join(downloadModule(t, goModule), "kafka.go"))
	find := func(pattern string) [][]string {
		all := regexp.MustCompile(pattern).FindAllStringSubmatch(source, -1)
		if all == nil {
			t.Fatalf("%s has no %s", goModule, pattern)
		}
		return all
	}
	root, host := t.TempDir(), loopbackNetwork()+"1"
	inContainer := strings.NewReplacer("/etc/", root+"/etc/", "0.0.0.0", host, "localhost:9", host+":9")
	copyImageFiles(t, root, inContainer)
	t.Setenv("PATH", root+"/usr/local/bin:"+os.Getenv("PATH"))
	env := []string{"OTTLA_CONSOLE_LISTENER=", "CLUSTER_ID=test-cluster", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@" + host + ":9094"}
	for _, m := range find(`"(KAFKA_\w+)": +"(.*)",`) {
		env = append(env, m[1]+"="+inContainer.Replace(m[2]))
	}
	script := fmt.Sprintf(find("starterScriptContent = `([^`]*)`")[0][1], "PLAINTEXT://localhost:9093", "localhost")
	output := startContainer(t, env, "bash", "-c", inContainer.Replace(script))
	ready := regexp.MustCompile(find(`ForLog\("(.*?)"\)`)[0][1])
	await(t, "the module takes the broker for ready", func() error {
		if !ready.MatchString(output.String()) {
			return fmt.Errorf("the log lacks %s", ready)
		}
		return nil
	})
	writeRecord(t, kgo.SeedBrokers(host+":9093"), kgo.RequestRetries(0))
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
