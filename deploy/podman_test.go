//go:build kubernetes

package deploy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla"
	"ottla/deploy/sandbox"
	"ottla/internal/cli"
	"ottla/test/authority"
	"ottla/test/testenv"
)

const (
	ottlaImage   = "ottla:" + ottla.Version
	podmanSocket = "/run/podman.sock"
	nodePackage  = "nodejs=24" // Debian's is too old for Testcontainers

	// Testcontainers' Kafka modules, and the name that the manual gives their image.
	pythonModule = "testcontainers==4.15.0"
	nodeModule   = "@testcontainers/kafka@12.2.0"
	moduleImage  = "ottla-testcontainers:8.0.0"
)

// TestPodman runs the image, the Compose file and Testcontainers on Podman, in a sandbox. It pulls
// no image.
func TestPodman(t *testing.T) {
	sandbox.Run(t, func(s *sandbox.Setup) {
		s.Debian("iptables", "libdevmapper1.02.1", "libglib2.0-0", "libgpgme11", "libseccomp2", "libsubid4")
		s.Share("packages", s.Unpack("podman", "conmon", "runc", "netavark", "aardvark-dns", "busybox-static", "bash-static"))
		s.Conda("docker-compose=5.5.1")
		s.Share("ottla.tar", builtImage(t))
		s.Share("guide", "../docs/howto/container.md")
		installModules(t, s)
	}, func(box *sandbox.Box) {
		startPodman(t, box)
		podman(t, "load", "--input", box.Shared["ottla.tar"])
		run := func(name string, test func(*testing.T, *sandbox.Box)) {
			t.Run(name, func(t *testing.T) {
				defer removeContainers(t)
				test(t, box)
			})
		}
		run("documented command", testDocumentedRun)
		run("arbitrary user", testArbitraryUser)
		run("stop during the start", testStopDuringStart)
		run("Compose", testCompose)
		run("Testcontainers", testModules)
	})
}

// startPodman configures Podman for the sandbox, which has no systemd and cannot raise a limit, and
// starts its Docker API.
func startPodman(t *testing.T, box *sandbox.Box) {
	limits := strings.Fields(outputOf(t, "bash", "-c", "ulimit -Hn; ulimit -Hu"))
	settings := filepath.Join(box.Dir, "containers.conf")
	putFile(t, settings, strings.ReplaceAll(fmt.Sprintf(`
		[containers]
		default_ulimits = ["nofile=%[1]s:%[1]s", "nproc=%[2]s:%[2]s"]
		log_driver = "k8s-file"
		[engine]
		runtime = "%[3]s/usr/sbin/runc"
		conmon_path = ["%[3]s/usr/bin/conmon"]
		helper_binaries_dir = ["%[3]s/usr/lib/podman"]
		cgroup_manager = "cgroupfs"
		events_logger = "file"
		lock_type = "file"
		pull_policy = "never"
		[network]
		network_backend = "netavark"
		network_config_dir = "%[4]s/networks"
		`, limits[0], limits[1], box.Shared["packages"], box.Dir), "unlimited", "-1"), 0o644)
	putFile(t, filepath.Join(box.Dir, ".config/containers/policy.json"), `{"default": [{"type": "insecureAcceptAnything"}]}`, 0o644)
	t.Setenv("CONTAINERS_CONF", settings)
	t.Setenv("DOCKER_HOST", "unix://"+podmanSocket)
	podman(t, "info") // creates its state, before two processes try that at once
	startContainer(t, os.Environ(), "podman", "system", "service", "--time=0", "unix://"+podmanSocket)
	awaitListener(t, "unix", podmanSocket)
}

func awaitListener(t *testing.T, network, address string) {
	t.Helper()
	await(t, address+" accepts connections", func() error {
		conn, err := net.Dial(network, address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// tryOutputOf runs a command to its end, and returns what it prints. The error has that too.
func tryOutputOf(t *testing.T, command ...string) (string, error) {
	out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func outputOf(t *testing.T, command ...string) string {
	t.Helper()
	out, err := tryOutputOf(t, command...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func podman(t *testing.T, args ...string) string {
	t.Helper()
	return outputOf(t, append([]string{"podman"}, args...)...)
}

// awaitPodman repeats a command of Podman until it exits with this code.
func awaitPodman(t *testing.T, code int, args ...string) {
	t.Helper()
	t.Logf("waiting for the exit code %d of podman %s", code, strings.Join(args, " "))
	await(t, fmt.Sprint("podman exits with ", code), func() error {
		out, err := tryOutputOf(t, append([]string{"podman"}, args...)...)
		if exit, failed := errors.AsType[*exec.ExitError](err); failed && exit.ExitCode() == code || err == nil && code == 0 {
			return nil
		}
		return errors.Join(fmt.Errorf("%v printed %q", args, out), err)
	})
}

// removeContainers removes all containers. After a failure it first shows the end of their logs.
func removeContainers(t *testing.T) {
	if t.Failed() {
		for name := range strings.FieldsSeq(podman(t, "ps", "--all", "--format={{.Names}}")) {
			t.Logf("%s:\n%s", name, podman(t, "logs", "--tail=30", name))
		}
	}
	podman(t, "rm", "--all", "--force", "--time=0")
}

// stopContainer sends SIGTERM, and expects the exit code 0 and a message in the log.
func stopContainer(t *testing.T, name, message string) {
	t.Helper()
	podman(t, "stop", "--time=60", name)
	code, log := podman(t, "inspect", "--type=container", "--format={{.State.ExitCode}}", name), podman(t, "logs", name)
	if code != "0" || !strings.Contains(log, message) {
		t.Errorf("the exit code is %s; want 0, and %q in the log", code, message)
	}
}

// readRecord expects the record of writeRecord.
func readRecord(t *testing.T, bootstrap string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	fetches := cl.PollRecords(ctx, 1)
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "hello" {
		t.Fatalf("read %v, error %v", records, fetches.Err())
	}
}

// testDocumentedRun: a client on the host reaches the broker of the guide's command, and a new
// container finds its record.
func testDocumentedRun(t *testing.T, box *sandbox.Box) {
	command := regexp.MustCompile("(?s)\n(podman run .*?)```").FindStringSubmatch(fileText(t, box.Shared["guide"]))[1]
	start := func() {
		outputOf(t, "sh", "-c", command)
		awaitPodman(t, cli.ExitDone, "exec", "ottla", "ottla", "broker", "ready")
	}
	start()
	writeRecord(t, kgo.SeedBrokers("localhost:9092"))
	stopContainer(t, "ottla", "stopped cleanly")
	podman(t, "rm", "ottla")
	start()
	readRecord(t, "localhost:9092")
}

// testArbitraryUser runs the image as OpenShift does. It has no volume, whose owner Podman would
// change.
func testArbitraryUser(t *testing.T, _ *sandbox.Box) {
	podman(t, "run", "--detach", "--name=any", "--user=1000680000:0", "--cap-drop=all", ottlaImage)
	awaitPodman(t, cli.ExitDone, "exec", "any", "ottla", "broker", "ready")
	podman(t, "exec", "any", "ottla", "topic", "create", topic)
}

// testStopDuringStart stops a broker that waits for a controller that does not exist.
func testStopDuringStart(t *testing.T, _ *sandbox.Box) {
	podman(t, "run", "--detach", "--name=waiting", "--env=KAFKA_PROCESS_ROLES=broker", "--env=KAFKA_NODE_ID=2",
		"--env=KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "--env=KAFKA_CONTROLLER_QUORUM_VOTERS=1@127.0.0.1:9093", ottlaImage)
	awaitPodman(t, cli.ExitCondition, "exec", "waiting", "ottla", "broker", "ready")
	stopContainer(t, "waiting", "stopped during the start")
}

// testCompose: a client on the host writes to a replicated topic, which outlasts the containers. A
// node's health check passes while another node is stopped, and fails without a quorum. Podman
// schedules health checks with systemd, so the test runs them.
func testCompose(t *testing.T, _ *sandbox.Box) {
	compose := func(args ...string) {
		outputOf(t, append([]string{"docker-compose", "--file=compose.yaml"}, args...)...)
	}
	container := func(node int) string { return fmt.Sprintf("ottla-ottla-%d-1", node) }
	up := func() {
		compose("up", "--detach", "--pull=never")
		for node := 1; node <= 3; node++ {
			awaitPodman(t, 0, "healthcheck", "run", container(node))
		}
	}
	up()
	if replicas := writeRecord(t, kgo.SeedBrokers("localhost:19092")); replicas != 3 {
		t.Errorf("a topic has %d replicas", replicas)
	}

	compose("stop", "ottla-3")
	awaitPodman(t, cli.ExitCondition, "exec", container(1), "ottla", "cluster", "health")
	awaitPodman(t, 0, "healthcheck", "run", container(1))

	podman(t, "stop", "--time=0", container(2))
	awaitPodman(t, 1, "healthcheck", "run", container(1))

	compose("down", "--timeout=0")
	up()
	readRecord(t, "localhost:39092")
}

// installModules installs Testcontainers for Python and Node, and shares them.
func installModules(t *testing.T, s *sandbox.Setup) {
	venv := pythonEnv(t, "testcontainers-python", pythonModule, "packaging==25.0") // which the module omits
	s.Share("venv", venv)
	if home := outputOf(t, filepath.Join(venv, "bin/python"), "-c", "import sys; print(sys.base_prefix)"); home != "/usr" {
		s.Share("Python", home) // pyenv's is in a private directory
	}
	s.Conda(nodePackage)
	t.Setenv("PATH", conda(t, nodePackage)+":"+os.Getenv("PATH"))
	dir, err := testenv.Dir("testcontainers-node", []byte(nodeModule), func(dir string) error {
		return testenv.Run(exec.CommandContext(t.Context(), "npm", "install", "--no-fund", "--no-audit", "--ignore-scripts", "--prefix", dir, nodeModule))
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Share("node_modules", filepath.Join(dir, "node_modules"))
}

// testModules builds the image for Testcontainers. The modules for Python and Node start it, and a
// client writes to the broker.
func testModules(t *testing.T, box *sandbox.Box) {
	loadBaseImage(t, box)
	podman(t, "build", "--pull-never", "--tag", moduleImage, "testcontainers")
	t.Setenv("TESTCONTAINERS_RYUK_DISABLED", "true") // it is an image to pull
	t.Setenv("TESTCONTAINERS_HOST_OVERRIDE", "localhost")
	t.Setenv("TESTCONTAINERS_CONNECTION_MODE", "docker_host")
	t.Setenv("NODE_PATH", box.Shared["node_modules"])
	python := filepath.Join(box.Shared["venv"], "bin/python")
	for _, mode := range []string{"zookeeper", "kraft"} {
		t.Run("Python with "+mode, func(t *testing.T) {
			writeRecord(t, kgo.SeedBrokers(startModule(t, python, "testdata/module.py", moduleImage, mode)), kgo.RequestRetries(0))
		})
	}
	// Version 12.2 for Node returns before it has started the broker, whatever the image.
	startNode := func(t *testing.T, args ...string) kgo.Opt {
		address := startModule(t, append([]string{"node", "testdata/module.cjs", moduleImage}, args...)...)
		awaitListener(t, "tcp", address)
		return kgo.SeedBrokers(address)
	}
	t.Run("Node", func(t *testing.T) { writeRecord(t, startNode(t), kgo.RequestRetries(0)) })
	t.Run("Node with SASL", func(t *testing.T) {
		ca := authority.New(t)
		writeRecord(t, startNode(t, ca.Sign(authority.Subject{Name: "broker"})),
			kgo.DialTLSConfig(trusting(ca, "localhost")), kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism()))
	})
}

// loadBaseImage loads BusyBox and Bash under the name of the Dockerfile's base image.
func loadBaseImage(t *testing.T, box *sandbox.Box) {
	programs := filepath.Join(box.Shared["packages"], "bin")
	root := fstest.MapFS{"bin": {Mode: fs.ModeDir | 0o755}, "etc": {Mode: fs.ModeDir | 0o755}, "tmp": {Mode: fs.ModeDir | fs.ModeSticky | 0o777}}
	for applet := range strings.FieldsSeq(outputOf(t, programs+"/busybox", "--list")) {
		root["bin/"+applet] = &fstest.MapFile{Mode: fs.ModeSymlink | 0o777, Data: []byte("busybox")}
	}
	for name, program := range map[string]string{"busybox": "busybox", "bash": "bash-static"} {
		root["bin/"+name] = &fstest.MapFile{Mode: 0o755, Data: []byte(fileText(t, filepath.Join(programs, program)))}
	}
	file := filepath.Join(t.TempDir(), "base.tar")
	name := regexp.MustCompile(`(?m)^FROM (\S+)`).FindStringSubmatch(fileText(t, "testcontainers/Dockerfile"))[1]
	if err := sandbox.PackImage(file, "localhost/"+name, root); err != nil {
		t.Fatal(err)
	}
	podman(t, "load", "--input", file)
}

// startModule runs a program of testdata, which starts a broker and prints its address, and
// returns that address. The program stops the broker when the test ends.
func startModule(t *testing.T, command ...string) string {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = t.Output()
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
			t.Error(err)
		}
	})
	address, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		t.Fatalf("the module has started no broker: %v", err)
	}
	return strings.TrimSpace(address)
}
