//go:build legacy && linux

package legacy

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/record"
	"ottla/test/bench/rig"
	"ottla/test/messageset"
	"ottla/test/testenv"
)

// Each client writes these records, "key value" for each, and prints them as it reads them.
const count = 100

var records = func() (lines string) {
	for i := range count {
		lines += fmt.Sprintf("k%d v%[1]d\n", i)
	}
	return lines
}()

var codecs = []string{"none", "gzip", "snappy", "lz4"}

// TestClients also runs against Apache Kafka, which shows that the tests themselves are right.
func TestClients(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *broker{"ottla": startOttla, "apache": startApache} {
		t.Run(name, func(t *testing.T) {
			b := start(t)
			for _, client := range []struct {
				name string
				test func(*testing.T)
				uses []string // what ottla must then report
			}{
				{"sarama", b.sarama, []string{"sarama +Produce 0", "sarama +Produce 2", "sarama +OffsetCommit 1"}},
				{"kafka-go", b.kafkaGo, []string{"CreateTopics 0", "DeleteTopics 0"}},
				{"kafka-python", b.kafkaPython, []string{`kafka-python\S+ +Produce 1`, `kafka-python\S+ +Produce 2`}},
				{"java", b.java, []string{"CreateAcls 0", "DescribeAcls 0", "DeleteAcls 0", "DescribeConfigs 0"}},
				{"kcat", b.kcat, []string{`admin +\w+ +SCRAM of librdkafka before 2.6.1`}},
				{"burrow", b.burrow, []string{`burrow\S* +ListOffsets 0`}},
			} {
				t.Run(client.name, func(t *testing.T) {
					client.test(t)
					b.checkReported(t, client.uses)
				})
			}
		})
	}
}

// command returns a command that is killed if it takes too long.
func command(t *testing.T, name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), rig.Patience)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, name, args...)
}

func (b *broker) checkReported(t *testing.T, uses []string) {
	if b.binary == "" {
		return
	}
	usage := run(t, command(t, b.binary, "cluster", "usage", "-b", b.Address))
	for _, use := range uses {
		if !regexp.MustCompile(use).MatchString(usage) {
			t.Errorf("the usage lacks %q:\n%s", use, usage)
		}
	}
}

func checkRead(t *testing.T, got string) {
	t.Helper()
	if got != records {
		t.Errorf("the records are\n%s", got)
	}
}

// checkProducer has produce write to a new topic with each codec, which the topic must keep.
func (b *broker) checkProducer(t *testing.T, name string, codecs []string, produce func(topic, codec string) *exec.Cmd) {
	t.Helper()
	for _, codec := range codecs {
		topic, kept := name+"-"+codec, false
		b.createTopic(t, topic, nil)
		run(t, produce(topic, codec))
		checkRead(t, strings.Join(b.stored(t, topic, func(h record.Header, r record.Record) string {
			kept = kept || h.Attributes.Codec().String() == codec
			return fmt.Sprintf("%s %s\n", r.Key, r.Value)
		}), ""))
		if !kept {
			t.Errorf("%s has no batch with its producer's codec", topic)
		}
	}
}

// checkCommitted fails unless the group that is named after a topic has read all of it.
func (b *broker) checkCommitted(t *testing.T, topic string, atLeast int64) {
	t.Helper()
	offsets, err := b.admin.FetchOffsets(t.Context(), topic)
	if o, _ := offsets.Lookup(topic, 0); err != nil || o.At < atLeast {
		t.Errorf("the group has the offset %d, want %d; %v", o.At, atLeast, err)
	}
}

func goClients(t *testing.T) string {
	binary := filepath.Join(t.TempDir(), "clients")
	must(t, testenv.Run(exec.Command("go", "-C", "testdata/go", "build", "-o", binary, ".")))
	return binary
}

func (b *broker) sarama(t *testing.T) {
	clients := goClients(t)
	for release, codecs := range map[string][]string{"0.8.2.0": codecs[:3], "0.10.0.0": codecs, "2.8.0": codecs} {
		b.checkProducer(t, "sarama-"+release, codecs, func(topic, codec string) *exec.Cmd {
			return command(t, clients, "sarama-produce", b.Address, topic, release, codec)
		})
	}
	const topic = "sarama-0.10.0.0-gzip"
	checkRead(t, run(t, command(t, clients, "sarama-consume", b.Address, topic)))
	b.checkCommitted(t, topic, count)
}

func (b *broker) kafkaGo(t *testing.T) {
	checkRead(t, run(t, command(t, goClients(t), "kafka-go", b.Address, "kafka-go")))
}

func (b *broker) kafkaPython(t *testing.T) {
	venv, err := testenv.Pip(t.Context(), "legacy-python", "testdata/python/requirements.txt")
	must(t, err)
	for _, release := range []string{"0.9", "0.10.1"} {
		b.checkProducer(t, "python-"+release, codecs, func(topic, codec string) *exec.Cmd {
			return command(t, filepath.Join(venv, "bin", "python"), "testdata/python/produce.py", b.Address, topic, release, codec)
		})
	}
}

func (b *broker) java(t *testing.T) {
	jars := mavenJars(t, "kafka-clients-0.11", "testdata/java/pom.xml")
	classes, err := testenv.Classes(t.Context(), "legacy-java", jars, os.DirFS("testdata/java"))
	must(t, err)
	checkRead(t, run(t, command(t, "java", testenv.QuickJava(t.Context(), jars, classes, "OldClient", b.Address, "java").Args[1:]...)))
	b.checkCommitted(t, "java", count+2)
}

func (b *broker) kcat(t *testing.T) {
	must(t, testenv.Debian(t.Context(), "kcat"))
	produce := func(topic string, args ...string) *exec.Cmd {
		cmd := command(t, "kcat", append([]string{"-P", "-t", topic, "-K", " "}, args...)...)
		cmd.Stdin = strings.NewReader(records)
		return cmd
	}
	b.checkProducer(t, "kcat-0.9", codecs, func(topic, codec string) *exec.Cmd {
		return produce(topic, "-b", b.Address, "-z", codec, "-X", "api.version.request=false", "-X", "broker.version.fallback=0.9.0")
	})

	_, err := b.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "admin", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
	must(t, err)
	login := func(password string, args ...string) []string {
		return append(args, "-b", b.secured, "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=SCRAM-SHA-512", "-X", "sasl.username=admin", "-X", "sasl.password="+password)
	}
	b.createTopic(t, "kcat", nil) // the broker has then applied the password too
	run(t, produce("kcat", login(password)...))
	checkRead(t, run(t, command(t, "kcat", login(password, "-C", "-e", "-t", "kcat", "-f", `%k %s\n`)...)))
	if out, err := command(t, "kcat", login("wrong", "-L", "-m", "2")...).CombinedOutput(); err == nil || !strings.Contains(string(out), "invalid credentials") {
		t.Errorf("with a wrong password: %v\n%s", err, out)
	}
}

const burrowConfig = `
[general]
pidfile = "%[1]s/burrow.pid"
[zookeeper]
servers = ["127.0.0.1:%[2]d"]
[httpserver.default]
address = "127.0.0.1:%[3]d"
[cluster.main]
class-name = "kafka"
servers = ["%[4]s"]
offset-refresh = 1
[consumer.main]
class-name = "kafka"
cluster = "main"
servers = ["%[4]s"]
client-profile = "reader"
[client-profile.reader]
kafka-version = "0.11.0"
[storage.default]
class-name = "inmemory"
`

// burrow has to know a topic's end offset, and from that the lag of a group.
func (b *broker) burrow(t *testing.T) {
	root, err := testenv.Unpacked(t.Context(), "burrow")
	must(t, err)
	ports, err := testenv.FreePorts(2)
	must(t, err)
	dir := t.TempDir()
	zooKeeper := startZooKeeper(t, ports[0], dir)
	defer zooKeeper.Kill()

	b.createTopic(t, "burrow", nil)
	b.ask(t, "admin", produceRequest(2, "burrow", messageset.Encode(1, messageset.None, make([]message, count)...)))
	must(t, os.WriteFile(filepath.Join(dir, "burrow.toml"), fmt.Appendf(nil, burrowConfig, dir, ports[0], ports[1], b.Address), 0o600))
	cmd := exec.Command(root+"/usr/bin/Burrow", "-config-dir", dir)
	cmd.Dir = dir
	burrow, err := rig.Start(cmd)
	must(t, err)
	defer burrow.Kill()
	var offsets kadm.Offsets
	offsets.AddOffset("burrow", 0, count-30, -1)
	must(t, burrow.Await(t.Context(), "report a lag of 30", func(ctx context.Context) bool {
		_, _ = b.admin.CommitOffsets(ctx, "burrow", offsets) // Burrow drops commits until it knows the topic
		resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/v3/kafka/main/consumer/burrow/lag", ports[1]))
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		var body struct{ Status struct{ TotalLag int } }
		return json.NewDecoder(resp.Body).Decode(&body) == nil && body.Status.TotalLag == 30
	}))
}

// startZooKeeper starts the server without which Burrow does not run.
func startZooKeeper(t *testing.T, port int, dir string) *rig.Process {
	kafka, err := testenv.InstallZooKeeperKafka(t.Context(), "2.8.2")
	must(t, err)
	cmd, err := kafka.ZooKeeper(t.Context(), port, filepath.Join(dir, "zookeeper"))
	must(t, err)
	p, err := rig.Start(cmd)
	must(t, err)
	must(t, p.Await(t.Context(), "serve", func(context.Context) bool { // it listens before that
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return false
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(conn, "srvr")
		status, _ := io.ReadAll(conn)
		return strings.Contains(string(status), "Mode: standalone")
	}))
	return p
}
