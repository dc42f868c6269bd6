package broker_test

import (
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// TestPartlyAllowed: a request to the controller is carried out as far as its sender may make it.
func TestPartlyAllowed(t *testing.T) {
	n := testnode.Start(t, testnode.NewDisk(t), map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin"})
	grant := kmsg.NewPtrCreateACLsRequest()
	grant.SetVersion(3)
	for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationDelete} {
		c := kmsg.NewCreateACLsRequestCreation()
		c.ResourceType, c.ResourceName, c.ResourcePatternType = kmsg.ACLResourceTypeTopic, "hers", kmsg.ACLResourcePatternTypePrefixed
		c.Principal, c.Host, c.Operation, c.PermissionType = "User:alice", "*", op, kmsg.ACLPermissionTypeAllow
		grant.Creations = append(grant.Creations, c)
	}
	if resp := n.Broker().Forwarder().Forward(testnode.As(t, "alice"), grant); !hasAuthorizationError(resp) {
		t.Fatalf("alice gave herself rights: %+v", resp)
	}
	n.Broker().Forwarder().Forward(testnode.As(t, "admin"), grant)
	for img, changed := n.View().Watch(); img.ACLCount() < len(grant.Creations); img, changed = n.View().Watch() {
		<-changed
	}
	topics := []string{"hers", "his"}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.SetVersion(7)
	for _, name := range topics {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
		create.Topics = append(create.Topics, topic)
	}
	got := map[string]int16{}
	for _, r := range n.Broker().Topics.CreateTopics(testnode.As(t, "alice"), create).Topics {
		got["create "+r.Topic] = r.ErrorCode
	}
	n.Broker().Topics.CreateTopics(testnode.As(t, "admin"), create)
	// With the id of a deleted topic she would get what remote storage still has of it.
	create.Topics = create.Topics[:1]
	create.Topics[0].Topic = "hers-restored"
	protocol.SetRestored(&create.Topics[0], uuid.Random(), 1000)
	for _, who := range []string{"alice", "admin"} {
		got["restore as "+who] = n.Broker().Topics.CreateTopics(testnode.As(t, who), create).Topics[0].ErrorCode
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
	for _, r := range n.Broker().Forwarder().Forward(testnode.As(t, "alice"), more).(*kmsg.CreatePartitionsResponse).Topics {
		got["enlarge "+r.Topic] = r.ErrorCode
	}
	for _, r := range n.Broker().Forwarder().Forward(testnode.As(t, "alice"), alter).(*kmsg.IncrementalAlterConfigsResponse).Resources {
		got["alter "+r.ResourceName] = r.ErrorCode
	}
	for _, r := range n.Broker().Forwarder().Forward(testnode.As(t, "alice"), remove).(*kmsg.DeleteTopicsResponse).Topics {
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
	if his := n.View().Image().TopicByName("his"); his == nil || his.PartitionCount() != 1 || n.View().Image().Config(metadata.TopicResource("his")) != nil {
		t.Error("alice changed his topic")
	}
}

// TestClientAtListenerOfNodes: nodes have memory of their own for requests, so that no client holds
// up heartbeats. A client does not get at it by coming to their listener.
func TestClientAtListenerOfNodes(t *testing.T) {
	for supers, want := range map[string]string{"User:admin": "client", "User:ANONYMOUS": "node"} {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New()
			o := testnode.Options(t, testnode.NewDisk(t), map[string]string{
				"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", "authorizer.class.name": config.StandardAuthorizer, "super.users": supers,
			})
			n, _, err := testnode.StartIn(t, network, o)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			conn, err := network.Dialer("client")(t.Context(), "tcp", "node:9093")
			if err != nil {
				t.Fatal(err)
			}
			testnode.Ask[*kmsg.DescribeACLsResponse](&testnode.Client{T: t, Conn: conn}, &kmsg.DescribeACLsRequest{Version: 3})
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
