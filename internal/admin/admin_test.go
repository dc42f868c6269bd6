package admin

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/topicpartition"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// TestHealth joins what brokers say: one of them speaks for the cluster, each for itself, and for
// Apache's the metadata do.
func TestHealth(t *testing.T) {
	partition := func(n, leader int32, isr ...int32) kadm.PartitionDetail {
		return kadm.PartitionDetail{Topic: "t", Partition: n, Leader: leader, Replicas: []int32{1, 2}, ISR: isr}
	}
	m := kadm.Metadata{Cluster: "c", Controller: 1, Brokers: kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}}, Topics: kadm.TopicDetails{"t": {Topic: "t",
		Partitions: kadm.PartitionDetails{0: partition(0, 1, 1, 2), 1: partition(1, 2, 2), 2: partition(2, -1)}}}}
	ofNode := func(what string) health.Problem {
		return health.Problem{Severity: health.Warning, What: what, OfNode: true}
	}
	ofCluster := health.Problem{Severity: health.Critical, What: "cluster"}
	unprotected := brokerAnswer{problems: health.Problems(health.Facts{WithoutFencing: []int32{1}})}
	// expiring is a node whose listeners A, B and C have certificates with so many days left.
	expiring := func(node int32, days ...time.Duration) brokerAnswer {
		f := health.Facts{Node: node}
		for i, left := range days {
			f.Certificates = append(f.Certificates, health.Certificate{Listener: "ABC"[i : i+1], Left: left * 24 * time.Hour})
		}
		return brokerAnswer{problems: health.Problems(f)}
	}
	for _, test := range []struct {
		name    string
		answers []brokerAnswer
		healthy bool
		want    string
	}{
		{"all is well", []brokerAnswer{{}, {}}, true, ""},
		{"a warning each", []brokerAnswer{{problems: []health.Problem{ofNode("1")}}, {problems: []health.Problem{ofNode("2")}}}, true, "1, 2"},
		{"both tell of the cluster", []brokerAnswer{{problems: []health.Problem{ofNode("1"), ofCluster}}, {problems: []health.Problem{ofCluster}}}, false, "cluster, 1"},
		{"the first does not report fencing", []brokerAnswer{{}, unprotected}, true, health.TieringUnprotected},
		{"the first does not read groups", []brokerAnswer{{}, {problems: health.IgnoredGroupACLs([]string{"shop"})}}, true, health.GroupACLsIgnored},
		{"both report brokers without fencing", []brokerAnswer{unprotected, unprotected}, true, health.TieringUnprotected},
		{"one certificate expires", []brokerAnswer{expiring(1, 9, 9, 9), expiring(2, 9, 9, 9)}, true,
			"In 9 days the certificate of listeners A, B, C of nodes 1, 2 will expire"},
		{"two certificates expire, and one node has renewed one", []brokerAnswer{expiring(1, 9, 5, 9), expiring(2, 90, 5, 90)}, true,
			"In 9 days the certificate of listeners A, C of node 1 will expire, In 5 days the certificate of listener B of nodes 1, 2 will expire"},
		{"one does not answer", []brokerAnswer{{}, {err: io.EOF}}, false, "Broker 2 does not respond"},
		{"none of ottla's", []brokerAnswer{{err: io.EOF, foreign: true}, {err: io.EOF, foreign: true}}, false, "1 partition is offline, 1 partition is under-replicated"},
	} {
		h := judge(m, test.answers, nil)
		var got []string
		for _, p := range h.Problems {
			got = append(got, p.What)
		}
		if h.Healthy != test.healthy || strings.Join(got, ", ") != test.want {
			t.Errorf("%s: healthy %v, problems %q", test.name, h.Healthy, got)
		}
	}
	status := ClusterStatus{ClusterID: "c", Controller: 1, Brokers: 2, Topics: 1, Partitions: 3, Offline: 1, UnderReplicated: 2, NotPreferred: 1}
	if diff := cmp.Diff(status, inTotal(m, new(leaders), 1)); diff != "" {
		t.Error(diff)
	}
}

// TestHealthOfQuorum: a controller that votes and is gone is a problem, told once. A broker tells
// of it if it is the active controller, and the quorum's status always does.
func TestHealthOfQuorum(t *testing.T) {
	now := time.Now()
	at := func(ago time.Duration) *time.Time { t := now.Add(-ago); return &t }
	for _, test := range []struct {
		name      string
		lastFetch *time.Time // of controller 2
		want      string
	}{
		{"it fetches", at(time.Second), ""},
		{"it has not fetched for long", at(time.Minute), "Controller 2 is a voter and does not respond"},
		{"it has never fetched", nil, "Controller 2 is a voter and does not respond"},
	} {
		quorum := QuorumStatus{Leader: 1, Replicas: []QuorumReplica{{ID: 1, Role: "leader", LastFetch: at(0)},
			{ID: 2, Role: "follower", LastFetch: test.lastFetch}, {ID: 3, Role: "follower", LastFetch: at(0)}, {ID: 2, Role: "observer", LastFetch: at(0)}}}
		for _, told := range []brokerAnswer{{}, {problems: quorum.problems(now)}} {
			var got []string
			h := judge(kadm.Metadata{}, []brokerAnswer{told}, nil)
			h.add(quorum.problems(now))
			for _, p := range h.Problems {
				got = append(got, p.What)
			}
			if strings.Join(got, ", ") != test.want {
				t.Errorf("%s: problems %q, want %q", test.name, got, test.want)
			}
		}
	}
}

// TestLeaders: what leaders say counts for more than metadata that may be out of date.
func TestLeaders(t *testing.T) {
	detail := func(n, leader int32) kadm.PartitionDetail {
		return kadm.PartitionDetail{Topic: "t", Partition: n, Leader: leader, Replicas: []int32{1, 2}, ISR: []int32{1, 2}}
	}
	topic := kadm.TopicDetail{Topic: "t", Partitions: kadm.PartitionDetails{0: detail(0, 1), 1: detail(1, 2)}}
	s := leaders{partitions: map[topicpartition.ByName]leadership{}, silent: map[int32]bool{2: true}}
	s.add(1, &protocol.DescribeReplicasResponse{Topics: []protocol.DescribeReplicasResponseTopic{{Topic: "t",
		Partitions: []protocol.DescribeReplicasResponsePartition{{Followers: []protocol.DescribeReplicasResponseFollower{{BrokerID: 2}}}}}}})
	if row := inNumbers(topic, &s); row.UnderReplicated != 1 || row.Offline != 1 {
		t.Errorf("partition 0 lacks a replica, 1 its leader: %+v", row)
	}
}

// TestAdditionsOfApache: without a word from the leader, the controller's list of reassignments
// says which replicas are being added.
func TestAdditionsOfApache(t *testing.T) {
	topic := kadm.TopicDetail{Topic: "t", Partitions: kadm.PartitionDetails{0: {Topic: "t", Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1}}}}
	adding := additions{{Topic: "t"}: {2}}
	if row := inNumbers(topic, &leaders{adding: adding}); row.UnderReplicated != 0 || row.Reassigning != 1 {
		t.Errorf("%+v", row)
	}
	if h := judge(kadm.Metadata{Topics: kadm.TopicDetails{"t": topic}}, nil, adding); len(h.Problems) > 0 {
		t.Errorf("%+v", h)
	}
}

// TestLag: with offsets alone, as Apache Kafka tells them. The partitions were committed half-way,
// past their end, below their start and never, by a member and by nobody; one has no leader.
func TestLag(t *testing.T) {
	committed := kadm.OffsetResponses{}
	for partition, at := range map[int32]int64{1: 30, 2: 120, 3: 7, 5: 2} {
		committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "t", Partition: partition, At: at, Metadata: "m"}})
	}
	lost := kadm.ListedOffset{Topic: "t", Partition: 3, Err: kerr.LeaderNotAvailable}
	starts, ends := kadm.ListedOffsets{"t": {3: lost}, "other": {0: {Topic: "other"}}}, kadm.ListedOffsets{"t": {3: lost}, "other": {0: {Topic: "other", Offset: 5}}}
	for _, partition := range []int32{0, 1, 2, 4, 5} {
		starts["t"][partition] = kadm.ListedOffset{Topic: "t", Partition: partition, Offset: 10}
		ends["t"][partition] = kadm.ListedOffset{Topic: "t", Partition: partition, Offset: 100}
	}
	member := GroupMember{ID: "r-1", ClientID: "r", Host: "h", Assigned: map[string][]int32{"t": {1, 0}}}
	g := GroupDetail{Members: []GroupMember{member}, Partitions: groupPartitions([]GroupMember{member}, committed)}
	g.setLags(g.positions(starts, ends))
	unknown, about := Backlog{Lag: -1}, func(n int64) Backlog { return Backlog{Lag: n, LagRecordsEstimated: true} }
	want := []GroupPartition{
		{Topic: "t", Partition: 0, Committed: -1, Next: -1, End: 100, Backlog: unknown, MemberID: "r-1", ClientID: "r", Host: "h"},
		{Topic: "t", Partition: 1, Committed: 30, Next: 30, End: 100, Backlog: about(70), MemberID: "r-1", ClientID: "r", Host: "h", Metadata: "m"},
		{Topic: "t", Partition: 2, Committed: 120, Next: 120, End: 100, Backlog: Backlog{LagSeconds: new(0.0)}, Metadata: "m"},
		{Topic: "t", Partition: 3, Committed: 7, Next: -1, End: -1, Backlog: unknown, Metadata: "m"},
		{Topic: "t", Partition: 4, Committed: -1, Next: -1, End: 100, Backlog: unknown},
		{Topic: "t", Partition: 5, Committed: 2, Next: 10, End: 100, Backlog: about(90), Metadata: "m"},
	}
	if diff := cmp.Diff(want, g.Partitions); diff != "" || g.Backlog != about(160) {
		t.Errorf("lag %+v, want about 160 of unknown age; %s", g.Backlog, diff)
	}
}
