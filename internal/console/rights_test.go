package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	cluster "ottla/internal/admin"
	"ottla/internal/console/pages"
)

// A secured is a broker with an authorizer and the user vera. The group billing has committed
// offsets in the topics orders and salaries, and the group payroll in salaries.
type secured struct {
	t           *testing.T
	broker      *ottla.Broker
	client      *kgo.Client // of a super user
	admin, vera string      // URLs of the console, with a password
}

func startSecured(t *testing.T) *secured {
	t.Helper()
	s := &secured{t: t}
	s.broker, s.admin = startClosed(t)
	s.vera = strings.Replace(s.admin, "admin:", "vera:", 1)
	var err error
	s.client, err = kgo.NewClient(append(cluster.ClientOptions(ottla.Version), kgo.SeedBrokers(s.broker.Addr()))...)
	check(t, err)
	t.Cleanup(s.client.Close)
	_, err = cluster.New(s.client, cluster.Wait).SetPassword(t.Context(), "vera", "geheim")
	check(t, err)
	adm := kadm.NewClient(s.client)
	for topic, groups := range map[string][]string{"orders": {"billing"}, "salaries": {"billing", "payroll"}} {
		_, err = adm.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("86400123")}, topic)
		check(t, err)
		check(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("first")}).FirstErr())
		offsets := kadm.Offsets{}
		offsets.AddOffset(topic, 0, 0, -1)
		for _, group := range groups {
			check(t, adm.CommitAllOffsets(t.Context(), group, offsets))
		}
	}
	awaitChanges(t, s.broker)
	// The console may have sampled the groups meanwhile, and pages reuse that sample.
	await(t, s.admin+"/api/v1/groups", func(page pages.Groups) bool {
		return len(page.Groups) == 2 && page.Groups[0].Lag+page.Groups[1].Lag == 3
	})
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// grant creates ACLs for vera, each like "ALLOW READ TOPIC orders". A name that ends with … is a
// prefix. The result deletes them.
func (s *secured) grant(rules ...string) (revoke func()) {
	s.t.Helper()
	var acls []cluster.ACL
	for _, rule := range rules {
		words := append(strings.Fields(rule), "kafka-cluster")
		l := cluster.ACL{Permission: words[0], Principal: "User:vera", Operation: words[1], Type: words[2], Resource: words[3], Pattern: "LITERAL", Host: "*"}
		if prefix, ok := strings.CutSuffix(l.Resource, "…"); ok {
			l.Resource, l.Pattern = prefix, "PREFIXED"
		}
		acls = append(acls, l)
	}
	_, err := cluster.New(s.client, cluster.Wait).CreateACLs(s.t.Context(), acls)
	check(s.t, err)
	awaitChanges(s.t, s.broker)
	return func() {
		check(s.t, cluster.New(s.client, cluster.Wait).DeleteACLs(s.t.Context(), acls))
		awaitChanges(s.t, s.broker)
	}
}

// TestDeniedTopic: no route names a topic or group that ACLs deny, although the visitor may do
// everything else, and another visitor has just been shown it.
func TestDeniedTopic(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW ALL CLUSTER", "ALLOW ALL TOPIC *", "ALLOW ALL GROUP *", "ALLOW ALL TRANSACTIONAL_ID *", "DENY ALL TOPIC sal…", "DENY ALL TOPIC salaries", "DENY ALL GROUP payroll")
	for _, path := range []string{
		"/api/v1/topics", "/api/v1/groups", "/api/v1/groups/billing", "/api/v1/history?span=week", "/api/v1/usage?span=day", "/api/v1/access", "/metrics", "/metrics/partitions", "/metrics/kafka",
	} {
		if _, body := get(t, s.admin+path); !strings.Contains(body, "salaries") {
			t.Errorf("%s does not show the topic to a super user: %.500s", path, body)
		}
		resp, body := get(t, s.vera+path)
		if resp.StatusCode != http.StatusOK || strings.Contains(body, "salaries") || strings.Contains(body, "payroll") || path != "/api/v1/access" && !strings.Contains(body, "orders") {
			t.Errorf("%s: status %d: %s", path, resp.StatusCode, body)
		}
	}
	if group := ask[pages.GroupDetail](t, s.vera+"/api/v1/groups/billing"); group.Lag != 1 {
		t.Errorf("the lag in the visible topic is %d, not 1", group.Lag)
	}
	for _, path := range []string{"/debug/log", "/debug/pprof/goroutine", "/api/v1/groups/payroll", "/api/v1/groups/payroll/history", "/api/v1/topics/salaries/history",
		"/api/v1/topics/salaries", "/api/v1/topics/salt", "/api/v1/topics/salaries/records?since=0", "/api/v1/topics/salt/records",
		"/api/v1/topics/salaries/download", "/api/v1/topics/salaries/reassignments"} { // salt does not exist
		if resp, body := get(t, s.vera+path); resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s: status %d: %.500s", path, resp.StatusCode, body)
		}
	}
	made[any](t, s.admin+"/api/v1/topics", `{"name":"top.secret"}`)
	s.grant("DENY ALL TOPIC top.secret")
	if status, answer := post(t, s.vera+"/api/v1/topics", `{"name":"top_secret"}`); status != http.StatusConflict || strings.Contains(answer, "top.secret") {
		t.Errorf("a name that collides: status %d: %s", status, answer)
	}
	if _, moved := made[[]cluster.Seek](t, s.vera+"/api/v1/groups/billing/seek", `{"to":"latest"}`); len(moved) != 1 || moved[0].Topic != "orders" {
		t.Errorf("a reset of all topics has moved %+v", moved)
	}
}

// TestViewer: a user without rights on the cluster sees and reads one topic, and no more.
func TestViewer(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW DESCRIBE TOPIC orders")
	revoke := s.grant("ALLOW READ TOPIC orders")
	if page := ask[pages.Topics](t, s.vera+"/api/v1/topics"); len(page.Topics) != 1 || page.Topics[0].Name != "orders" || len(page.Topics[0].Groups) != 0 {
		t.Errorf("%+v", page)
	}
	if _, body := get(t, s.vera+"/api/v1/topics/orders"); strings.Contains(body, "86400123") || !strings.Contains(body, `"operations":["READ"]`) {
		t.Errorf("the topic, without DESCRIBE_CONFIGS: %s", body)
	}
	for _, path := range []string{"/metrics", "/api/v1/cluster", "/api/v1/history", "/api/v1/brokers", "/api/v1/balance", "/api/v1/disks", "/api/v1/disks/history", "/api/v1/configs", "/api/v1/access"} {
		if resp, body := get(t, s.vera+path); resp.StatusCode != http.StatusForbidden || !strings.Contains(body, "on the cluster") {
			t.Errorf("%s: status %d: %.500s", path, resp.StatusCode, body)
		}
	}
	tail, leave := open(t, s.vera+"/api/v1/topics/orders/records", "0:0")
	defer leave()
	tail.values(1)
	revoke()
	check(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("second")}).FirstErr())
	for tail.lines.Scan() {
		if strings.Contains(tail.lines.Text(), "second") {
			t.Fatal("a tail outlasts the right to read")
		}
	}
	check(t, tail.lines.Err())
}

// TestRightsOfChanges: each change needs the permission that Kafka requires of a client.
func TestRightsOfChanges(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW DESCRIBE CLUSTER", "ALLOW DESCRIBE_CONFIGS CLUSTER", "ALLOW READ TOPIC *", "ALLOW DESCRIBE_CONFIGS TOPIC *", "ALLOW DESCRIBE GROUP *")
	const acls = `{"acls":[{"permission":"ALLOW","principal":"User:vera","operation":"ALL","resource_type":"TOPIC","resource":"*","pattern_type":"LITERAL","host":"*"}]}`
	type change struct{ path, body string }
	for rule, changes := range map[string][]change{
		"CREATE TOPIC new":           {{"topics", `{"name":"new"}`}},
		"ALTER TOPIC orders":         {{"topics/orders/partitions", `{"partitions":2}`}},
		"ALTER_CONFIGS TOPIC orders": {{"topics/orders/configs", `{"configs":{"retention.ms":"1h"}}`}},
		"WRITE TOPIC orders":         {{"topics/orders/records", `{"value":"x"}`}},
		"DELETE TOPIC orders":        {{"topics/orders/delete", `{"name":"orders"}`}},
		"READ GROUP billing":         {{"groups/billing/seek", `{"to":"latest"}`}},
		"DELETE GROUP billing":       {{"groups/billing/delete", `{"name":"billing"}`}},
		"ALTER_CONFIGS CLUSTER": {
			{"configs", `{"configs":{"log.retention.ms":"1h"}}`}, {"balance", `{"paused":true}`}, {"quotas", `{"user":"vera","key":"producer_byte_rate","value":"1M"}`}},
		"ALTER CLUSTER": {{"users", `{"name":"eve","password":"x"}`}, {"users/admin/password", `{"password":"x"}`}, {"users/admin/delete", `{"name":"admin"}`}, {"acls", acls}, {"acls/delete", acls},
			{"topics/orders/reassignments", `{"partitions":[0],"brokers":[1]}`}},
	} {
		for _, c := range changes {
			refused(t, s.vera+"/api/v1/"+c.path, c.body, http.StatusForbidden, fmt.Sprintf("permission %s on", strings.Fields(rule)[0]))
		}
		revoke := s.grant("ALLOW " + rule)
		for _, c := range changes {
			made[any](t, s.vera+"/api/v1/"+c.path+"?dry_run", c.body)
		}
		revoke()
	}
	s.grant("ALLOW WRITE TOPIC *", "ALLOW ALTER CLUSTER")
	refused(t, s.vera+"/api/v1/topics/__remote_log_metadata/records", `{"value":"x"}`, http.StatusForbidden, "CLUSTER_ACTION")
	if resp, body := get(t, s.vera+"/debug/log"); resp.StatusCode != http.StatusOK {
		t.Errorf("the log, for a user who may alter the cluster and describe everything: status %d: %s", resp.StatusCode, body)
	}
}
