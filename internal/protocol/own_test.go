package protocol

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

func TestOwnMessages(t *testing.T) {
	for _, c := range []struct {
		req  kmsg.Request
		resp kmsg.Response
	}{
		{&RaftMessageRequest{From: 1, To: 1<<64 - 1, Payload: []byte("raft")}, &RaftMessageResponse{ErrorCode: 7}},
		{&RaftMessageRequest{Payload: []byte("hello")}, &RaftMessageResponse{Reply: []byte("welcome")}},
		{&DescribeLagRequest{Topics: []DescribeLagRequestTopic{{"t", []DescribeLagRequestPartition{{3, 1 << 40}, {0, 0}}}, {"u", []DescribeLagRequestPartition{}}}},
			&DescribeLagResponse{Topics: []DescribeLagResponseTopic{{"t", []DescribeLagResponsePartition{{3, 0, 1500, true}, {0, 6, -1, false}}}},
				Backlogs: []Backlog{{First: 4, End: 9, Records: 3, AgeMs: 1500, AgeEstimated: true, TxnOpenMs: 1400, TxnProducerID: 7}, {}}}},
		{new(DescribeHealthRequest), &DescribeHealthResponse{Problems: []DescribeHealthResponseProblem{
			{Severity: "critical", What: "w", Means: "m", SinceMs: 1 << 40, Path: "/", OfNode: true}, {Severity: "warning"}}}},
		{new(DescribeNodeRequest), &DescribeNodeResponse{Release: "1.2.3", UptimeMs: 1 << 40, Incarnation: uuid.UUID{1, 15: 2},
			Controllers: []DescribeNodeResponseController{{3, uuid.UUID{4}}}}},
		{&UndeleteRecordsRequest{Topic: "t", Partitions: []int32{3, 0}, WithinMs: 1 << 40, ValidateOnly: true, TimeoutMs: 500},
			&UndeleteRecordsResponse{GraceMs: 1 << 40, Partitions: []UndeleteRecordsResponsePartition{{0, 7, "m", -1, -1, -1}, {3, 0, "", 1 << 40, 2, 1}}}},
		{new(DescribeFormationRequest), &DescribeFormationResponse{NodeID: 3, Incarnation: uuid.UUID{1, 15: 2}, ClusterID: "c", Proposed: "p", Voters: "1, 3"}},
		{&DescribeReplicasRequest{Topics: []string{"t", "u"}}, &DescribeReplicasResponse{UnheardMs: 1 << 40, Topics: []DescribeReplicasResponseTopic{{"t",
			[]DescribeReplicasResponsePartition{{3, 7, 1 << 40, []DescribeReplicasResponseFollower{{2, true, 0, false}, {1, false, 1 << 40, true}}, 1.5, 0}, {Followers: []DescribeReplicasResponseFollower{}}}}}}},
	} {
		h, body, err := ParseRequestHeader(AppendRequest(nil, c.req, 9, nil)[4:], nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Decode(h, body); err != nil || !reflect.DeepEqual(got, c.req) {
			t.Errorf("%+v, %v; want %+v", got, err, c.req)
		}
		for n := range body {
			if _, err := Decode(h, body[:n]); err == nil {
				t.Errorf("%T: %d of %d bytes are taken for the whole", c.req, n, len(body))
			}
		}
		id, resp, err := ParseResponse(AppendResponse(nil, c.resp, 9)[4:], c.req)
		if err != nil || id != 9 || !reflect.DeepEqual(resp, c.resp) {
			t.Errorf("%+v, %v; want %+v", resp, err, c.resp)
		}
		if refused := ErrorAnswer(c.req, 31); !HasCode(refused, 31) {
			t.Errorf("refused with %+v", refused)
		}
	}
}

// TestPrivateAPIsAreOurs: a private API is advertised only to ottla's own client, and only where it
// is served. What only controllers ask each other is advertised to nobody.
func TestPrivateAPIsAreOurs(t *testing.T) {
	for _, c := range []struct {
		listener Listener
		software string
		want     bool
	}{{OnBroker, OwnSoftware, true}, {OnBroker, "apache-kafka-java", false}, {OnBroker, "", false}, {OnController, OwnSoftware, false}} {
		keys := Advertised(c.listener, c.software)
		has := func(key int16) bool {
			return slices.ContainsFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key })
		}
		if got := has(DescribeLagKey); got != c.want {
			t.Errorf("listener %d tells %q of DescribeLag: %v, want %v", c.listener, c.software, got, c.want)
		}
		if has(RaftMessageKey) {
			t.Errorf("listener %d tells %q of RaftMessage", c.listener, c.software)
		}
	}
}
