package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

func (a admission) as(user string) admission {
	a.asker = auth.Principal{Type: auth.UserType, Name: user}
	return a
}

func (a admission) reportLimits(broker int, limits protocol.MemoryLimits) {
	req := a.parse(fmt.Sprint("heartbeat id=", broker)).(*kmsg.BrokerHeartbeatRequest)
	protocol.SetMemoryLimits(req, limits)
	a.send(req)
}

func TestRunawayFillsOnlyItsShare(t *testing.T) {
	const limit = 256 << 10
	command := func(format string) func(admission, int) kmsg.Request {
		return func(a admission, n int) kmsg.Request { return a.parse(fmt.Sprintf(format, n)) }
	}
	topics, users := metadata.Pool{Kind: capacity.Topics}, metadata.Pool{Kind: capacity.Users}
	for name, c := range map[string]struct {
		pool    metadata.Pool
		request func(a admission, n int) kmsg.Request
	}{
		"topics":        {topics, command("create t%d assign=1")},
		"partitions":    {metadata.ReplicaPool(3), command("create t%d assign=3/3")},
		"groups":        {topics, command("alter-config group g%d | share.auto.offset.reset=earliest")},
		"subscriptions": {topics, command("alter-config client-metrics m%d | interval.ms=1000")},
		"users":         {users, command("scram +u%d:1:4096")},
		"quotas":        {users, command("quota user=u%d producer_byte_rate=1")},
		"tokens":        {users, func(admission, int) kmsg.Request { return kmsg.NewPtrCreateDelegationTokenRequest() }},
		"acls": {metadata.Pool{Kind: capacity.ACLs}, func(_ admission, n int) kmsg.Request {
			return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: fmt.Sprint(n), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: "User:u", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
			}}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAdmission(t).as("runaway")
			a.world.config = testConfig(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", tokenSecret+"=secret")
			a.world.newID = uuid.Random
			a.reportLimits(1, protocol.MemoryLimits{Topics: 1 << 30, Partitions: 1 << 30, ACLs: 1 << 30, Users: 1 << 30})
			a.reportLimits(3, protocol.MemoryLimits{Topics: limit, Partitions: limit, ACLs: limit, Users: limit})
			n, refusal := 0, ""
			for ; refusal == "" && n < 1000; n++ {
				refusal = a.send(c.request(a, n))
			}
			explained := strings.Contains(refusal, "On node 3") && strings.Contains(refusal, "User:runaway") && strings.Contains(refusal, c.pool.Kind.Key())
			if !strings.HasPrefix(refusal, "POLICY_VIOLATION") || !explained && name != "tokens" { // whose response has no message
				t.Fatalf("request %d got %q", n, refusal)
			}
			if used := a.img.Used(c.pool); used > limit*3/4 || used < limit*2/3 {
				t.Errorf("it holds %d of %d bytes", used, limit)
			}
			a.img = a.img.AsDelta().Image()
			if before := a.img; a.send(c.request(a, n)) == "" || a.img != before {
				t.Error("a snapshot gives it a new share")
			}
			if got := a.as("other").send(c.request(a, n)); got != "" {
				t.Errorf("another principal got %s", got)
			}
			a.accepts("alter-config broker | " + c.pool.Kind.Key() + "=1000000")
			if got := a.send(c.request(a, n+1)); got != "" {
				t.Errorf("with a higher limit: %s", got)
			}
		})
	}
}

func TestClusterBeyondItsLimitsKeepsWorking(t *testing.T) {
	a := newAdmission(t).as("alice")
	a.accepts("create t gone assign=(1,2)", "scram +u:1:4096", "quota user=u producer_byte_rate=1")
	a.alter(protocol.CreateMirror)
	a.world.memory.own = protocol.MemoryLimits{Topics: 1, Partitions: 1, ACLs: 1, Users: 1}
	a.refuses("create new validate-only", "ottla.memory.topics.bytes")
	a.as("bob").refuses("add-partitions t count=2", "User:alice holds")
	a.refuses("alter-config topic t | leader.replication.throttled.replicas="+strings.Repeat("0:1,", 1000)+"0:2", "ottla.memory.topics.bytes")
	a.refuses("reassign t:0 to=(1,3)", "On node 3")
	if got := a.follow("copy", 1); !strings.Contains(got, "ottla.memory.topics.bytes") {
		t.Errorf("a mirror got %q", got)
	}
	a.accepts("create __consumer_offsets _schemas assign=1", "reassign _schemas:0 to=(1,2)", "alter-config topic t | retention.ms=1",
		"scram +u:1:8192", "quota user=u consumer_byte_rate=1", "reassign t:0 to=(2,1)", "isr t:0 isr=1", "delete gone")
}

func TestOwnersAwaitTheirLevel(t *testing.T) {
	a := newAdmission(t).as("alice")
	a.do("old-cluster")
	a.accepts("create t")
	if owner := a.img.Owner(metadata.TopicResource("t").Object()); owner != capacity.Unowned {
		t.Errorf("the owner is %s", owner)
	}
	a.world.memory.own.Topics = 2 * a.img.Used(metadata.Pool{Kind: capacity.Topics})
	a.refuses("create u", "(unknown) holds")
}

func TestDynamicDefaultCountsForPartitionsOfRequest(t *testing.T) {
	a := newAdmission(t)
	a.script.do(func(turn *turn) { // only metadata that Apache Kafka has written can have it
		turn.emit(&records.ConfigRecord{ResourceType: int8(metadata.ClusterDefaults.Type), Name: "num.partitions", Value: new("10001")})
	})
	a.fails("create t partitions=-1 factor=1", kerr.PolicyViolation, "number of partitions per request")
}
