//go:build slow

package system

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/transport"
)

// Members are in the groups of an identity provider. They authenticate by unsigned tokens, and by
// delegation tokens. All have the same user name, so only their groups tell them apart.

const memberPort = ":9095"

// memberSettings are those of a cluster with "members".
var memberSettings = map[string]string{
	"ottla.oauthbearer.groups.claim":                       "groups",
	"listener.name.members.sasl.enabled.mechanisms":        "OAUTHBEARER,SCRAM-SHA-256",
	"listener.name.members.oauthbearer.sasl.jaas.config":   "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
	"listener.name.members.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
	"delegation.token.secret.key":                          "secret",
}

// drawMembers gives members to the plans with ACLs, unless the clients of a registry would then
// have to authenticate.
func (d *draw) drawMembers() {
	if slices.Contains(d.cluster, authorizer) && !d.registry {
		d.cluster = append(d.cluster, "members=true")
		d.addStep(d.between(0, d.length/2), "members", fmt.Sprint("broker=", 1+d.IntN(d.brokers)))
	}
}

// grantToGroups gives a team's topics to two groups, takes them from one again, and denies the
// payments among them to a third. A member then requests a delegation token, through a "broker". In
// the end each broker, and the controller behind it, must decide by just these ACLs.
func grantToGroups(r *run, s step) {
	c := r.newClient()
	defer c.close()
	c.bootstrap = int32(s.int("broker"))
	team := fmt.Sprint("team-", c.number, ".")
	staff, former, interns := team+"staff", team+"former", team+"interns"
	acl := func(permission kmsg.ACLPermissionType, group, prefix string) kmsg.CreateACLsRequestCreation {
		return kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: prefix, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "Group:" + group, Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: permission,
		}
	}
	created := c.admin(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{
		acl(kmsg.ACLPermissionTypeAllow, staff, team), acl(kmsg.ACLPermissionTypeAllow, former, team), acl(kmsg.ACLPermissionTypeDeny, interns, team+"pay"),
	}})
	if created.err != nil {
		return
	}
	members := []teamMember{
		{"the staff", memberOf(staff), "orders payments"},
		{"an intern", memberOf(staff, interns), "orders"},
		{"a user without groups", memberOf(), ""},
	}
	revoked := c.admin(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{Principal: new("Group:" + former), ResourceType: kmsg.ACLResourceTypeAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}}})
	if revoked.err == nil && !created.inDoubt { // or the ACL may be created again
		members = append(members, teamMember{"a former member", memberOf(former), ""})
	}
	if token, err := c.delegate(memberOf(staff, interns)); err == nil {
		members = append(members, teamMember{"an intern's delegation token", token, "orders"})
	}
	r.leaveForRest(func() {
		reader := r.newClient()
		defer reader.close()
		for _, m := range r.machines[:r.brokers] {
			for _, who := range members {
				reader.auditRegisters([]*register{{
					name:   fmt.Sprintf("what node %d lets %s describe / alter of %s*", m.id, who.name, team),
					values: []*assignment{{value: who.may + " / " + who.may}},
					read:   func(c *client) (string, error) { return c.accessOf(who.login, m, team) },
				}})
			}
		}
	})
}

// A teamMember is a client, and the topics of its team that it may use.
type teamMember struct {
	name  string
	login sasl.Mechanism
	may   string
}

// memberOf returns the login of a member of some groups.
func memberOf(groups ...string) sasl.Mechanism {
	return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		claims, err := json.Marshal(map[string]any{"sub": "member", "groups": groups, "exp": time.Now().Add(time.Hour).Unix()})
		encode := base64.RawURLEncoding.EncodeToString
		return oauth.Auth{Token: encode([]byte(`{"alg":"none"}`)) + "." + encode(claims) + "."}, err
	})
}

func (c *client) dialAs(ctx context.Context, login sasl.Mechanism, m *machine) (*transport.Client, error) {
	return transport.Dial(ctx, m.host+memberPort, transport.ClientOptions{
		Dial: c.net.dialer(clientHost), ClientID: c.clientID, Login: func() (sasl.Mechanism, error) { return login, nil },
	})
}

// callAs sends requests to a broker on a new connection, and returns their responses.
func (c *client) callAs(login sasl.Mechanism, m *machine, requests ...kmsg.Request) (responses []kmsg.Response, _ error) {
	ctx, cancel := context.WithTimeout(c.ctx, 2*requestTimeout)
	defer cancel()
	conn, err := c.dialAs(ctx, login, m)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for _, req := range requests {
		resp, err := conn.Call(ctx, req)
		if err != nil {
			return nil, err
		}
		responses = append(responses, resp)
	}
	return responses, nil
}

// delegate returns the login by a new delegation token of a member.
func (c *client) delegate(owner sasl.Mechanism) (login sasl.Mechanism, err error) {
	err = c.retry("request a delegation token", func() error {
		m := c.machine(c.bootstrap)
		c.bootstrap = c.bootstrap%int32(c.brokers) + 1
		responses, err := c.callAs(owner, m, &kmsg.CreateDelegationTokenRequest{Version: 3})
		if err != nil {
			return err
		}
		token := responses[0].(*kmsg.CreateDelegationTokenResponse)
		login = scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha256Mechanism()
		return kerr.ErrorForCode(token.ErrorCode)
	})
	return login, err
}

// accessOf returns which of a team's topics a broker lets a member describe and, after a slash,
// which the controller would let it alter. None of them exists.
func (c *client) accessOf(login sasl.Mechanism, m *machine, team string) (string, error) {
	topics := []string{"orders", "payments"}
	var requests []kmsg.Request
	for _, topic := range topics {
		requests = append(requests,
			&kmsg.MetadataRequest{Version: versions[kmsg.Metadata], Topics: []kmsg.MetadataRequestTopic{{Topic: new(team + topic)}}},
			&kmsg.CreatePartitionsRequest{Version: versions[kmsg.CreatePartitions], TimeoutMillis: timeoutMillis,
				Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: team + topic, Count: 2}}})
	}
	responses, err := c.callAs(login, m, requests...)
	var described, altered []string
	for i, resp := range responses {
		allowed := &altered
		if resp.Key() == kmsg.Metadata.Int16() {
			allowed = &described
		}
		switch refusal := firstError(reflect.ValueOf(resp).Elem()); {
		case errors.Is(refusal, kerr.TopicAuthorizationFailed):
		case errors.Is(refusal, kerr.UnknownTopicOrPartition):
			*allowed = append(*allowed, topics[i/2])
		default:
			err = refusal
		}
	}
	return strings.Join(described, " ") + " / " + strings.Join(altered, " "), err
}
