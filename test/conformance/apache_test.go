//go:build conformance

package conformance

import (
	"archive/zip"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/test/testenv"
)

// outside are classes of tests that have no case which a broker in a process of its own could pass.
var outside = []string{
	"kafka.server.BrokerMetricNamesTest", "kafka.server.DescribeQuorumRequestTest", "org.apache.kafka.clients.MetadataVersionIntegrationTest",
	"org.apache.kafka.clients.MetricsDuringTopicCreationDeletionTest", "org.apache.kafka.clients.producer.SocketServerMemoryPoolTest",
}

// junitLine matches "JUnit Jupiter > Class > method() > display name [1] :: SUCCESSFUL".
var junitLine = regexp.MustCompile(`^JUnit Jupiter > (?P<test>\S+ > .* > .* \[\d+\]).* :: (?P<outcome>SUCCESSFUL|FAILED|ABORTED)`)

// junitFailure matches the line of a test that failed, and the beginning of its stack trace.
var junitFailure = regexp.MustCompile(`(?m)^JUnit Jupiter > .* :: FAILED\n(\t.*\n){0,14}`)

// crowd matches the classes whose tests are many, and mostly wait: for heartbeats, for locks, and
// for records that must not come.
var crowd = regexp.MustCompile(`^Share`)

// atOnce has JUnit run eight tests at a time, on other ports than the JVM beside it.
var atOnce = []string{
	"-Dfirst.port=24000", "-XX:TieredStopAtLevel=1", "-Djava.util.concurrent.ForkJoinPool.common.parallelism=64", // tests block in that pool
	"-Djunit.jupiter.execution.parallel.enabled=true", "-Djunit.jupiter.execution.parallel.mode.default=concurrent",
	"-Djunit.jupiter.execution.parallel.config.strategy=fixed", "-Djunit.jupiter.execution.parallel.config.fixed.parallelism=8",
	"-Djunit.jupiter.execution.parallel.config.fixed.max-pool-size=10",
}

// apacheTests runs the integration tests in one of the test jars that Apache Kafka publishes. Each
// test starts a cluster of its own: see java/RaftClusterInvocationContext.java.
func apacheTests(r *run, artifact string) outcomes {
	var many, others []string
	for _, class := range clusterTests(r, artifact) {
		switch simple := class[strings.LastIndex(class, ".")+1:]; {
		case r.tests != nil && !slices.ContainsFunc(r.tests, func(test string) bool { return strings.HasPrefix(test, simple+"#") }):
		case crowd.MatchString(simple):
			many = append(many, class)
		default:
			others = append(others, class)
		}
	}
	beside := make(chan outcomes)
	go func() { beside <- junit(r, many, atOnce...) }()
	out := junit(r, others)
	maps.Copy(out, <-beside)
	return out
}

// junit runs the tests of some classes in a JVM with these flags.
func junit(r *run, classes []string, flags ...string) outcomes {
	if len(classes) == 0 {
		return outcomes{}
	}
	args := []string{"execute", "--disable-banner", "--disable-ansi-colors", "--details=testfeed", "--config", "junit.jupiter.extensions.autodetection.enabled=true",
		"--config", "junit.jupiter.execution.timeout.testtemplate.method.default=90s"}
	// A test's name here is "Class#method [1]": the first case of a method.
	var methods []string
	for _, test := range r.tests {
		method, _, _ := strings.Cut(test, " ")
		methods = append(methods, regexp.QuoteMeta(method))
	}
	for _, class := range classes {
		args = append(args, "--select-class="+class)
	}
	if r.tests != nil {
		args = append(args, `--include-methodname=.*\.(`+strings.Join(methods, "|")+")")
	}
	java := testenv.Java(r.Context(), testJars, testClasses, append([]string{"-Xmx1g"}, flags...), "org.junit.platform.console.ConsoleLauncher", args...)
	java.Env = append(os.Environ(), "OTTLA="+ottla, fmt.Sprint("NODES=", *nodes), "MIXED="+apacheKafka, "MIXED_JAVA=-XX:TieredStopAtLevel=1 -XX:SharedArchiveFile="+apacheArchive)
	report := r.command(time.Duration(*nodes)*15*time.Minute, java)
	for _, failure := range junitFailure.FindAllString(report, -1) {
		r.Log(failure)
	}
	out := outcomes{}
	for feed, o := range parse(report, junitLine) {
		class, rest, _ := strings.Cut(feed, " > ")
		method, _, _ := strings.Cut(rest, "(")
		out[class+"#"+method+feed[strings.LastIndex(feed, " ["):]] = o
	}
	return out
}

// clusterTests returns the classes in a test jar whose tests want a cluster, as their annotations
// tell.
func clusterTests(r *run, artifact string) (classes []string) {
	found, err := filepath.Glob(filepath.Join(testJars, artifact+"-[0-9]*-test.jar"))
	if err != nil || len(found) != 1 {
		r.Fatalf("%d jars with the tests of %s, %v", len(found), artifact, err)
	}
	jar, err := zip.OpenReader(found[0])
	if err != nil {
		r.Fatal(err)
	}
	defer jar.Close()
	annotation := regexp.MustCompile(`Lorg/apache/kafka/common/test/api/Cluster(Test|Tests|Template);`)
	for _, file := range jar.File {
		name, isClass := strings.CutSuffix(file.Name, ".class")
		if !isClass || strings.Contains(name, "$") {
			continue
		}
		f, err := file.Open()
		if err != nil {
			r.Fatal(err)
		}
		code, err := io.ReadAll(f)
		if err != nil {
			r.Fatal(err)
		}
		if class := strings.ReplaceAll(name, "/", "."); annotation.Match(code) && !slices.Contains(outside, class) {
			classes = append(classes, class)
		}
	}
	return classes
}
