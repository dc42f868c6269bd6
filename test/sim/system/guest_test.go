//go:build slow

package system

import (
	"context"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/admin"
	"ottla/internal/protocol"
)

// All other clients are super users. The guest is not, so a cluster with "logins" and an authorizer
// can hide resources from it.

var guestProperties = []protocol.Setting{
	{Key: "security.protocol", Value: "SASL_PLAINTEXT"}, {Key: "sasl.mechanism", Value: "PLAIN"},
	{Key: "sasl.jaas.config", Value: `org.apache.kafka.common.security.plain.PlainLoginModule required username="guest" password="secret";`},
}

// guestServers returns the addresses at which the brokers ask for a login.
func (c *cluster) guestServers() (addresses []string) {
	for _, m := range c.machines[:c.brokers] {
		addresses = append(addresses, m.host+":9094")
	}
	return addresses
}

// guestClient is commandClient for the guest.
func (r *run) guestClient() *kgo.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return r.net.dialer(clientHost)(ctx, network, strings.Replace(address, ":9092", ":9094", 1))
	}
	return r.commandClient(dial, kgo.SASL(plain.Auth{User: "guest", Pass: "secret"}.AsMechanism()))
}

// guestCommand is adminCommand for the guest.
func (r *run) guestCommand(do func(*admin.Cluster) error) error {
	client := r.guestClient()
	defer client.Close()
	return do(admin.New(client, requestTimeout))
}

// denyGuest denies the guest all operations on a "topic", a transactional "id", or else on the
// cluster, "for" some time.
func denyGuest(r *run, s step) {
	c := r.newClient()
	defer c.close()
	r.obstruct(1) // a mirror may be the guest
	defer r.obstruct(-1)
	acl := kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: "kafka-cluster", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:guest", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeDeny,
	}
	if topic := s.text("topic"); topic != "" {
		acl.ResourceType, acl.ResourceName = kmsg.ACLResourceTypeTopic, topic
	}
	if id := s.text("id"); id != "" {
		acl.ResourceType, acl.ResourceName = kmsg.ACLResourceTypeTransactionalId, id
	}
	c.admin(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}})
	r.sleep(s.duration("for"))
	c.admin(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{Principal: &acl.Principal, ResourceType: acl.ResourceType,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}}})
}
