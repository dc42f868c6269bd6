//go:build conformance

package conformance

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/test/testenv"
)

// A tool is a step of the suite java-tools: a call of one of Apache Kafka's command-line tools, and
// what it must print.
type tool struct{ step, want, call string }

// tools build on each other, in this order. TOPIC is a topic of this run's, DIR a folder with its
// files, LOGINS the listener that asks for a login.
var tools = []tool{
	{"api-versions", `Produce\(0\): \d`, "BrokerApiVersionsCommand --bootstrap-server BROKER"},
	{"topic-create", `Created topic`, "TopicCommand --bootstrap-server BROKER --create --topic TOPIC --partitions 3 --replication-factor 1 --config max.message.bytes=2000000"},
	{"topic-describe", `PartitionCount: 3`, "TopicCommand --bootstrap-server BROKER --describe --topic TOPIC"},
	{"topic-alter", ``, "TopicCommand --bootstrap-server BROKER --alter --topic TOPIC --partitions 4"},
	{"topic-list", `(?m)^TOPIC$`, "TopicCommand --bootstrap-server BROKER --list"},
	{"config-alter", `Completed`, "ConfigCommand --bootstrap-server BROKER --alter --entity-type topics --entity-name TOPIC --add-config retention.ms=3600000"},
	{"config-describe", `retention\.ms=3600000`, "ConfigCommand --bootstrap-server BROKER --describe --entity-type topics --entity-name TOPIC"},
	{"config-broker", `log\.retention`, "ConfigCommand --bootstrap-server BROKER --describe --all --entity-type brokers --entity-name 1"},
	{"console-producer", ``, consoleProducer + "none"},
	{"console-producer-gzip", ``, consoleProducer + "gzip"},
	{"console-producer-snappy", ``, consoleProducer + "snappy"},
	{"console-producer-lz4", ``, consoleProducer + "lz4"},
	{"console-producer-zstd", ``, consoleProducer + "zstd"},
	{"console-consumer", `(?m)^v1000$`, "consumer.ConsoleConsumer --bootstrap-server BROKER --topic TOPIC --from-beginning --max-messages 5000 --group TOPIC-g --timeout-ms 30000"},
	{"offsets", `(?m)^TOPIC:`, "GetOffsetShell --bootstrap-server BROKER --topic TOPIC"},
	{"group-list", `TOPIC-g`, groupCommand + "--list"},
	{"group-describe", `TOPIC-g +TOPIC`, groupCommand + "--describe --group TOPIC-g"},
	{"group-reset", `TOPIC-g +TOPIC`, groupCommand + "--reset-offsets --group TOPIC-g --topic TOPIC --to-earliest --execute"},
	{"group-delete", `successful`, groupCommand + "--delete --group TOPIC-g"},
	{"groups-command", ``, "GroupsCommand --bootstrap-server BROKER --list"},
	{"delete-records", `low_watermark: 5`, "DeleteRecordsCommand --bootstrap-server BROKER --offset-json-file DIR/delete.json"},
	{"log-dirs", `"partition":`, "LogDirsCommand --bootstrap-server BROKER --describe --topic-list TOPIC"},
	{"cluster-id", `Cluster ID`, "ClusterTool cluster-id --bootstrap-server BROKER"},
	{"features", `Feature`, "FeatureCommand --bootstrap-server BROKER describe"},
	{"leader-election", ``, "LeaderElectionCommand --bootstrap-server BROKER --election-type preferred --topic TOPIC --partition 0"},
	{"transactions-list", `TransactionalId`, "TransactionsCommand --bootstrap-server BROKER list"},
	{"client-metrics", ``, "ClientMetricsCommand --bootstrap-server BROKER --list"},
	{"verifiable-producer", `producer_send_success`, "VerifiableProducer --bootstrap-server BROKER --topic TOPIC-v --max-messages 20000 --acks -1"},
	{"verifiable-consumer-classic", `"count":`, verifiableConsumer + "--group-id TOPIC-classic --group-protocol classic"},
	{"verifiable-consumer-consumer", `"count":`, verifiableConsumer + "--group-id TOPIC-consumer --group-protocol consumer"},
	{"verifiable-share-consumer", `shutdown_complete`, "VerifiableShareConsumer --bootstrap-server BROKER --topic TOPIC-v --group-id TOPIC-share --offset-reset-strategy earliest --max-messages 20000"},
	// Its last line comes from a shutdown hook, which does not run here. The next step counts the
	// records.
	{"tx-copier", `"remaining":500`, "TransactionalMessageCopier --broker-list BROKER --input-topic TOPIC-v --input-partition 0 --output-topic TOPIC-tx --transaction-size 500 " +
		"--transactional-id TOPIC-id --consumer-group TOPIC-txg --max-messages 2000 --enable-random-aborts"},
	{"tx-read-committed", `Processed a total of 2000 messages`, "consumer.ConsoleConsumer --bootstrap-server BROKER --topic TOPIC-tx --from-beginning --isolation-level read_committed --max-messages 2000 --timeout-ms 20000"},
	{"perf-producer", `(?m)^100000 records sent, .* 99\.9th`, "ProducerPerformance --topic TOPIC-p --num-records 100000 --record-size 1000 --throughput -1 --command-property bootstrap.servers=BROKER acks=all"},
	{"perf-consumer", `(?m)^\d{4}-`, "ConsumerPerformance --bootstrap-server BROKER --topic TOPIC-p --num-records 100000"},
	{"end-to-end-latency", `Percentiles`, "EndToEndLatency --bootstrap-server BROKER --topic TOPIC-e --num-records 2000 --producer-acks all --record-size 100"},
	{"acl-add", `Adding ACLs`, aclCommand + "--add --allow-principal User:alice --operation Read"},
	{"acl-list", `principal=User:alice, host=\*, operation=READ, permissionType=ALLOW`, aclCommand + "--list"},
	{"acl-remove", ``, aclCommand + "--remove --force"},
	{"user-alter", `Completed`, userCommand + "--alter --add-config SCRAM-SHA-256=[iterations=8192,password=secret]"},
	{"user-describe", `SCRAM-SHA-256=iterations=8192`, userCommand + "--describe"},
	{"user-delete", `Completed`, userCommand + "--alter --delete-config SCRAM-SHA-256"},
	{"quota-alter", `Completed`, userCommand + "--entity-type clients --entity-name c --alter --add-config producer_byte_rate=1048576"},
	{"quota-describe", `producer_byte_rate=1048576\.0`, userCommand + "--entity-type clients --entity-name c --describe"},
	{"quota-ip-alter", `Completed`, ipCommand + "--alter --add-config connection_creation_rate=10"},
	{"quota-ip-describe", `connection_creation_rate=10\.0`, ipCommand + "--describe"},
	// It reads all that delete-records has left, since the partitions come in any order.
	{"login-consumer", `(?m)^v1000$`, "consumer.ConsoleConsumer --bootstrap-server LOGINS --command-config DIR/login.properties --topic TOPIC --from-beginning --max-messages 4995 --timeout-ms 30000"},
	{"token-create", `Created delegation token`, tokenCommand + "--create --max-life-time-period -1 --renewer-principal User:alice"},
	{"token-describe", `User:admin +User:admin +\[User:alice\]`, tokenCommand + "--describe --owner-principal User:admin"},
	{"connect-file", `500 lines`, ""},
	{"mirror-maker", `1000 records`, ""},
	{"topic-delete", ``, "TopicCommand --bootstrap-server BROKER --delete --topic TOPIC"},
}

const (
	consoleProducer    = "ConsoleProducer --bootstrap-server BROKER --topic TOPIC --reader-property parse.key=true --reader-property key.separator=: --compression-codec "
	groupCommand       = "consumer.group.ConsumerGroupCommand --bootstrap-server BROKER "
	aclCommand         = "AclCommand --bootstrap-server BROKER --topic TOPIC-acl "
	userCommand        = "ConfigCommand --bootstrap-server BROKER --entity-type users --entity-name TOPIC-user "
	ipCommand          = "ConfigCommand --bootstrap-server BROKER --entity-type ips --entity-name 127.0.0.9 "
	tokenCommand       = "DelegationTokenCommand --bootstrap-server LOGINS --command-config DIR/login.properties "
	verifiableConsumer = "VerifiableConsumer --bootstrap-server BROKER --topic TOPIC-v --reset-policy earliest --max-messages 20000 "
)

// javaTools runs Apache Kafka's command-line tools, and Connect and MirrorMaker for a moment.
func javaTools(r *run) outcomes {
	topic, dir := fmt.Sprint("tools-", time.Now().UnixNano()), r.TempDir()
	deletion := fmt.Sprintf(`{"partitions":[{"topic":"%s","partition":0,"offset":5}],"version":1}`, topic)
	if err := os.WriteFile(filepath.Join(dir, "delete.json"), []byte(deletion), 0o644); err != nil {
		r.Fatal(err)
	}
	login := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n" +
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user + `" password="` + password + `";` + "\n"
	if err := os.WriteFile(filepath.Join(dir, "login.properties"), []byte(login), 0o600); err != nil {
		r.Fatal(err)
	}
	var records strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&records, "k%d:v%d\n", i+1, i+1)
	}
	out := outcomes{}
	for _, tool := range tools {
		if r.tests != nil && !slices.Contains(r.tests, tool.step) {
			continue
		}
		var printed string
		var err error
		switch tool.step {
		case "connect-file":
			printed, err = connectFile(r, dir, topic+"-c")
		case "mirror-maker":
			printed, err = mirror(r, topic)
		default:
			call := strings.NewReplacer("BROKER", r.address, "LOGINS", r.logins, "TOPIC", topic, "DIR", dir).Replace(tool.call)
			printed, err = hosted(call, records.String())
		}
		if err != nil || !regexp.MustCompile(strings.ReplaceAll(tool.want, "TOPIC", topic)).MatchString(printed) {
			out[tool.step] = failed
			r.Logf("%s: %v, no %s in\n%s", tool.step, err, tool.want, printed[max(0, len(printed)-1000):])
		} else {
			out[tool.step] = passed
		}
	}
	return out
}

// hosted makes a call in the JVM that is there, for three minutes at most.
func hosted(call, stdin string) (string, error) {
	p, err := host.Start("2>&1 org.apache.kafka.tools." + call)
	if err != nil {
		return "", err
	}
	defer time.AfterFunc(3*time.Minute, p.Abandon).Stop()
	if strings.Contains(call, "ConsoleProducer") { // others read nothing, and may be gone before all is written
		if _, err := io.WriteString(p, stdin); err != nil {
			return "", err
		}
	}
	p.Close()
	printed, err := p.Output()
	if err == nil && p.Status != 0 {
		err = fmt.Errorf("exit status %d", p.Status)
	}
	return printed, err
}

// background runs a program until stop is called.
func background(r *run, cmd *exec.Cmd) (stop func()) {
	log := new(testenv.Log)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		r.Fatal(err)
	}
	return func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text := log.String(); text != "" {
			r.Logf("%s printed:\n%s", cmd.Path, text[max(0, len(text)-1000):])
		}
	}
}

// settings returns a file with these lines.
func settings(r *run, lines ...string) string {
	path := filepath.Join(r.TempDir(), "settings")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		r.Fatal(err)
	}
	return path
}

// connectFile has Connect copy a file's lines into a topic, and those into another file.
func connectFile(r *run, dir, topic string) (string, error) {
	in, out := filepath.Join(dir, "in.txt"), filepath.Join(dir, "out.txt")
	var lines strings.Builder
	for i := range 500 {
		fmt.Fprintln(&lines, i)
	}
	if err := os.WriteFile(in, []byte(lines.String()), 0o644); err != nil {
		return "", err
	}
	defer background(r, testenv.QuickJava(r.Context(), jars, classes, "org.apache.kafka.connect.cli.ConnectStandalone",
		settings(r, "bootstrap.servers="+r.address, "key.converter=org.apache.kafka.connect.storage.StringConverter",
			"value.converter=org.apache.kafka.connect.storage.StringConverter", "offset.storage.file.filename="+filepath.Join(dir, "offsets"),
			"listeners=http://127.0.0.1:0", "plugin.discovery=service_load"),
		settings(r, "name=source", "connector.class=org.apache.kafka.connect.file.FileStreamSourceConnector", "file="+in, "topic="+topic),
		settings(r, "name=sink", "connector.class=org.apache.kafka.connect.file.FileStreamSinkConnector", "file="+out, "topics="+topic)))()
	for began := time.Now(); time.Since(began) < 2*time.Minute; <-time.After(200 * time.Millisecond) {
		if copied, _ := os.ReadFile(out); strings.Count(string(copied), "\n") >= 500 { // it is not there at first
			copied := slices.Compact(slices.Sorted(strings.Lines(string(copied))))
			return fmt.Sprint(len(copied), " lines"), nil
		}
	}
	return "", fmt.Errorf("not all lines were copied")
}

// mirror has MirrorMaker copy a topic from the broker to itself, under another name.
func mirror(r *run, topic string) (string, error) {
	lines := []string{"clusters=A,B", "A.bootstrap.servers=" + r.address, "B.bootstrap.servers=" + r.address, "A->B.enabled=true", "A->B.topics=" + topic,
		"B->A.enabled=false", "replication.factor=1", "refresh.topics.interval.seconds=5", "sync.topic.acls.enabled=false"}
	for _, internal := range []string{"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"} {
		lines = append(lines, internal+".replication.factor=1")
	}
	defer background(r, testenv.QuickJava(r.Context(), testJars, "", "org.apache.kafka.connect.mirror.MirrorMaker", settings(r, lines...)))()
	read, err := hosted("consumer.ConsoleConsumer --bootstrap-server "+r.address+" --topic A."+topic+
		" --from-beginning --max-messages 1000 --timeout-ms 120000", "")
	return fmt.Sprint(len(regexp.MustCompile(`(?m)^v\d+$`).FindAllString(read, -1)), " records"), err
}
