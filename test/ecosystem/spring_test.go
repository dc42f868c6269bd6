//go:build ecosystem && linux

package ecosystem

import (
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/testenv"
)

// startSpring starts a Spring Boot application of testdata/spring, with properties as --key=value.
func startSpring(t *testing.T, as login, class string, properties ...string) *process {
	t.Helper()
	pom, err := os.ReadFile("testdata/spring/pom.xml")
	must(t, err)
	jars, err := testenv.Jars(t.Context(), "spring", pom)
	must(t, err)
	classes, err := testenv.Classes(t.Context(), "spring-classes", jars, os.DirFS("testdata/spring"))
	must(t, err)
	cmd := testenv.QuickJava(t.Context(), jars, classes, class, properties...)
	cmd.Dir = t.TempDir()
	render(t, cmd.Dir, "spring/application.properties", as)
	return start(t, cmd)
}

// testSpringTransactions: a transactional listener copies each record exactly once, through
// rollbacks, the loss of a node, and a kill of the application. The application creates its topics.
func testSpringTransactions(t *testing.T, c *cluster) {
	as := c.user(t, "copy", "--consumer --topic copy.in --group copy", "--operation create --topic copy.in",
		"--producer --topic copy.out --transactional-id copy- --resource-pattern-type prefixed")
	properties := []string{
		"--spring.kafka.producer.transaction-id-prefix=copy-",
		"--spring.kafka.consumer.isolation-level=read_committed",
		"--spring.kafka.consumer.properties.group.instance.id=copy",
	}
	values := numbered("%03d", 0, 300)
	app := startSpring(t, as, "Copy", properties...)
	must(t, equal("partitions", len(c.topic(t, "copy.in").Partitions), 3))
	c.produce(t, "copy.in", values[:100])
	app.await(t, c.holds(t, "copy.out", values[:100]))

	c.produce(t, "copy.in", values[100:150])
	c.withoutLeader(t, "copy.out", func() {
		c.produce(t, "copy.in", values[150:200])
		app.await(t, c.holds(t, "copy.out", values[:200]))
	})

	c.produce(t, "copy.in", values[200:])
	app.signal(t, syscall.SIGKILL)
	app = startSpring(t, as, "Copy", properties...)
	app.await(t, c.committed(t, "copy", "copy.in", 300))
	app.await(t, c.holds(t, "copy.out", values))

	all, err := c.consume(t.Context(), "copy.out", kgo.ReadUncommitted())
	must(t, err)
	if aborted := len(all) - len(values); aborted < 6 {
		t.Errorf("%d records were aborted, but the listener has rolled back 6 times", aborted)
	}
}

// testSpringRetries: of records that fail, some succeed on a retry topic, and the others end in the
// dead letter topic. spring-kafka creates both. The consumers use the protocol of KIP-848.
func testSpringRetries(t *testing.T, c *cluster) {
	as := c.user(t, "retry", "--producer --consumer --topic retry. --group retry --resource-pattern-type prefixed")
	good, flaky, poison := numbered("good %02d", 0, 80), numbered("flaky %02d", 0, 10), numbered("poison %02d", 0, 10)
	app := startSpring(t, as, "Retry", "--spring.kafka.consumer.properties.group.protocol=consumer")
	c.topic(t, "retry.in")
	c.produce(t, "retry.in", slices.Concat(poison, flaky, good))
	app.await(t, c.holds(t, "retry.out", slices.Concat(flaky, good)))
	app.await(t, c.holds(t, "retry.in-dlt", poison))
	app.await(t, c.committed(t, "retry", "retry.in", 100))
}
