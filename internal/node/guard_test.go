package broker

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// as returns a context for the requests of a user.
func as(t *testing.T, user string) context.Context {
	return auth.With(t.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: user}, Host: "10.0.0.1"})
}

// TestGuard: before the ACLs are loaded only super users get through, and the node itself. The
// audit log has a line for each refusal, but not for ever more.
func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := parse(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin", "allow.everyone.if.no.acl.found": "true"})
		g := newGuard(c, func() *metadata.Image { return metadata.Empty }, slog.New(slog.NewTextHandler(&log, nil)))
		may := func(ctx context.Context) bool { return g.authorize(ctx, auth.Read, auth.Topic, "t") }
		if may(as(t, "alice")) || !may(as(t, "admin")) || !may(auth.AsNode(as(t, "alice"))) || may(t.Context()) {
			t.Error("before the ACLs are loaded, others than super users get through, or these do not")
		}
		g.loaded.Store(true)
		if !may(as(t, "alice")) {
			t.Error("alice is refused although nothing forbids it")
		}
		g.loaded.Store(false)
		may(auth.Quietly(as(t, "quiet")))
		for range 1000 {
			may(as(t, "bob"))
		}
		time.Sleep(time.Second)
		may(as(t, "bob"))
		lines := log.String()
		if !strings.Contains(lines, "msg=denied principal=User:alice host=10.0.0.1 operation=READ resourceType=TOPIC resource=t") || strings.Contains(lines, "quiet") {
			t.Errorf("the audit log says %s", lines)
		}
		if n := strings.Count(lines, "User:bob"); n != auditLines-1 || !strings.Contains(lines, "count=902") {
			t.Errorf("%d lines for 1001 refusals of bob: %s", n, lines)
		}
	})
}

// TestPartlyAllowed: a request to the controller is carried out as far as its sender may make it.
func TestPartlyAllowed(t *testing.T) {
	n := startNode(t, newDisk(t), map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin"})
	grant := kmsg.NewPtrCreateACLsRequest()
	grant.SetVersion(3)
	for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationDelete} {
		c := kmsg.NewCreateACLsRequestCreation()
		c.ResourceType, c.ResourceName, c.ResourcePatternType = kmsg.ACLResourceTypeTopic, "hers", kmsg.ACLResourcePatternTypePrefixed
		c.Principal, c.Host, c.Operation, c.PermissionType = "User:alice", "*", op, kmsg.ACLPermissionTypeAllow
		grant.Creations = append(grant.Creations, c)
	}
	if resp := n.forward(as(t, "alice"), grant); !hasAuthorizationError(resp) {
		t.Fatalf("alice gave herself rights: %+v", resp)
	}
	n.forward(as(t, "admin"), grant)
	for img, changed := n.images.current(); img.ACLCount() < len(grant.Creations); img, changed = n.images.current() {
		<-changed
	}
	topics := []string{"hers", "his"}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.SetVersion(createTopicsVersion)
	for _, name := range topics {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
		create.Topics = append(create.Topics, topic)
	}
	got := map[string]int16{}
	for _, r := range n.createTopics(as(t, "alice"), create).Topics {
		got["create "+r.Topic] = r.ErrorCode
	}
	n.createTopics(as(t, "admin"), create)
	// With the id of a deleted topic she would get what remote storage still has of it.
	create.Topics = create.Topics[:1]
	create.Topics[0].Topic = "hers-restored"
	protocol.SetRestored(&create.Topics[0], uuid.Random(), 1000)
	for _, who := range []string{"alice", "admin"} {
		got["restore as "+who] = n.createTopics(as(t, who), create).Topics[0].ErrorCode
	}
	more := kmsg.NewPtrCreatePartitionsRequest()
	more.SetVersion(3)
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.SetVersion(1)
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.SetVersion(5)
	for _, name := range topics {
		more.Topics = append(more.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: 2})
		alter.Resources = append(alter.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: kmsg.StringPtr("1000")}}})
		remove.TopicNames = append(remove.TopicNames, name)
	}
	remove.TopicNames = append(remove.TopicNames, "hers-not", "nobodys") // which are not there; she may know only of the first
	for _, r := range n.forward(as(t, "alice"), more).(*kmsg.CreatePartitionsResponse).Topics {
		got["enlarge "+r.Topic] = r.ErrorCode
	}
	for _, r := range n.forward(as(t, "alice"), alter).(*kmsg.IncrementalAlterConfigsResponse).Resources {
		got["alter "+r.ResourceName] = r.ErrorCode
	}
	for _, r := range n.forward(as(t, "alice"), remove).(*kmsg.DeleteTopicsResponse).Topics {
		got["delete "+*r.Topic] = r.ErrorCode
	}
	forbidden, unknown := kerr.TopicAuthorizationFailed.Code, kerr.UnknownTopicOrPartition.Code
	for what, want := range map[string]int16{
		"create hers": 0, "create his": forbidden, "enlarge hers": 0, "enlarge his": forbidden, "alter hers": 0, "alter his": forbidden,
		"delete hers": 0, "delete his": forbidden, "delete hers-not": unknown, "delete nobodys": forbidden,
		"restore as alice": forbidden, "restore as admin": 0,
	} {
		if code, ok := got[what]; !ok || code != want {
			t.Errorf("%s: error code %d, want %d", what, code, want)
		}
	}
	if his := n.image().TopicByName("his"); his == nil || his.PartitionCount() != 1 || n.image().Config(metadata.TopicResource("his")) != nil {
		t.Error("alice changed his topic")
	}
}

// TestClientAtListenerOfNodes: nodes have memory of their own for requests, so that no client holds
// up heartbeats. A client does not get at it by coming to their listener.
func TestClientAtListenerOfNodes(t *testing.T) {
	for supers, want := range map[string]string{"User:admin": "client", "User:ANONYMOUS": "node"} {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New()
			o := options(t, newDisk(t), map[string]string{
				"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", "authorizer.class.name": config.StandardAuthorizer, "super.users": supers,
			})
			n, _, err := startIn(t, network, o)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			conn, err := network.Dialer("client")(t.Context(), "tcp", "node:9093")
			if err != nil {
				t.Fatal(err)
			}
			ask[*kmsg.DescribeACLsResponse](&client{t: t, conn: conn}, &kmsg.DescribeACLsRequest{Version: 3})
			synctest.Wait()
			families, _ := o.Registerer.(*prometheus.Registry).Gather() // an error leaves got empty
			got := ""
			for _, family := range families {
				for _, m := range family.Metric {
					if family.GetName() == "ottla_request_duration_seconds" && m.Label[0].GetValue() == "DescribeAcls" {
						got += m.Label[1].GetValue()
					}
				}
			}
			if got != want {
				t.Errorf("with super.users=%s the sender counts as %q, want %s", supers, got, want)
			}
		})
	}
}

// TestGuardDoesNotAllocate: it is asked for each topic of each Produce and Fetch.
func TestGuardDoesNotAllocate(t *testing.T) {
	c := parse(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer, "allow.everyone.if.no.acl.found": "true"})
	g := newGuard(c, func() *metadata.Image { return metadata.Empty }, slog.New(slog.DiscardHandler))
	g.loaded.Store(true)
	ctx := as(t, "alice")
	if n := testing.AllocsPerRun(100, func() { g.authorize(ctx, auth.Write, auth.Topic, "t") }); n > 0 {
		t.Errorf("a decision takes %v allocations", n)
	}
}

// TestLongNameInAuditLog: a client chooses the names, and must not fill the disk with them.
func TestLongNameInAuditLog(t *testing.T) {
	var log strings.Builder
	c := parse(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer})
	g := newGuard(c, func() *metadata.Image { return metadata.Empty }, slog.New(slog.NewTextHandler(&log, nil)))
	g.authorize(as(t, "eve"), auth.Read, auth.Group, strings.Repeat("\x00", 32767))
	if log.Len() == 0 || log.Len() > 2000 {
		t.Errorf("a refusal takes %d bytes of the audit log", log.Len())
	}
}
