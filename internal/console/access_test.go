package console_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	cluster "ottla/internal/admin" // whose name the function ask has
	"ottla/internal/console/pages"
	"ottla/test/authority"
)

// startClosed starts a broker with an authorizer. The URL of its console has the password of admin.
// The test fails if the broker's log has one of the secrets.
func startClosed(t *testing.T, secrets ...string) (b *ottla.Broker, url string) {
	t.Helper()
	var log bytes.Buffer
	b, err := ottla.Start(t.Context(), ottla.Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})), Properties: map[string]string{
		"ottla.console.listener": "127.0.0.1:0", "ottla.schema.registry.listener": "127.0.0.1:0", "super.users": "User:ANONYMOUS;User:admin",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		for _, secret := range secrets {
			if strings.Contains(log.String(), secret) {
				t.Errorf("the log has the password %s", secret)
			}
		}
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := cluster.New(client, cluster.Wait).SetPassword(t.Context(), "admin", "geheim"); err != nil {
		t.Fatal(err)
	}
	awaitChanges(t, b)
	return b, strings.Replace(b.ConsoleURL(), "//", "//admin:geheim@", 1)
}

// awaitChanges waits until the broker knows of all changes so far. It hears of one after the
// controller has answered. Only a new topic is waited for, and with it all changes before.
func awaitChanges(t *testing.T, b *ottla.Broker) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "t-"+rand.Text()); err != nil {
		t.Fatal(err)
	}
}

// TestAccess: a user is made, allowed something, limited and deleted. No answer and no log has the
// password.
func TestAccess(t *testing.T) {
	const password = "RNDXPASSWORD"
	b, url := startClosed(t, password)
	api := url + "/api/v1/"
	body := `{"name":"alice","password":"` + password + `"}`
	if c, _ := made[[]cluster.User](t, api+"users?dry_run", body); c.Answer.Text != "Creates the user alice." || c.Command != "ottla user create alice" {
		t.Errorf("%+v", c)
	}
	if _, users := made[[]cluster.User](t, api+"users", body); len(users) != 1 || len(users[0].Mechanisms) != 2 || users[0].Password != "" {
		t.Errorf("%+v", users)
	}
	awaitChanges(t, b)
	refused(t, api+"users", body, http.StatusConflict, "ottla user password alice")
	// She gets in, and may not see this page.
	if resp, said := get(t, strings.Replace(b.ConsoleURL(), "//", "//alice:"+password+"@", 1)+"/api/v1/access"); resp.StatusCode != http.StatusForbidden || !strings.Contains(said, "DESCRIBE on the cluster") {
		t.Errorf("alice: status %d, %s", resp.StatusCode, said)
	}

	acl := func(operation string) string {
		return `{"principal":"alice","permission":"ALLOW","operation":"` + operation + `","resource_type":"TOPIC","resource":"logs.","pattern_type":"PREFIXED","host":"*"}`
	}
	c, _ := made[[]cluster.ACL](t, api+"acls?dry_run", `{"acls":[`+acl("READ")+`]}`)
	if c.Answer.Text != "From then on alice may read topics with the prefix “logs.”." || c.Command != "ottla acl create --allow-principal alice --operation read --topic logs. --resource-pattern-type prefixed" {
		t.Errorf("%+v", c)
	}
	refused(t, api+"acls?dry_run", `{"acls":[`+acl("FLY")+`]}`, http.StatusBadRequest, "FLY")
	refused(t, api+"acls", `{"acls":[`+strings.Replace(acl("READ"), "alice", "user:alice", 1)+`]}`, http.StatusBadRequest, "matches no user")
	_, acls := made[[]cluster.ACL](t, api+"acls", `{"acls":[`+acl("DESCRIBE")+`,`+acl("READ")+`]}`)

	for operations, want := range map[string]string{"READ,WRITE": "no user may read or write group *", "ALL": "everybody may do nothing with group *"} {
		var denied pages.ACLs
		for operation := range strings.SplitSeq(operations, ",") {
			denied.ACLs = append(denied.ACLs, cluster.ACL{Permission: "DENY", Principal: "User:*", Operation: operation, Type: "GROUP", Resource: "*", Pattern: "LITERAL", Host: "*"})
		}
		body, err := json.Marshal(denied)
		if err != nil {
			t.Fatal(err)
		}
		if c, _ := made[[]cluster.ACL](t, api+"acls?dry_run", string(body)); c.Answer.Text != "From then on "+want+"." {
			t.Errorf("%s: %s", operations, c.Answer.Text)
		}
	}

	refused(t, api+"quotas?dry_run", `{"user":"alice","key":"producer_byte_rate","value":"much"}`, http.StatusBadRequest, "10M")
	if c, _ := made[[]cluster.Quota](t, api+"quotas", `{"user":"alice","key":"producer_byte_rate","value":"10M"}`); c.Answer.Text != "Set producer_byte_rate of user alice to 10 MB/s." {
		t.Errorf("%+v", c)
	}

	awaitChanges(t, b)
	page := ask[pages.Access](t, api+"access")
	if page.Open || len(page.Users) != 3 || !page.Users[0].Super || !page.Users[1].Super {
		t.Fatalf("%+v", page)
	}
	alice := page.Users[2]
	if alice.Name != "alice" || len(alice.Rules) != 1 || alice.Rules[0].Text != "may read and describe topics with the prefix “logs.”" || len(alice.Quotas) != 1 || alice.Quotas[0].Value != 10e6 {
		t.Errorf("%+v", alice)
	}

	refused(t, api+"quotas?dry_run", `{"user":"alice","key":"producer_byte_rate","value":"10%"}`, http.StatusBadRequest, "bytes a second")
	gone, err := json.Marshal(pages.ACLs{ACLs: acls})
	if err != nil {
		t.Fatal(err)
	}
	if c, _ := made[[]cluster.ACL](t, api+"acls/delete", string(gone)); c.Answer.Text != "Deleted the ACLs by which alice may read and describe topics with the prefix “logs.”." {
		t.Errorf("%+v", c)
	}
	refused(t, api+"users/alice/delete", `{"name":"alic"}`, http.StatusBadRequest, "nothing was changed")
	made[[]cluster.Deleted](t, api+"users/alice/delete", `{"name":"alice"}`)
	awaitChanges(t, b)
	refused(t, api+"users/alice/delete", `{"name":"alice"}`, http.StatusNotFound, "look up user alice")
	if left := ask[pages.Access](t, api+"access").Users[2]; len(left.Mechanisms)+len(left.Rules) > 0 { // her limit is still there
		t.Errorf("%+v", left)
	}
}

// TestAccessOpen: a cluster without an authorizer says that everybody may do everything.
func TestAccessOpen(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	if page := ask[pages.Access](t, b.ConsoleURL()+"/api/v1/access"); !page.Open || page.Answer.Severity != "warning" || !strings.HasPrefix(page.Answer.Text, "Authorization is off") {
		t.Errorf("%+v", page)
	}
	refused(t, b.ConsoleURL()+"/api/v1/acls", `{"acls":[{"principal":"alice","permission":"ALLOW","operation":"READ","resource_type":"TOPIC","resource":"t","pattern_type":"LITERAL","host":"*"}]}`,
		http.StatusConflict, "authorization is disabled")
}

// TestClosedByMetadata: the console asks for a login if a listener asks for certificates, also if
// the metadata say so and the node's file does not.
func TestClosedByMetadata(t *testing.T) {
	const key = "listener.name.ssl.ssl.client.auth"
	properties := authority.New(t).Settings(authority.Subject{Name: "node", Hosts: []string{"localhost"}})
	maps.Copy(properties, map[string]string{
		"log.dirs": t.TempDir(), "ottla.console.listener": "127.0.0.1:0", key: "required",
		"listeners": "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
	})
	b := start(t, properties)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	// The controller of ottla takes only the value that is in force; that of Apache takes any.
	altered, err := kadm.NewClient(client).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: new("required")}}, b.Info().NodeID)
	client.Close()
	if err != nil || altered[0].Err != nil {
		t.Fatal(err, altered)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	delete(properties, key)
	b = start(t, properties)
	for _, path := range []string{"/metrics", "/api/v1/topics", "/debug/log"} {
		if resp, _ := get(t, b.ConsoleURL()+path); resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("without a login, %s has status %d", path, resp.StatusCode)
		}
	}
}
