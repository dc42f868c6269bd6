package cli_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// A securedNode is a single node with SCRAM, ACLs and tiered storage, seen by one of its users.
type securedNode struct {
	t              *testing.T
	broker         *ottla.Broker
	user, password string
}

// startSecured starts a node on empty disks, and returns it as its super user sees it.
func startSecured(t *testing.T, store, adminPassword string, more map[string]string) securedNode {
	settings := map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms":    "SCRAM-SHA-256,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
		"listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="` + adminPassword + `";`,
		"ottla.scram.initial.users":                                   "SCRAM-SHA-512=[name=admin,password=" + adminPassword + "]",
		"authorizer.class.name":                                       "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:ANONYMOUS",
		"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"remote.log.storage.system.enable": "true", "ottla.remote.url": store,
		"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "1", "rlmm.config.remote.log.metadata.topic.min.isr": "1",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	}
	maps.Copy(settings, more)
	return securedNode{t, startBroker(t, ottla.Config{Properties: settings}), "admin", adminPassword}
}

func (n securedNode) as(user, password string) securedNode {
	n.user, n.password = user, password
	return n
}

func (n securedNode) run(stdin, line string) (code int, output string) {
	code, stdout, stderr := tryCommand(n.t, stdin, append(strings.Fields(line), "-b", n.broker.Addr(), "--timeout", "1m",
		"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=SCRAM-SHA-512", "-X", "sasl.username="+n.user, "-X", "sasl.password="+n.password)...)
	return code, stdout + stderr
}

func (n securedNode) expect(stdin, line string, wantCode int, patterns ...string) string {
	n.t.Helper()
	code, output := n.run(stdin, line)
	checkCommand(n.t, line, code, output, wantCode, patterns)
	return output
}

func (n securedNode) client() *kadm.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(n.broker.Addr()), kgo.SASL(scram.Auth{User: n.user, Pass: n.password}.AsSha512Mechanism()))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

// upload writes 100 records to partition 0 of a topic, and waits until only the store has them.
func (n securedNode) upload(topic string) {
	n.t.Helper()
	n.expect("", "topic create "+topic+" -p 2 -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.ms=100", cli.ExitDone)
	n.expect(recordsFrom(0), "produce "+topic+" -p 0", cli.ExitDone)
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Minute)
	defer cancel()
	for adm := n.client(); ; <-time.After(50 * time.Millisecond) {
		starts, err := adm.ListLocalLogStartOffsets(ctx, topic)
		if err != nil {
			n.t.Fatalf("the records of %s are not uploaded: %v", topic, err)
		}
		if starts[topic][0].Offset == filledRecords {
			break
		}
	}
	n.expect("", "config set topic "+topic+" local.retention.ms=-2", cli.ExitDone) // later records stay on the disk
}

// TestBackupAndRestore: a cluster loses all disks. After a restore the same clients log in, and go
// on where they were.
func TestBackupAndRestore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	store, file := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "backup.json")
	old := startSecured(t, store, "first", nil)
	old.upload("deleted")
	old.expect("", "topic delete deleted --yes", cli.ExitDone)
	old.upload("orders")
	for _, line := range []string{
		"topic create local -p 3 -c cleanup.policy=compact",
		"acl create --allow-principal alice --consumer --producer --topic orders --group billing",
		"acl create --allow-principal alice --operation all --cluster",
		"quota set --user alice producer_byte_rate=10M", "quota set --client-id * consumer_byte_rate=20M",
		"config set cluster log.retention.ms=30d min.insync.replicas=2", "config set group jobs share.auto.offset.reset=earliest",
		"group seek jobs orders --queue --to-offset 20 --yes",
		"policy set --prefix lo partitions=..2", // which the older topic local violates
	} {
		old.expect("", line, cli.ExitDone)
	}
	old.expect("secret\n", "user create alice --password-stdin", cli.ExitDone)
	old.as("alice", "secret").expect("", "consume orders -g billing -n 40", cli.ExitDone, "^record 39$")
	old.expect("not\nuploaded\n", "produce orders -p 0", cli.ExitDone)
	old.expect("not uploaded\n", "produce orders -p 1", cli.ExitDone)
	old.expect("v\n", "produce local -k k", cli.ExitDone)
	old.expect("", "group seek ahead orders local --to-latest --yes", cli.ExitDone)

	// All permissions on the cluster reveal no credentials, and hidden topics are not left out.
	old.as("alice", "secret").expect("", "backup "+file, cli.ExitForbidden, "User:alice is not in super.users")
	old.as("alice", "secret").expect("", "backup "+file+" --skip users,groups,settings", cli.ExitForbidden, "TOPIC_AUTHORIZATION_FAILED")
	old.expect("", "backup "+file, cli.ExitDone, "^saved 4 settings, 2 topics, 3 groups, 2 quotas, 6 ACLs and 2 users to ")
	if info, err := os.Stat(file); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Fatalf("the backup is not private: %v, %v", info, err)
	}
	want := map[string]string{}
	for _, line := range []string{"acl list", "quota list", "policy list", "config get cluster", "config get group jobs", "config get topic local"} {
		want[line] = old.expect("", line, cli.ExitDone)
	}
	old.upload("newer")
	m, err := old.client().BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := old.broker.Close(); err != nil {
		t.Fatal(err)
	}

	n := startSecured(t, store, "second", nil)
	alice := n.as("alice", "secret")
	restore := fmt.Sprintf("restore %s %s --lost-cluster %s --yes", file, store, m.Cluster)
	n.expect("", "backup "+file, cli.ExitFailed, "never replaces a file")
	n.expect("", "restore "+file+" --yes", cli.ExitUsage, "add the URL of the object store")
	n.expect("", "restore "+file+" file://"+t.TempDir()+" --yes", cli.ExitFailed, "has none of the backup's topics")
	n.expect("", "restore "+file+" "+store+" --yes", cli.ExitUsage, "add --lost-cluster "+m.Cluster)
	n.expect("", restore+" --dry-run", cli.ExitDone, `^topics +3 +0$`, "topic deleted with id .* was deleted before the backup")

	// The first restore gets as far as the topics, and a producer returns before the second.
	n.expect("", restore+" --skip groups,quotas,acls,users", cli.ExitDone, `^settings +4 +0$`, `^topics +3 +0$`)
	alice.expect("", "topic list", cli.ExitForbidden)
	n.expect("new 0\nnew 1\nnew 2\n", "produce orders -p 0", cli.ExitDone, "offsets 100–102")
	n.expect("new 3\n", "produce orders -p 1", cli.ExitDone)
	n.expect("new 4\n", "produce local -k k", cli.ExitDone)
	n.expect("", restore, cli.ExitDone, `^topics +0 +3$`, `^groups +3 +0$`, `^users +1 +1$`, "group ahead was 3 offsets beyond",
		"topic local was recreated without its records, so group ahead continues at its start", "user admin has other credentials")

	for line, output := range want {
		if got := n.expect("", line, cli.ExitDone); got != output {
			t.Errorf("ottla %s prints\n%s\nand printed\n%s", line, got, output)
		}
	}
	if got := alice.expect("", "consume orders -g billing --until 100", cli.ExitDone); strings.ReplaceAll(got, "new 3\n", "") != recordsFrom(40) {
		t.Errorf("the group goes on with\n%s", got)
	}
	alice.expect("new 5\n", "produce orders -p 0", cli.ExitDone)
	alice.expect("", "consume orders -g other -e", cli.ExitForbidden)
	n.as("alice", "wrong").expect("", "topic list", cli.ExitForbidden)
	n.as("admin", "first").expect("", "topic list", cli.ExitForbidden)
	n.expect("", "user list", cli.ExitDone, "^alice .*SCRAM-SHA-256.*SCRAM-SHA-512")
	n.expect("", "consume orders local -g ahead -e", cli.ExitDone, "^new 0$", "^new 3$", "^new 4$")
	n.expect("", "group describe jobs", cli.ExitDone, `^orders +0 +20 `)
	n.expect("", "group list --type share", cli.ExitDone, `^jobs `)
	n.expect("", "consume newer -e", cli.ExitDone, "^record 99$")

	n.expect("", restore, cli.ExitDone, "the cluster has all that is in the backup")
	n.expect("", "group describe billing", cli.ExitDone, `^orders +0 +100 `)

	// Without ACLs everybody has all permissions, but still no credentials.
	open := startSecured(t, "file://"+t.TempDir(), "third", map[string]string{"authorizer.class.name": "", "super.users": "User:other", "ottla.security.accepted.risks": "no-acls"})
	open.expect("", "backup -", cli.ExitForbidden, "User:admin is not in super.users")
	open.expect("", "restore "+file+" --skip records --yes", cli.ExitFailed, "authorization is disabled")
}

// TestRestoreOnSeveralBrokers: replicas, the settings of single brokers and offsets come back, from
// a backup that goes through a pipe.
func TestRestoreOnSeveralBrokers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	old := startTiered(t, dir, 3)
	old.fill("events", "-p 3 --replication-factor 3 -c local.retention.ms=100")
	old.awaitUploaded("events")
	old.expect("topic create local --replication-factor 2", cli.ExitDone)
	old.expect("group seek readers events --to-offset 70 --yes --timeout 1m", cli.ExitDone)
	old.expect("config set broker 2 log.retention.ms=30d", cli.ExitDone)
	old.awaitOutput("config get broker 2", "log.retention.ms")
	saved, lost := command(t, old.brokers[0].Addr(), "", "backup", "-", "--timeout", "1m"), old.id()
	old.stop()

	c := startTiered(t, dir, 3)
	c.until("all brokers are known", func() bool {
		brokers, err := c.admin.ListBrokers(t.Context())
		return err == nil && len(brokers) == 3
	})
	command(t, c.brokers[0].Addr(), saved, "restore", "-", "file://"+dir, "--lost-cluster", lost, "--yes", "--timeout", "1m")
	c.expect("topic list", cli.ExitDone, `^events +3 +3 `, `^local +1 +2 `)
	c.awaitOutput("config get broker 2", "log.retention.ms")
	if got := command(t, c.brokers[0].Addr(), "", "consume", "events", "-g", "readers", "-e"); got != recordsFrom(70) {
		t.Errorf("the group goes on with\n%s", got)
	}
}
