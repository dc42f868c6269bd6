package signin

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/admin"
	"ottla/internal/base/uuid"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/transport"
	"ottla/test/testnode"
)

var denied error = kerr.TopicAuthorizationFailed

func expect(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// fillShop lets the group shop and the user ida do everything with the shop's topics, but keeps the
// group interns from its payments.
func (c *cluster) fillShop() {
	c.createTopics(1, "shop.orders", "shop.payments")
	c.grant("ALLOW Group:shop ALL shop.", "ALLOW User:ida ALL shop.", "ALLOW User:ida@example.test ALL shop.", "DENY Group:interns ALL shop.pay")
}

// expectAccess checks what the broker and the controller let a connection do with the orders and
// with the payments.
func expectAccess(t *testing.T, who string, conn kmsg.Requestor, orders, payments error) {
	t.Helper()
	for topic, want := range map[string]error{"shop.orders": orders, "shop.payments": payments} {
		expect(t, who+" describes "+topic, describe(t, conn, topic), want)
		expect(t, who+" creates one like "+topic, create(t, conn, topic+"2"), want)
	}
}

// delegate returns a connection by a new delegation token. Its owner is the requester unless one is
// named.
func (c *cluster) delegate(requester kmsg.Requestor, owner string) kmsg.Requestor {
	c.t.Helper()
	req := kmsg.NewPtrCreateDelegationTokenRequest()
	req.OwnerPrincipalType, req.OwnerPrincipalName = new("User"), &owner
	token, err := req.RequestWith(c.t.Context(), requester)
	check(c.t, err)
	check(c.t, kerr.ErrorForCode(token.ErrorCode))
	c.awaitMetadata()
	return c.as(scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha256Mechanism())
}

// TestGroupsOfClients: the broker, the controller behind it and a delegation token apply the ACLs
// of a client's groups.
func TestGroupsOfClients(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := startCluster(t, 2, p.issuer, map[string]string{"super.users": "User:ANONYMOUS;User:root",
		"ottla.oauthbearer.groups.claim": "", "listener.name.apps.ottla.oauthbearer.groups.claim": "groups"})
	if c.hasLogged("cannot be set per listener") {
		t.Error("the listener's claim is called ignored")
	}
	c.fillShop()
	for _, test := range []struct {
		user             object
		orders, payments error
	}{
		{person("vera", "shop"), nil, nil},
		{person("vera"), denied, denied},
		{person("vera", "shop", "interns"), nil, denied},
		{person("ida"), nil, nil},
		{person("ida", "interns"), nil, denied},
		{person("shop"), denied, denied},
	} {
		who, conn := fmt.Sprint(test.user["sub"], test.user["groups"]), c.as(bearer(p.token(test.user)))
		expectAccess(t, who, conn, test.orders, test.payments)
		expectAccess(t, "a token of "+who, c.delegate(conn, ""), test.orders, test.payments)
	}
	root := c.as(bearer(p.token(person("root", "shop"))))
	expectAccess(t, "ida's token from another user", c.delegate(root, "ida"), nil, denied)
	expectAccess(t, "vera's token from another user", c.delegate(root, "vera"), denied, denied)

	overage := object{"sub": "ida", "_claim_names": object{"groups": "src1"}}
	if conn := connect(t, c.apps[0], kgo.SASL(bearer(p.token(overage))), kgo.RequestRetries(0)); conn.Ping(t.Context()) == nil {
		t.Error("a client has authenticated whose groups are left out")
	}
}

// TestGroupsAreOff: without a claim in the settings, the ACLs of groups apply to no client.
func TestGroupsAreOff(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := startCluster(t, 1, p.issuer, map[string]string{"ottla.oauthbearer.groups.claim": "", "ottla.console.oidc.groups.claim": ""})
	c.fillShop()
	expectAccess(t, "a member", c.as(bearer(p.token(person("vera", "shop")))), denied, denied)
	ida := c.as(bearer(p.token(person("ida", "interns"))))
	expectAccess(t, "an intern", ida, nil, nil)
	expectAccess(t, "an intern's token", c.delegate(ida, ""), nil, nil)
	b := newBrowser(t)
	p.setUser(person("vera", "shop"))
	b.get(c.nodes[0].ConsoleURL()+"/sign-in?next=/api/v1/topics/shop.orders").want(t, http.StatusForbidden, "DESCRIBE")
}

// TestGroupsOverHTTP: a session and a bearer token have their groups' ACLs of the moment, in the
// console and in the registry.
func TestGroupsOverHTTP(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := startCluster(t, 1, p.issuer, map[string]string{"ottla.schema.registry.listener": "127.0.0.1:0"})
	c.fillShop()
	site, human, program := c.nodes[0].ConsoleURL(), newBrowser(t), newBrowser(t)
	vera := person("vera", "shop", "interns", "later")
	p.setUser(vera)
	human.get(site+"/sign-in?next=/api/v1/visitor").want(t, http.StatusOK, `"groups":["interns","shop"]`)
	program.bearer = p.token(vera)
	for topic, status := range map[string]int{"shop.orders": http.StatusOK, "shop.payments": http.StatusForbidden} {
		program.post(c.nodes[0].SchemaRegistryURL()+"/subjects/"+topic+"-value/versions", `{"schema":"\"int\""}`).want(t, status, "")
		for _, b := range []*browser{human, program} {
			b.get(site+"/api/v1/topics/"+topic).want(t, status, "")
			b.post(site+"/api/v1/topics/"+topic+"/records", `{"value":"v"}`).want(t, status, "")
		}
	}
	c.grant("DENY Group:later ALL shop.") // no ACL had named it at the sign-in
	human.get(site+"/api/v1/topics/shop.orders").want(t, http.StatusForbidden, "")
}

// TestGroupsBesideApacheKafka: while a node may drop groups, no denial is lost on the way to the
// controller or in a token, and health warns.
func TestGroupsBesideApacheKafka(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	c := startCluster(t, 1, p.issuer, nil)
	c.fillShop()
	vera, ida := c.as(bearer(p.token(person("vera", "shop")))), c.as(bearer(p.token(person("ida", "interns"))))
	if warnsOfGroups(t, c.root) {
		t.Error("health warns while all nodes read groups")
	}
	c.registerApacheBroker()
	expect(t, "an intern describes", describe(t, ida, "shop.orders"), nil)
	expect(t, "an intern creates", create(t, ida, "shop.payments2"), kerr.ClusterAuthorizationFailed)
	expect(t, "a member without denials creates", create(t, vera, "shop.payments2"), nil)
	token := c.delegate(c.as(bearer(p.token(person("ida")))), "")
	expect(t, "a token without groups describes the orders", describe(t, token, "shop.orders"), nil)
	expect(t, "a token without groups describes the payments", describe(t, token, "shop.payments"), denied)
	testnode.Await(t, "the warning", func() bool { return warnsOfGroups(t, c.root) })
}

func warnsOfGroups(t *testing.T, client *kgo.Client) bool {
	h, err := admin.New(client, time.Minute).Health(t.Context())
	check(t, err)
	return slices.ContainsFunc(h.Problems, func(p health.Problem) bool { return strings.Contains(p.Means, "ACLs name interns, shop.") })
}

// registerApacheBroker registers a broker without ottla's feature. It never runs.
func (c *cluster) registerApacheBroker() {
	t := c.t
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), c.root)
	check(t, err)
	req := &kmsg.BrokerRegistrationRequest{
		Version: 3, BrokerID: 99, ClusterID: *m.ClusterID, IncarnationID: uuid.Random(), PreviousBrokerEpoch: -1,
		Listeners: []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "127.0.0.1", Port: uint16(freePorts(t, 1)[0])}}, LogDirs: [][16]byte{uuid.Random()},
	}
	for _, f := range protocol.Features() {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	conn, err := transport.Dial(t.Context(), c.controller, transport.ClientOptions{Dial: new(net.Dialer).DialContext})
	check(t, err)
	resp, err := conn.Call(t.Context(), req)
	check(t, errors.Join(err, conn.Close()))
	check(t, kerr.ErrorForCode(resp.(*kmsg.BrokerRegistrationResponse).ErrorCode))
	c.awaitMetadata()
}
