//go:build kerberos && linux

package kerberos

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"ottla/test/testenv"
)

const (
	service = "kafka/localhost@" + realm
	alice   = "alice@" + realm // a super user
	bob     = "bob@" + realm   // has no permission
	carol   = "Carol@" + partner
)

// A cluster has nothing but Kerberos, also between its nodes. Its files are the same for Apache
// Kafka and ottla.
type cluster struct {
	*kdc
	jvm         string // KAFKA_OPTS
	brokers     []*node
	controllers []*node // those that are no brokers
}

type node struct {
	*process
	file string
	port int
}

const serverProperties = `process.roles=%s
node.id=%d
log.dirs=%s
listeners=%s
controller.quorum.voters=%s
controller.listener.names=CONTROLLER
listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
inter.broker.listener.name=CLIENTS
sasl.kerberos.service.name=kafka
sasl.kerberos.principal.to.local.rules=RULE:[1:$1@$0](.*@PARTNER.TEST)s/@.*/-partner/L,DEFAULT
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:kafka;User:alice
offsets.topic.num.partitions=3
offsets.topic.replication.factor=%d
group.initial.rebalance.delay.ms=0
`

// newCluster writes the files of nodes with these roles.
func newCluster(k *kdc, roles ...string) *cluster {
	jaas := write(k.t, k.path("jaas.conf"), "KafkaServer {\n  "+k.module(service)+"\n};\n")
	c := &cluster{kdc: k, jvm: "-Djava.security.auth.login.config=" + jaas + " -Djava.security.krb5.conf=" + k.conf}
	ports, err := testenv.FreePorts(len(roles))
	must(k.t, err)
	var voters []string
	for i, role := range roles {
		if strings.Contains(role, "controller") {
			voters = append(voters, fmt.Sprintf("%d@localhost:%d", i+1, ports[i]+1))
		}
	}
	for i, role := range roles {
		listeners := strings.NewReplacer("broker", fmt.Sprint("CLIENTS://localhost:", ports[i]), "controller", fmt.Sprint("CONTROLLER://localhost:", ports[i]+1))
		dir := k.t.TempDir()
		n := &node{port: ports[i], file: write(k.t, filepath.Join(dir, "server.properties"), fmt.Sprintf(serverProperties,
			role, i+1, filepath.Join(dir, "data"), listeners.Replace(role), strings.Join(voters, ","), strings.Count(strings.Join(roles, ""), "broker")))}
		if role == "controller" {
			c.controllers = append(c.controllers, n)
		} else {
			c.brokers = append(c.brokers, n)
		}
	}
	return c
}

// startOttla starts the nodes of a new cluster, and creates the topic t on all of them.
func startOttla(k *kdc, roles ...string) *cluster {
	c := newCluster(k, roles...)
	for _, n := range c.brokers {
		c.runOttla(n)
	}
	c.createTopic()
	return c
}

func (c *cluster) createTopic() {
	testenv.Eventually(c.t, timeout, func() error {
		_, err := run(c.as(alice, "topic", "create", "t", "--if-not-exists", "--partitions", "3", "--replication-factor", fmt.Sprint(len(c.brokers))))
		return err
	})
}

func (c *cluster) runOttla(n *node) {
	n.process = start(c.t, with(exec.Command(ottla, "serve", n.file, "--set", "ottla.console.listener="), "KAFKA_OPTS="+c.jvm))
}

func (c *cluster) runApache(n *node) {
	n.process = start(c.t, c.java("kafka.Kafka", n.file))
}

func (c *cluster) java(class string, args ...string) *exec.Cmd {
	return with(testenv.QuickJava(context.Background(), jars, "", class, args...), "JDK_JAVA_OPTIONS="+c.jvm)
}

func (c *cluster) address() string {
	var all []string
	for _, n := range c.brokers {
		all = append(all, fmt.Sprint("localhost:", n.port))
	}
	return strings.Join(all, ",")
}

// ottla returns a command of ottla without credentials.
func (c *cluster) ottla(args ...string) *exec.Cmd {
	return with(exec.Command(ottla, append(args, "-b", c.address())...), "KRB5_CONFIG="+c.conf)
}

// as returns a command of ottla with the keytab of a principal.
func (c *cluster) as(principal string, args ...string) *exec.Cmd {
	return c.ottla(append(args, "--command-config", c.properties(principal))...)
}

// kcat returns a command of kcat. cache is what kinit has returned.
func (c *cluster) kcat(cache string, args ...string) *exec.Cmd {
	return with(c.command("usr/bin/kcat", append([]string{"-b", c.address(), "-X", "security.protocol=SASL_PLAINTEXT",
		"-X", "sasl.kerberos.min.time.before.relogin=0"}, args...)...), cache)
}

// awaitInSync waits until each partition of t has all brokers in its ISR.
func (c *cluster) awaitInSync() {
	c.t.Helper()
	cache := c.kinit(alice)
	testenv.Eventually(c.t, timeout, func() error {
		out, err := run(c.kcat(cache, "-L", "-t", "t"))
		full := 0
		for line := range strings.Lines(out) {
			if _, isr, ok := strings.Cut(line, "isrs: "); ok && len(strings.Split(isr, ",")) == len(c.brokers) && !strings.Contains(isr, "Broker") {
				full++
			}
		}
		if full < 3 {
			return fmt.Errorf("not in sync: %w\n%s", err, out)
		}
		return nil
	})
}
