//go:build signin

package signin

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// unsigned returns a token of a member of a group, which Apache Kafka takes without further
// settings.
func unsigned(user, group string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"sub":%q,"groups":[%q],"iat":%d,"exp":%d}`, user, group, time.Now().Unix()-1, time.Now().Unix()+3600)
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(claims) + "."
}

// TestBackToApacheKafka: Apache Kafka takes over a node with groups' ACLs, a token with groups and
// a sign-out. It keeps the ACLs and applies them to no client, and `ottla cluster health` says so.
func TestBackToApacheKafka(t *testing.T) {
	p := startProvider(t)
	c := startCluster(t, 1, p.issuer, nil)
	c.fillShop()
	ida := c.as(bearer(p.token(person("ida", "interns"))))
	expectAccess(t, "an intern in ottla", ida, nil, denied)
	token := c.delegate(ida, "")
	b := newBrowser(t)
	p.setUser(person("vera"))
	b.get(c.nodes[0].ConsoleURL()+"/sign-in").want(t, http.StatusOK, "")
	b.post(c.nodes[0].ConsoleURL()+"/sign-out", "").want(t, http.StatusNoContent, "")
	address := c.nodes[0].Addr()
	check(t, c.nodes[0].Close())

	var settings []string
	properties := c.configs[0].Properties
	properties["listeners"] = strings.Replace(properties["listeners"], "127.0.0.1:0", address, 1)
	properties["advertised.listeners"] = properties["listeners"]
	properties["listener.name.apps.oauthbearer.sasl.jaas.config"] = `org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="node";`
	for key, value := range properties {
		if !strings.HasPrefix(key, "sasl.oauthbearer.") {
			settings = append(settings, key+"="+value)
		}
	}
	kafka, err := testenv.KafkaNode(t.Context(), 0, c.configs[0].Dir, settings)
	check(t, err)
	serve(t, kafka, address)
	root := connect(t, address, append(admin.ClientOptions(ottla.Version), kgo.RequestTimeoutOverhead(time.Minute))...)
	testnode.Await(t, "Apache Kafka serves", func() bool { return describe(t, root, "shop.orders") == nil })

	expectAccess(t, "a member", c.as(bearer(unsigned("vera", "shop"))), denied, denied)
	expectAccess(t, "an intern", c.as(bearer(unsigned("ida", "interns"))), nil, nil)
	expectAccess(t, "an intern's token", token, nil, nil)
	if !warnsOfGroups(t, root) {
		t.Error("health does not warn")
	}
}
