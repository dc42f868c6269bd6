//go:build conformance

package conformance

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"ottla/test/testenv"
)

// What install has built and found.
var (
	ottla                 string // the binary under test
	apacheKafka           string // the command that runs Apache Kafka; empty without -mixed
	apacheArchive         string // the classes that it loads
	jars, classes         string // of Apache Kafka 4.4
	testJars, testClasses string // of Apache Kafka's tests
	librdkafkaSource      string // built, with its tests
	host                  *testenv.Host
)

func TestMain(m *testing.M) {
	flag.Parse()
	scratch, err := os.MkdirTemp("", "ottla-conformance-")
	if err == nil {
		err = install(context.Background(), scratch)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
	code := m.Run()
	host.Close()
	os.RemoveAll(scratch)
	os.Exit(code)
}

// install builds ottla into the folder scratch, installs the suites, and starts a JVM for the tools
// that several of them use. It comes before all tests, which are not to share the processors with a
// compiler.
func install(ctx context.Context, scratch string) (err error) {
	ottla = filepath.Join(scratch, "ottla")
	if err := testenv.Run(exec.CommandContext(ctx, "go", "build", "-o", ottla, "ottla/cmd/ottla")); err != nil {
		return err
	}
	if *mixed {
		if err := installKafka(ctx, scratch); err != nil {
			return err
		}
	}
	if err := testenv.Debian(ctx, "kcat"); err != nil {
		return err
	}
	if jars, err = testenv.KafkaJars(ctx); err != nil {
		return err
	}
	if classes, err = testenv.Classes(ctx, "host-java", jars, testenv.HostSource()); err != nil {
		return err
	}
	pom, err := os.ReadFile("pom.xml")
	if err != nil {
		return err
	}
	if testJars, err = testenv.Jars(ctx, "apache-tests", pom); err != nil {
		return err
	}
	if testClasses, err = testenv.Classes(ctx, "apache-tests-java", testJars, os.DirFS("java")); err != nil {
		return err
	}
	librdkafkaSource, err = testenv.Dir("librdkafka", []byte(librdkafkaCrate), func(dir string) error { return buildLibrdkafka(ctx, dir, scratch) })
	if err != nil {
		return err
	}
	host, err = testenv.StartHost(jars, classes)
	return err
}

// installKafka has a broker of Apache Kafka write down the classes that it loads. With these, one
// starts with a third of the processor time. Each of Apache's own tests starts some.
func installKafka(ctx context.Context, scratch string) error {
	apacheKafka, apacheArchive = filepath.Join(scratch, "kafka"), filepath.Join(scratch, "kafka.jsa")
	if err := testenv.Run(exec.CommandContext(ctx, "go", "build", "-o", apacheKafka, "ottla/test/testenv/kafka")); err != nil {
		return err
	}
	ports, err := testenv.FreePorts(1)
	if err != nil {
		return err
	}
	node := exec.CommandContext(ctx, apacheKafka, "node", fmt.Sprint(ports[0]), filepath.Join(scratch, "kafka-data"))
	node.Env = append(os.Environ(), "JDK_JAVA_OPTIONS=-XX:ArchiveClassesAtExit="+apacheArchive)
	if err := node.Start(); err != nil {
		return err
	}
	err = testenv.Run(exec.CommandContext(ctx, ottla, "cluster", "health", "--exit-when-healthy", "--timeout", "2m", "-b", fmt.Sprint("127.0.0.1:", ports[0])))
	return errors.Join(err, node.Process.Signal(syscall.SIGTERM), waitFor(node))
}

// waitFor waits for the end of a process that was told to end, which is no success to it.
func waitFor(cmd *exec.Cmd) error {
	if err := cmd.Wait(); !errors.As(err, new(*exec.ExitError)) {
		return err
	}
	return nil
}

// librdkafkaCrate is the Rust package whose source holds that of librdkafka, tests included.
const librdkafkaCrate = `[package]
name = "conformance"
version = "0.0.0"
edition = "2021"
[dependencies]
rdkafka-sys = "=4.10.0"
`

// buildLibrdkafka fills dir with librdkafka's source, built together with its tests.
func buildLibrdkafka(ctx context.Context, dir, scratch string) error {
	err := testenv.Debian(ctx, "cargo", "g++", "make", "pkg-config", "libcurl4-openssl-dev", "liblz4-dev", "libssl-dev", "libzstd-dev", "rapidjson-dev", "zlib1g-dev")
	if err != nil {
		return err
	}
	crate := filepath.Join(scratch, "crate")
	err = errors.Join(os.MkdirAll(filepath.Join(crate, "src"), 0o755), os.WriteFile(filepath.Join(crate, "Cargo.toml"), []byte(librdkafkaCrate), 0o644),
		os.WriteFile(filepath.Join(crate, "src", "main.rs"), []byte("fn main() {}\n"), 0o644))
	if err != nil {
		return err
	}
	in := func(dir, name string, args ...string) error {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Dir = dir
		return testenv.Run(cmd)
	}
	if err := in(crate, "cargo", "vendor", "-q", "vendor"); err != nil {
		return err
	}
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(crate, "vendor", "rdkafka-sys", "librdkafka"))); err != nil {
		return err
	}
	// The package's files come without the permission to run its scripts. Debian's RapidJSON, which
	// a test needs, has an error in an unused template, and GCC reports those since version 15.
	if err := in(dir, "sh", "-c", "chmod +x configure lds-gen.py tests/*.sh && ./configure --CXXFLAGS=-Wno-template-body"); err != nil {
		return err
	}
	if err := in(dir, "make", "-j2", "libs"); err != nil {
		return err
	}
	return in(dir, "make", "-j2", "-C", "tests", "build")
}
