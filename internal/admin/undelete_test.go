package admin

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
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

type undeleteScript = []protocol.UndeleteRecordsResponsePartition

// A scriptedLeader leads partition 0 of topic t. It responds to UndeleteRecords by a script, whose
// last entry repeats. Without a script it lacks the API.
type scriptedLeader struct {
	port     int32
	script   undeleteScript
	requests atomic.Int32
}

func (l *scriptedLeader) Handle(_ context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	resp := r.Body.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Produce.Int16()}, {ApiKey: kmsg.ApiVersions.Int16(), MaxVersion: 3}, {ApiKey: kmsg.Metadata.Int16(), MaxVersion: 9}}
		if l.script != nil {
			resp.ApiKeys = append(resp.ApiKeys, handshake.PrivateAPIs()...)
		}
	case *kmsg.MetadataResponse:
		resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "127.0.0.1", Port: l.port}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: kmsg.StringPtr("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1}}}}
	case *protocol.UndeleteRecordsResponse:
		resp.Partitions = undeleteScript{l.script[min(int(l.requests.Add(1)), len(l.script))-1]}
	}
	return resp, nil
}

func dialScriptedLeader(t *testing.T, script undeleteScript) *Cluster {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	leader := &scriptedLeader{port: int32(l.Addr().(*net.TCPAddr).Port), script: script}
	s := transport.NewServer(transport.Options{Handler: leader, Budget: transport.NewBudget(1 << 20), Logger: slog.New(slog.DiscardHandler)})
	go func() { _ = s.Serve(l, transport.Listener{Kind: protocol.OnBroker}) }() // until Close
	t.Cleanup(func() { _ = s.Close() })
	client, err := kgo.NewClient(append(ClientOptions("1"), kgo.SeedBrokers(l.Addr().String()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return New(client, 2*time.Second)
}

// TestUndeleteAttempts: a script's first successful response is the plan.
func TestUndeleteAttempts(t *testing.T) {
	t.Parallel()
	possible := protocol.UndeleteRecordsResponsePartition{PreviousStartOffset: 9}
	moved := protocol.UndeleteRecordsResponsePartition{ErrorCode: kerr.NotLeaderForPartition.Code}
	done := []Undeleted{{Topic: "t", Before: 9}}
	for _, test := range []struct {
		name    string
		script  undeleteScript
		want    []Undeleted
		wantErr string
	}{
		{"the leader changes", undeleteScript{moved, possible, moved, possible}, done, ""},
		{"a failed attempt took effect", undeleteScript{possible, {ErrorCode: kerr.RequestTimedOut.Code}, {}}, done, ""},
		{"the grace time ends", undeleteScript{possible, {PreviousStartOffset: 9, LogStartOffset: 9, OldestOffset: 9}}, nil, "has just ended"},
		{"no broker leads", undeleteScript{moved}, nil, "try again"},
		{"the leader lacks the API", nil, nil, "broker 1, runs Apache Kafka"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c := dialScriptedLeader(t, test.script)
			plan, err := PlanUndelete(t.Context(), c, kadm.TopicDetail{Topic: "t", Partitions: kadm.PartitionDetails{0: {}}}, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			got, err := Undelete(t.Context(), c, plan)
			err = errors.Join(plan.Refused, err)
			if !slices.Equal(got, test.want) || (err == nil) != (test.wantErr == "") || err != nil && !strings.Contains(err.Error(), test.wantErr) {
				t.Errorf("got %v, %v; want %v, %q", got, err, test.want, test.wantErr)
			}
		})
	}
}
