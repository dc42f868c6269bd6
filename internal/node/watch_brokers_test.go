package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/node"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// TestWatchNeedsNoLogin: the file of a controller that is no broker says only how to log in to
// other controllers. It still watches a broker that wants another login.
func TestWatchNeedsNoLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		start := func(settings map[string]string) *node.Node {
			n, _, err := testnode.StartIn(t, network, testnode.Options(t, testnode.NewDisk(t), settings))
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		b := start(map[string]string{
			"listeners":                      "CLIENTS://node:9092,INTERNAL://node:9094,CONTROLLER://node:9093",
			"listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
			"inter.broker.listener.name":     "INTERNAL",
			"sasl.enabled.mechanisms":        "SCRAM-SHA-512",
		})
		defer b.Close()
		c := start(map[string]string{
			"process.roles": "controller", "node.id": "2", "controller.quorum.voters": "2@node:9095",
			"listeners": "CONTROLLER://node:9095", "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.controller.protocol": "PLAIN",
			"listener.name.controller.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="c" password="p" user_c="p";`,
		})
		defer c.Close()
		nodes, address, _ := c.Peers().WatchedAddress(b.View().Image().Broker(b.View().NodeID))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // after 10 s it connects again
		defer cancel()
		connection, err := nodes.Connect(ctx, address, "watch")
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-connection.Done():
			t.Errorf("the connection to %s did not last", address)
		case <-ctx.Done():
		}
	})
}
