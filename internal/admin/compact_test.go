package admin

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/internal/transport"
)

// A refusingReplica has the only replica of partition 0 of topic t, and some private APIs.
type refusingReplica struct {
	port    int32
	private []kmsg.ApiVersionsResponseApiKey
}

func (r *refusingReplica) Handle(_ context.Context, req *transport.Request) (transport.Response, transport.Pending) {
	resp := req.Body.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		resp.ApiKeys = append([]kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Produce.Int16()}, {ApiKey: kmsg.ListOffsets.Int16(), MaxVersion: 4},
			{ApiKey: kmsg.ApiVersions.Int16(), MaxVersion: 3}, {ApiKey: kmsg.Metadata.Int16(), MaxVersion: 9}}, r.private...)
	case *kmsg.MetadataResponse:
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "127.0.0.1", Port: r.port}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1, Replicas: []int32{1}}}}}
	case *kmsg.ListOffsetsResponse:
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 5}}}}
	case *protocol.CompactRecordsResponse:
		resp.ErrorCode = kerr.TopicAuthorizationFailed.Code
	}
	return resp, nil
}

func TestCompactIsRefused(t *testing.T) {
	older := slices.DeleteFunc(handshake.PrivateAPIs(), func(api kmsg.ApiVersionsResponseApiKey) bool { return api.ApiKey >= protocol.CompactRecordsKey })
	for name, test := range map[string]struct {
		private []kmsg.ApiVersionsResponseApiKey
		code    error
		want    string
	}{
		"Apache Kafka":  {nil, kerr.UnsupportedVersion, "broker 1 runs Apache Kafka or an older ottla"},
		"older ottla":   {older, kerr.UnsupportedVersion, "broker 1 runs Apache Kafka or an older ottla"},
		"no permission": {handshake.PrivateAPIs(), kerr.TopicAuthorizationFailed, "no ACL allows it"},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			replica := &refusingReplica{int32(l.Addr().(*net.TCPAddr).Port), test.private}
			s := transport.NewServer(transport.Options{Handler: replica, Budget: transport.NewBudget(1 << 20), Logger: slog.New(slog.DiscardHandler)})
			go func() { _ = s.Serve(l, transport.Listener{Kind: protocol.OnBroker}) }() // until Close
			defer s.Close()
			client, err := kgo.NewClient(append(ClientOptions("1"), kgo.SeedBrokers(l.Addr().String()))...)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			topic := kadm.TopicDetail{Topic: "t", Partitions: kadm.PartitionDetails{0: {}}}
			done, err := Compact(t.Context(), New(client, time.Minute), topic, nil, 20*time.Second, func([]string) {})
			if len(done) > 0 || !errors.Is(err, test.code) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, %v; want an error with %q", done, err, test.want)
			}
		})
	}
}
