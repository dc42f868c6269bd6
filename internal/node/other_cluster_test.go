package node_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/node"
	"ottla/internal/protocol/handshake"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// TestNodeStaysInItsCluster: two brokers advertise addresses at which another cluster listens. Each
// reaches itself, and none of their clients gets a request through to that cluster.
func TestNodeStaysInItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		start := func(settings map[string]string) *node.Node {
			n, _, err := testnode.StartIn(t, network, testnode.Options(t, testnode.NewDisk(t), settings))
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		other := start(map[string]string{
			"listeners":                      "PLAINTEXT://node:9092,SECOND://node:9094,CONTROLLER://node:9093",
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SECOND:PLAINTEXT,CONTROLLER:PLAINTEXT",
		})
		defer other.Close()
		own := start(map[string]string{
			"listeners": "PLAINTEXT://node:8092,CONTROLLER://node:8093", "advertised.listeners": "PLAINTEXT://node:9092",
			"controller.quorum.voters": "1@node:8093",
		})
		defer own.Close()
		peer := start(map[string]string{
			"process.roles": "broker", "node.id": "2", "controller.quorum.voters": "1@node:8093", "controller.listener.names": "CONTROLLER",
			"listeners": "PLAINTEXT://node:8094", "advertised.listeners": "PLAINTEXT://node:9094",
		})
		defer peer.Close()
		synctest.Wait()

		peers, ownID := own.Peers(), own.View().ClusterID
		query := func() kmsg.Request { return &kmsg.MetadataRequest{Version: 4} }
		asClient := func(seed string, opts ...kgo.Opt) (kmsg.Response, error) {
			client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seed))...)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			return client.SeedBrokers()[0].Request(t.Context(), query())
		}
		for name, call := range map[string]func(broker int32, address string) (kmsg.Response, error){
			"CallBroker": func(broker int32, _ string) (kmsg.Response, error) {
				return peers.CallBroker(t.Context(), broker, "test", query())
			},
			"OpenLine": func(broker int32, _ string) (kmsg.Response, error) {
				return peers.OpenLine(t.Context(), broker, "test").Call(query())
			},
			"ClientOptions": func(_ int32, address string) (kmsg.Response, error) {
				return asClient(address, peers.ClientOptions("PLAINTEXT")...)
			},
			"Dial": func(_ int32, address string) (kmsg.Response, error) {
				return asClient(address, handshake.Dialer(peers.Dial))
			},
		} {
			if resp, err := call(1, "node:9092"); err != nil || *resp.(*kmsg.MetadataResponse).ClusterID != ownID {
				t.Errorf("%s does not reach the node itself: %v", name, err)
			}
			_, err := call(2, "node:9094")
			want := handshake.WrongAddressError{Address: "node:9094", Want: ownID, Got: other.View().ClusterID}
			if got, ok := errors.AsType[*handshake.WrongAddressError](err); !ok || *got != want {
				t.Errorf("%s to the other cluster: %v, want %v", name, err, &want)
			}
		}
		if _, err := peers.CheckedControllers.Connect(t.Context(), "node:9093", "test"); !errors.As(err, new(*handshake.WrongAddressError)) {
			t.Errorf("a connection to the other cluster's controller: %v", err)
		}
	})
}
