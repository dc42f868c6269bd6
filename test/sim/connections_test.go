//go:build slow

package sim

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/transport"
)

// TestTimeToCreateATopic: on a node that is only a broker, creating a topic takes two round trips
// to the controller at most: one for the request, and one for the metadata if its fetch was just on
// the way. The fetches that wait there for news hold nothing up.
func TestTimeToCreateATopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 1)
		const roundTrip = 20 * time.Millisecond
		w.net.Delay("node1", "node2", roundTrip/2)
		w.startAll()
		defer w.stopAll()
		// The first request opens a connection, and checks the cluster id at its other end.
		if _, err := w.ask(t.Context(), w.brokers()[0], createTopicOf("first", 1, 1)); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			time.Sleep(time.Duration(i*37) * time.Millisecond) // to meet the fetch at any moment of its wait
			req := createTopicOf(fmt.Sprint("topic-", i), 1, 1)
			began := time.Now()
			if _, err := w.ask(context.Background(), w.brokers()[0], req); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 2*roundTrip {
				t.Errorf("topic %d took %s, want two round trips of %s at most", i, took, roundTrip)
			}
		}
	})
}

// TestLoginsOfControllersEnd: where logins last only for a time, controllers connect to each other
// anew before that is over. None is thrown out, and the active one stays.
func TestLoginsOfControllersEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 1)
		for _, n := range w.nodes {
			n.settings = map[string]string{
				"listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT", "connections.max.reauth.ms": "10000",
				"sasl.mechanism.controller.protocol": "PLAIN", "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
				"listener.name.controller.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret";`,
			}
		}
		w.startAll()
		defer w.stopAll()
		before := w.describeQuorum(w.brokers()[0]).LeaderEpoch
		time.Sleep(2 * time.Minute)
		if after := w.describeQuorum(w.brokers()[0]).LeaderEpoch; after != before {
			t.Errorf("there were %d elections", after-before)
		}
		if n := strings.Count(w.log.String(), "login_expired"); n > 0 {
			t.Errorf("the log says %d times that a login has expired", n)
		}
	})
}

// TestActiveControllerStops: a controller that is stopped hands over first, so that nobody waits
// for an election.
func TestActiveControllerStops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 1)
		for i, n := range w.controllers() {
			began := time.Now()
			n.stop()
			w.createTopic(w.brokers()[0], fmt.Sprint("topic-", i))
			if took := time.Since(began); took > 200*time.Millisecond {
				t.Errorf("after the stop of controller %d a topic was created within %s", n.id, took)
			}
			w.startAll()
			time.Sleep(5 * time.Second)
		}
	})
}

// A forgettable connection can be forgotten by a firewall, which then drops what is sent on it.
type forgettable struct {
	net.Conn
	forgotten atomic.Bool
}

func (c *forgettable) Write(b []byte) (int, error) {
	if c.forgotten.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// TestForgottenConnections: a firewall forgets the connections that a broker has made. New ones
// work, so the broker is soon in service again.
func TestForgottenConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		var mu sync.Mutex
		made := map[string][]*forgettable{} // by host
		w.dialer = func(host string) transport.DialFunc {
			return func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := w.net.Dialer(host)(ctx, network, address)
				if err != nil {
					return nil, err
				}
				c := &forgettable{Conn: conn}
				mu.Lock()
				defer mu.Unlock()
				made[host] = append(made[host], c)
				return c, nil
			}
		}
		w.startAll()
		defer w.stopAll()
		w.createReplicated("t", 3, 2)
		w.awaitInSync("t", 3)
		victim, other := w.brokers()[0], w.brokers()[1]
		mu.Lock()
		for _, c := range made[victim.host()] {
			c.forgotten.Store(true)
		}
		mu.Unlock()
		time.Sleep(time.Minute)
		if p := w.partitionAt(other, "t"); len(p.ISR) != 3 || len(p.OfflineReplicas) > 0 {
			t.Errorf("a minute later in sync are %v, and offline %v", p.ISR, p.OfflineReplicas)
		}
	})
}
