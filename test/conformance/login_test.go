//go:build conformance

package conformance

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The user who may log in, by PLAIN and by SCRAM. By OAUTHBEARER anybody may.
const user, password = "admin", "admin-secret"

// loginSettings give each node a listener that asks for a login, and delegation tokens.
var loginSettings = []string{
	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
	"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "ottla.security.accepted.risks=unsigned-tokens",
	`listener.name.login.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_` + user + `="` + password + `";`,
	"connections.max.reauth.ms=3000",
	"delegation.token.secret.key=secret",
}

// nodesLogIn has the nodes log in to the controllers, as a super user. Controllers ask each other
// before they know any ACL, and clients without a login must not share that right.
var nodesLogIn = []string{
	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,LOGIN:SASL_PLAINTEXT",
	"sasl.mechanism.controller.protocol=PLAIN", "listener.name.controller.sasl.enabled.mechanisms=PLAIN", "super.users=User:node",
	"ottla.security.accepted.risks=unsigned-tokens,no-acls", // only some suites have an authorizer
	`listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret";`,
}

// openACLs let everybody do what no ACL speaks of.
var openACLs = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}

// createUser makes the user for SCRAM-SHA-256.
func (c *cluster) createUser(t *testing.T) {
	t.Helper()
	cl := c.client(t)
	defer cl.Close()
	answers, err := kadm.NewClient(cl).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Password: password}})
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		t.Fatalf("create the user %s: %v", user, err)
	}
}
