//go:build conformance

package conformance

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// librdkafkaLine matches what its runner says when a test ends, and says once more in a table,
// whose rows other lines may cut in two.
var librdkafkaLine = regexp.MustCompile(`(?:=+ Test |^\| +)(?P<test>\d\S+)(?: +\| +| )(?P<outcome>PASSED|FAILED)`)

var colours = regexp.MustCompile(`\x1b\[[0-9;]*m`)

// sockets are tests that put a layer of their own between the client and its sockets, and close
// these by their number. By then a test beside them may have the number, so they run alone.
var sockets = []string{"0049_consume_conn_close", "0075_retry", "0076_produce_retry", "0086_purge_remote", "0088_produce_metadata_timeout", "0094_idempotence_msg_timeout"}

// longest takes as long as many others together, as it waits for dozens of rebalances. The tests of
// franz-go and those in the folder interop rebalance cooperatively, too.
const longest = "0113_cooperative_rebalance"

// admin tries all of the Admin API, which takes more than three minutes. So it begins with the
// others, in a process of its own, and gets the time limits of two tests at once. It keeps them
// only if new groups begin at once, so it has a cluster of its own: other tests count on consumers
// that start together being in the first generation.
const admin = "0081_admin"

var librdkafkaSettings = append([]string{"num.partitions=4"}, openACLs...)

// logins are tests that skip themselves unless their clients have to log in.
var logins = []string{"0135_sasl_credentials", "0142_reauthentication"}

// librdkafka runs librdkafka's regression tests, with groups of one protocol, in processes beside
// one another.
func librdkafka(r *run, protocol string) outcomes {
	i := slices.Index(r.tests, admin)
	if i < 0 {
		return librdkafkaRunners(r, protocol)
	}
	own := startCluster(r.T, append([]string{"group.initial.rebalance.delay.ms=0"}, librdkafkaSettings...))
	var ofAdmin outcomes
	var beside sync.WaitGroup
	beside.Go(func() { ofAdmin = librdkafkaRunners(&run{r.T, own, []string{admin}}, protocol) })
	out := librdkafkaRunners(&run{r.T, r.cluster, slices.Delete(slices.Clone(r.tests), i, i+1)}, protocol)
	beside.Wait()
	maps.Copy(out, ofAdmin)
	return out
}

// librdkafkaRunners runs tests that can share a cluster.
func librdkafkaRunners(r *run, protocol string) outcomes {
	open := settings(r, "bootstrap.servers="+r.address, "test.topic.random=true")
	login := settings(r, "bootstrap.servers="+r.logins, "test.topic.random=true",
		"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-256", "sasl.username="+user, "sasl.password="+password)
	tools := kafkaTools(r)
	out := outcomes{}
	var mu sync.Mutex
	var all sync.WaitGroup
	process := func(config string, parallel int, tests []string) {
		cmd := exec.Command("./test-runner", "-L", "-K", fmt.Sprint("-p", parallel))
		cmd.Dir = filepath.Join(librdkafkaSource, "tests")
		cmd.Env = slices.DeleteFunc(os.Environ(), func(set string) bool { return strings.HasPrefix(set, "CI=") }) // else it skips what measures latency
		cmd.Env = append(cmd.Env, "RDKAFKA_TEST_CONF="+config, "BROKERS="+r.address, "KAFKA_PATH="+tools, "LD_LIBRARY_PATH=../src:../src-cpp",
			"TEST_KAFKA_VERSION=4.0.0", "TEST_CONSUMER_GROUP_PROTOCOL="+protocol)
		if tests != nil {
			cmd.Env = append(cmd.Env, "TESTS="+strings.Join(tests, ","))
		}
		all.Go(func() {
			report := parse(colours.ReplaceAllString(r.command(20*time.Minute, cmd), ""), librdkafkaLine)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(out, report)
		})
	}
	if r.tests == nil {
		process(open, 1, nil)
		process(login, 1, logins)
		all.Wait()
		return out
	}
	of := func(config string, parallel int, belongs func(test string) bool) {
		if tests := slices.DeleteFunc(slices.Clone(r.tests), func(test string) bool { return !belongs(test) }); len(tests) > 0 {
			process(config, parallel, tests)
		}
	}
	of(open, 1, func(test string) bool { return slices.Contains(sockets, test) })
	of(open, 1, func(test string) bool { return test == longest })
	of(open, 2, func(test string) bool { return test == admin })
	of(login, 1, func(test string) bool { return slices.Contains(logins, test) })
	alone := slices.Concat(sockets, logins, []string{longest, admin})
	of(open, 6, func(test string) bool { return !slices.Contains(alone, test) })
	all.Wait()
	return out
}

// kafkaTools returns a folder whose bin holds the scripts of Apache Kafka's that the tests call.
// They run the tools in the JVM that is there already.
func kafkaTools(r *run) string {
	dir := r.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "bin"), 0o755); err != nil {
		r.Fatal(err)
	}
	for script, class := range map[string]string{"kafka-topics.sh": "TopicCommand", "kafka-acls.sh": "AclCommand"} {
		text := fmt.Sprintf(`#!/usr/bin/env bash
exec 3<>/dev/tcp/127.0.0.1/%d
echo "2>&1 org.apache.kafka.tools.%s $*" >&3
while read -r line <&3; do
	[[ $line != "exit "* ]] || exit "${line#exit }"
	echo "$line"
done
exit 1
`, host.Port, class)
		if err := os.WriteFile(filepath.Join(dir, "bin", script), []byte(text), 0o755); err != nil {
			r.Fatal(err)
		}
	}
	return dir
}
