//go:build chaos

package chaos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/authority"
)

// logins are the settings of all nodes for who comes in at the listener CLIENTS: nodes by PLAIN,
// clients by SCRAM.
var logins = []string{
	"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=PLAIN",
	`listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="n" user_node="n" user_admin="a";`,
	"listener.name.clients.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
}

// authorized are the settings of all nodes for ACLs.
var authorized = []string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users=User:admin;User:node;User:CN=node,O=Example",
}

// listeners returns the settings for listeners, given as NAME:PORT.
func (n *node) listeners(list ...string) []string {
	for i, l := range list {
		name, port, _ := strings.Cut(l, ":")
		list[i] = fmt.Sprintf("%s://%s:%s", name, n.ip(), port)
	}
	all := strings.Join(list, ",")
	return []string{"listeners=" + all, "advertised.listeners=" + all}
}

// certificate returns the settings for a new certificate of a node.
func (n *node) certificate(a *authority.Authority) (settings []string) {
	for key, value := range a.Settings(authority.Subject{Name: "node", Hosts: []string{n.ip()}}) {
		settings = append(settings, key+"="+value)
	}
	return settings
}

// encrypted returns the option of a client that trusts an authority.
func encrypted(a *authority.Authority) kgo.Opt { return kgo.DialTLSConfig(trusting(a)) }

func trusting(a *authority.Authority) *tls.Config {
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(a.PEM))
	return &tls.Config{RootCAs: trusted}
}

// closedDoor returns the listener CLIENTS, where the clients are alice.
func closedDoor(a *authority.Authority) *door {
	return newDoor(9094, []kgo.Opt{encrypted(a), kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism())},
		[]kgo.Opt{encrypted(a), kgo.SASL(plain.Auth{User: "admin", Pass: "a"}.AsMechanism())})
}

// addUsers makes alice, whom the clients log in as, and eve, and waits until alice can log in at
// each node.
func (c *cluster) addUsers(at *door) {
	c.t.Helper()
	c.await("users are made", func(ctx context.Context) error {
		made, err := c.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
			{User: "alice", Mechanism: kadm.ScramSha512, Password: "secret"}, {User: "eve", Mechanism: kadm.ScramSha512, Password: "secret"},
		})
		return errors.Join(err, made.Error())
	})
	for _, n := range c.nodes {
		c.await("alice logs in", func(ctx context.Context) error {
			_, err := topics(ctx, slices.Concat(c.optionsAt(at.port), at.login, []kgo.Opt{kgo.SeedBrokers(fmt.Sprintf("%s:%d", n.ip(), at.port))}))
			return err
		})
	}
}

// allowAlice lets the clients use all topics, groups and transactional ids.
func (c *cluster) allowAlice() {
	c.t.Helper()
	c.await("ACLs are made", func(ctx context.Context) error {
		all := kadm.NewACLs().Topics("*").Groups("*").TransactionalIDs("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll).Allow("User:alice")
		made, err := c.admin.CreateACLs(ctx, all)
		for _, m := range made {
			err = errors.Join(err, m.Err)
		}
		return err
	})
}

// topics returns how many topics a client sees.
func topics(ctx context.Context, options []kgo.Opt) (int, error) {
	cl, err := kgo.NewClient(options...)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	list, err := kadm.NewClient(cl).ListTopics(ctx)
	return len(list), err
}

// keepOut checks that alice alone sees topics, and only with her password.
func (c *cluster) keepOut(a *authority.Authority) {
	c.t.Helper()
	var trying sync.WaitGroup
	defer trying.Wait()
	login := func(user, password string) []kgo.Opt {
		return append(c.optionsAt(9094), encrypted(a), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	}
	for who, options := range map[string][]kgo.Opt{
		"alice": login("alice", "secret"), "alice with a wrong password": login("alice", "guess"), "eve": login("eve", "secret"),
		"a client without a login": append(c.optionsAt(9094), encrypted(a)), "one without TLS": c.optionsAt(9094),
		"one at the open port":                                   c.optionsAt(9092),
		"one without a certificate at the controllers' port":     append(c.optionsAt(9093), encrypted(a)),
		"one without a certificate at the controllers' new port": append(c.optionsAt(9095), encrypted(a)),
	} {
		trying.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			if seen, err := topics(ctx, options); (seen > 0) != (who == "alice") {
				c.t.Errorf("%s sees %d topics, %v", who, seen, err)
			}
		})
	}
}

// TestClosing secures a cluster step by step, as docs/howto/secure-running.md says, while producers
// and groups go on. No client sees an error, and in the end nobody gets in without a login.
func TestClosing(t *testing.T) {
	c := startCluster(t)
	m := &migration{cluster: c, kept: keep(c), clients: startProducers(c, "closing")}
	m.clients.startConsumers()
	a := authority.New(t)
	for _, n := range c.nodes {
		n.own = append(slices.Clone(settings), n.certificate(a)...)
	}
	restart := func(what string, change func(n *node) []string) {
		t.Helper()
		m.step(what, 10*time.Second, func() {
			for _, n := range c.nodes {
				n.own = append(n.own, change(n)...)
				n.tell(syscall.SIGTERM)
				n.awaitExit()
				n.start()
				c.awaitInSync()
			}
		})
	}
	same := func(settings ...string) func(*node) []string { return func(*node) []string { return settings } }

	restart("closed listeners beside the open ones", func(n *node) []string {
		return slices.Concat(logins, n.listeners("PLAINTEXT:9092", "CONTROLLER:9093", "CLIENTS:9094", "QUORUM:9095"), []string{
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_SSL,QUORUM:SSL",
			"controller.listener.names=CONTROLLER,QUORUM", "listener.name.quorum.ssl.client.auth=required",
		})
	})
	inside := closedDoor(a)
	c.addUsers(inside)
	m.step("clients use the closed listener", 10*time.Second, func() { c.move(inside) })
	var voters []string
	for _, n := range c.nodes {
		voters = append(voters, fmt.Sprintf("%d@%s:9095", n.host, n.ip()))
	}
	restart("so do nodes", same("inter.broker.listener.name=CLIENTS", "controller.listener.names=QUORUM,CONTROLLER", "controller.quorum.voters="+strings.Join(voters, ",")))
	restart("ACLs count where there are some", same(append(slices.Clone(authorized), "allow.everyone.if.no.acl.found=true")...))
	c.allowAlice()
	restart("ACLs count", same("allow.everyone.if.no.acl.found=false"))
	restart("no listener is open", func(n *node) []string {
		return append(n.listeners("CLIENTS:9094", "QUORUM:9095"), "controller.listener.names=QUORUM")
	})

	c.keepOut(a)
	m.clients.finishConsuming(m.clients.finishProducing())
	m.clients.check()
	c.compareReplicas(m.clients.topic)
}
