package node_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	client "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/auth/sasl"
	"ottla/internal/config"
	"ottla/internal/node"
	"ottla/internal/protocol"
	"ottla/internal/transport"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

const (
	clientsAt, controllerAt = "node:9094", "node:9093"
	plainUsersKey           = "listener.name.clients.plain.sasl.jaas.config"
	plainModule             = "org.apache.kafka.common.security.plain.PlainLoginModule required "
)

// A sessionNode has SASL at the listeners CLIENTS and CONTROLLER. root is a super user.
type sessionNode struct {
	*node.Node
	t       *testing.T
	network *memnet.Network
	admin   *testnode.Client
}

func withSessionNode(t *testing.T, risks string, test func(t *testing.T, n sessionNode)) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		b, dial, err := testnode.StartIn(t, network, testnode.Options(t, testnode.NewDisk(t), map[string]string{
			"listeners":                      "PLAINTEXT://node:9092,CONTROLLER://node:9093,CLIENTS://node:9094",
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,CLIENTS:SASL_PLAINTEXT",

			"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.mechanism.controller.protocol": "PLAIN",
			"listener.name.controller.plain.sasl.jaas.config": plainModule + `username="node" password="p" user_node="p";`,

			plainUsersKey: plainModule + `user_eve="p" user_bob="p";`, "delegation.token.secret.key": "s",
			"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:ANONYMOUS;User:node;User:root",
			"ottla.security.accepted.risks": risks,
		}))
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		test(t, sessionNode{b, t, network, dial()})
	})
}

func (n sessionNode) connect(address, clientID string, login client.Mechanism) *transport.Client {
	n.t.Helper()
	c, err := transport.Dial(n.t.Context(), address, transport.ClientOptions{
		Dial: n.network.Dialer("client"), ClientID: clientID, Login: func() (client.Mechanism, error) { return login, nil },
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	return c
}

func (n sessionNode) alterUser(req *kmsg.AlterUserSCRAMCredentialsRequest) {
	n.t.Helper()
	if code := testnode.Ask[*kmsg.AlterUserSCRAMCredentialsResponse](n.admin, req).Results[0].ErrorCode; code != 0 {
		n.t.Fatal(kerr.ErrorForCode(code))
	}
	synctest.Wait()
}

func (n sessionNode) setPassword(user, password string) client.Mechanism {
	n.t.Helper()
	salted, err := sasl.SaltPassword(sasl.SCRAMSHA256, password, []byte("salt"), sasl.MinIterations)
	if err != nil {
		n.t.Fatal(err)
	}
	n.alterUser(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: user, Mechanism: 1, Iterations: sasl.MinIterations, Salt: []byte("salt"), SaltedPassword: salted},
	}})
	return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
}

func (n sessionNode) deleteUser(user string) {
	n.t.Helper()
	n.alterUser(&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: 1}}})
}

// configure changes a dynamic setting of the node, and returns the error message.
func (n sessionNode) configure(op kmsg.IncrementalAlterConfigOp, key, value string) string {
	r := testnode.Ask[*kmsg.IncrementalAlterConfigsResponse](n.admin, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(n.View().NodeID),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Op: op, Value: &value}},
		}},
	}).Resources[0]
	synctest.Wait()
	if r.ErrorCode == 0 {
		return ""
	}
	return *r.ErrorMessage
}

func (n sessionNode) call(c *transport.Client, req kmsg.Request) kmsg.Response {
	n.t.Helper()
	resp, err := c.Call(n.t.Context(), req)
	if err != nil {
		n.t.Fatal(err)
	}
	synctest.Wait()
	return resp
}

// longPoll returns a Fetch that waits for an hour at a new topic.
func (n sessionNode) longPoll() *kmsg.FetchRequest {
	req := testnode.FetchRequest(0, -1, testnode.From(n.admin.CreateTopic("t", 1), 0, 0))
	req.MinBytes, req.MaxWaitMillis = 1, 3_600_000
	return req
}

func wantOpen(t *testing.T, want bool, conns map[string]*transport.Client) {
	t.Helper()
	for name, c := range conns {
		open := true
		select {
		case <-c.Done():
			open = false
		default:
		}
		if open != want {
			t.Errorf("%s: open is %t, want %t", name, open, want)
		}
	}
}

func TestDeletedUserIsDisconnected(t *testing.T) {
	withSessionNode(t, "", func(t *testing.T, n sessionNode) {
		root, alice, nodeID := n.setPassword("root", "p"), n.setPassword("alice", "p"), protocol.NodeClientID(7)+"-heartbeats"
		ended := map[string]*transport.Client{
			"idle": n.connect(clientsAt, "app", root), "in a long poll": n.connect(clientsAt, "app", root),
			"at the controller":                         n.connect(controllerAt, "app", root),
			"a node's id at a listener for clients":     n.connect(clientsAt, nodeID, root),
			"a node's id without permissions of a node": n.connect(controllerAt, nodeID, alice),
		}
		spared := map[string]*transport.Client{
			"another user": n.connect(clientsAt, "app", n.setPassword("carol", "p")), "a node": n.connect(controllerAt, nodeID, root),
		}
		if _, err := ended["in a long poll"].Send(t.Context(), n.longPoll()); err != nil {
			t.Fatal(err)
		}
		n.setPassword("root", "new")
		wantOpen(t, true, ended)
		n.deleteUser("root")
		n.deleteUser("alice")
		wantOpen(t, false, ended)
		wantOpen(t, true, spared)
	})
}

func TestUserDeletesItself(t *testing.T) {
	for _, sendsAgain := range []bool{false, true} {
		withSessionNode(t, "", func(t *testing.T, n sessionNode) {
			c := n.connect(clientsAt, "app", n.setPassword("root", "p"))
			req := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "root", Mechanism: 1}}}
			if code := n.call(c, req).(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0].ErrorCode; code != 0 {
				t.Fatal(kerr.ErrorForCode(code))
			}
			if !sendsAgain {
				time.Sleep(5 * time.Second)
			} else if _, err := c.Call(t.Context(), req); err == nil {
				t.Error("a request of the deleted user was served")
			}
			synctest.Wait()
			wantOpen(t, false, map[string]*transport.Client{"its own": c})
		})
	}
}

func TestRemovedPlainUserIsDisconnected(t *testing.T) {
	withSessionNode(t, "", func(t *testing.T, n sessionNode) {
		eve := n.connect(clientsAt, "app", plain.Auth{User: "eve", Pass: "p"}.AsMechanism())
		bob := n.connect(clientsAt, "app", plain.Auth{User: "bob", Pass: "p"}.AsMechanism())
		if why := n.configure(kmsg.IncrementalAlterConfigOpSet, plainUsersKey, plainModule+`user_bob="new";`); why != "" {
			t.Fatal(why)
		}
		wantOpen(t, false, map[string]*transport.Client{"eve": eve})
		wantOpen(t, true, map[string]*transport.Client{"bob": bob})
	})
}

// A pausedLogin calls between before it sends its second message.
type pausedLogin struct {
	client.Mechanism
	client.Session
	between func()
}

func (l *pausedLogin) Authenticate(ctx context.Context, host string) (_ client.Session, first []byte, err error) {
	l.Session, first, err = l.Mechanism.Authenticate(ctx, host)
	return l, first, err
}

func (l *pausedLogin) Challenge(message []byte) (bool, []byte, error) {
	l.between()
	l.between = func() {}
	return l.Session.Challenge(message)
}

func TestLoginAcrossDeletionFails(t *testing.T) {
	withSessionNode(t, "", func(t *testing.T, n sessionNode) {
		login := &pausedLogin{Mechanism: n.setPassword("alice", "leaked"), between: func() {
			n.deleteUser("alice")
			n.setPassword("alice", "new")
		}}
		c, err := transport.Dial(t.Context(), clientsAt, transport.ClientOptions{
			Dial: n.network.Dialer("client"), Login: func() (client.Mechanism, error) { return login, nil },
		})
		if err == nil {
			c.Close()
			t.Error("the deleted user has authenticated")
		}
	})
}

func TestEndedTokenIsDisconnected(t *testing.T) {
	withSessionNode(t, "", func(t *testing.T, n sessionNode) {
		owner := n.connect(clientsAt, "app", n.setPassword("alice", "p"))
		delegate := func() ([]byte, *transport.Client) {
			token := n.call(owner, &kmsg.CreateDelegationTokenRequest{Version: 3}).(*kmsg.CreateDelegationTokenResponse)
			login := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
			return token.HMAC, n.connect(clientsAt, "app", login.AsSha256Mechanism())
		}
		signature, renewed := delegate()
		for _, period := range []int64{-1, 0, 1000} {
			signature, c := delegate()
			n.call(owner, &kmsg.ExpireDelegationTokenRequest{Version: 2, HMAC: signature, ExpiryPeriodMillis: period})
			wantOpen(t, false, map[string]*transport.Client{fmt.Sprint("expired in ", period): c})
		}
		time.Sleep(time.Minute)
		n.call(owner, &kmsg.RenewDelegationTokenRequest{Version: 2, HMAC: signature, RenewTimeMillis: -1})
		wantOpen(t, true, map[string]*transport.Client{"renewed": renewed, "the owner": owner})
		n.deleteUser("alice")
		wantOpen(t, false, map[string]*transport.Client{"of a deleted owner": renewed})
		if left := n.View().Image().DelegationTokenCount(); left > 0 {
			t.Errorf("%d tokens outlast their owner", left)
		}
	})
}

func TestLongPollEndsWithItsToken(t *testing.T) {
	withSessionNode(t, "unsigned-tokens", func(t *testing.T, n sessionNode) {
		if why := n.configure(kmsg.IncrementalAlterConfigOpSet, "listener.name.clients.sasl.enabled.mechanisms", "OAUTHBEARER"); why != "" {
			t.Fatal(why)
		}
		poll, expiry := n.longPoll(), time.Now().Add(5*time.Second).Truncate(time.Second)
		encode := base64.RawURLEncoding.EncodeToString
		token := encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"root","exp":%d}`, expiry.Unix())) + "."
		c := n.connect(clientsAt, "app", oauth.Auth{Token: token}.AsMechanism())
		n.call(c, poll)
		if late := time.Since(expiry); late.Abs() > 10*time.Millisecond {
			t.Errorf("the Fetch has ended %s after its token", late)
		}
		time.Sleep(time.Second)
		if _, err := c.Call(t.Context(), poll); err == nil {
			t.Error("an expired session is served")
		}
	})
}

func TestDynamicRiskIsRefused(t *testing.T) {
	withSessionNode(t, "", func(t *testing.T, n sessionNode) {
		const key, want = "listener.name.clients.sasl.enabled.mechanisms", "add unsigned-tokens to"
		for _, op := range []kmsg.IncrementalAlterConfigOp{kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpAppend} {
			if why := n.configure(op, key, "OAUTHBEARER"); !strings.Contains(why, want) {
				t.Errorf("%s: %q", op, why)
			}
		}
		r := testnode.Ask[*kmsg.AlterConfigsResponse](n.admin, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(n.View().NodeID),
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: new("OAUTHBEARER")}},
		}}}).Resources[0]
		if r.ErrorMessage == nil || !strings.Contains(*r.ErrorMessage, want) {
			t.Errorf("AlterConfigs: %+v", r)
		}
	})
}
