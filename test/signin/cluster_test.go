package signin

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"ottla"
	"ottla/internal/admin"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func freePorts(t *testing.T, n int) []int {
	t.Helper()
	ports, err := testenv.FreePorts(n)
	check(t, err)
	return ports
}

// A cluster has ACLs, and reads the groups of a provider. Node 1 is its controller.
type cluster struct {
	t          *testing.T
	controller string // host:port
	nodes      []*ottla.Broker
	apps       []string // host:port of each node's SASL listener
	configs    []ottla.Config
	root       *kgo.Client // of a super user
	log        testenv.Log
}

// hasLogged reports whether the log of any node has the text.
func (c *cluster) hasLogged(text string) bool { return strings.Contains(c.log.String(), text) }

func startCluster(t *testing.T, nodes int, issuer string, settings map[string]string) *cluster {
	t.Helper()
	ports := freePorts(t, nodes+1)
	c := &cluster{t: t, controller: fmt.Sprint("127.0.0.1:", ports[0])}
	for id := 1; id <= nodes; id++ {
		c.apps = append(c.apps, fmt.Sprint("127.0.0.1:", ports[id]))
		properties := map[string]string{
			"node.id": fmt.Sprint(id), "process.roles": "broker", "controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": c.controller,
			"listeners":                      "PLAINTEXT://127.0.0.1:0,APPS://" + c.apps[id-1],
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,APPS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
			"authorizer.class.name":          standardAuthorizer, "super.users": "User:ANONYMOUS", "delegation.token.secret.key": "secret",

			"sasl.enabled.mechanisms":                           "OAUTHBEARER,SCRAM-SHA-256",
			"listener.name.apps.oauthbearer.sasl.jaas.config":   "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
			"listener.name.apps.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
			"sasl.oauthbearer.jwks.endpoint.url":                issuer + "/keys", "sasl.oauthbearer.expected.issuer": issuer, "sasl.oauthbearer.expected.audience": "ottla",
			"ottla.oauthbearer.groups.claim": "groups",

			"ottla.console.listener": "127.0.0.1:0", "ottla.console.session.secret": strings.Repeat("s", 32),
			"ottla.console.oidc.issuer": issuer, "ottla.console.oidc.client.id": "ottla", "ottla.console.oidc.client.secret": "secret",
			"ottla.console.oidc.user.claim": "email", "ottla.console.oidc.groups.claim": "groups",
		}
		maps.Copy(properties, settings)
		if id == 1 {
			properties["process.roles"] = "broker,controller"
			properties["listeners"] += ",CONTROLLER://" + c.controller
		}
		c.configs = append(c.configs, ottla.Config{Dir: t.TempDir(), Properties: properties, Logger: slog.New(slog.NewTextHandler(&c.log, nil))})
		c.nodes = append(c.nodes, nil)
		c.start(id - 1)
		t.Cleanup(func() { check(t, c.nodes[id-1].Close()) })
	}
	c.root = connect(t, c.nodes[0].Addr(), admin.ClientOptions(ottla.Version)...)
	return c
}

func (c *cluster) start(i int) {
	c.t.Helper()
	b, err := ottla.Start(c.t.Context(), c.configs[i])
	check(c.t, err)
	c.nodes[i] = b
}

func connect(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address))...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

// as returns a connection to the SASL listener of the last node.
func (c *cluster) as(m sasl.Mechanism) kmsg.Requestor {
	return connect(c.t, c.apps[len(c.apps)-1], kgo.SASL(m)).SeedBrokers()[0]
}

func bearer(token string) sasl.Mechanism { return oauth.Auth{Token: token}.AsMechanism() }

// grant creates ACLs such as "ALLOW Group:shop ALL shop.", for the topics with that prefix, and
// waits until all nodes have them.
func (c *cluster) grant(rules ...string) {
	c.t.Helper()
	var acls []admin.ACL
	for _, rule := range rules {
		f := strings.Fields(rule)
		acls = append(acls, admin.ACL{Permission: f[0], Principal: f[1], Operation: f[2], Type: "TOPIC", Resource: f[3], Pattern: "PREFIXED", Host: "*"})
	}
	_, err := admin.New(c.root, time.Minute).CreateACLs(c.t.Context(), acls)
	check(c.t, err)
	c.awaitMetadata()
}

func (c *cluster) createTopics(partitions int32, names ...string) {
	c.t.Helper()
	created, err := kadm.NewClient(c.root).CreateTopics(c.t.Context(), partitions, 1, nil, names...)
	check(c.t, err)
	check(c.t, created.Error())
	c.awaitMetadata()
}

// awaitMetadata waits until all nodes have what is committed now, by a topic that is created later.
func (c *cluster) awaitMetadata() {
	c.t.Helper()
	marker := fmt.Sprint("marker-", time.Now().UnixNano())
	_, err := kadm.NewClient(c.root).CreateTopic(c.t.Context(), 1, 1, nil, marker)
	check(c.t, err)
	for _, node := range c.nodes {
		conn := connect(c.t, node.Addr()).SeedBrokers()[0]
		testnode.Await(c.t, "the metadata", func() bool { return describe(c.t, conn, marker) == nil })
	}
}

// describe returns the error of a topic's metadata, which the broker decides on.
func describe(t *testing.T, conn kmsg.Requestor, topic string) error {
	t.Helper()
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(t.Context(), conn)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// create returns the error of creating a topic as a dry run, which the controller decides on.
func create(t *testing.T, conn kmsg.Requestor, topic string) error {
	t.Helper()
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}}
	resp, err := req.RequestWith(t.Context(), conn)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// A browser keeps cookies, and follows redirects.
type browser struct {
	t *testing.T
	*http.Client
	bearer string // its token, if it is a program
}

func newBrowser(t *testing.T) *browser {
	jar, err := cookiejar.New(nil)
	check(t, err)
	return &browser{t: t, Client: &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}}
}

// open sends a request as a page of the same site would. The response ends with the test.
func (b *browser) open(method, address, contentType, body string) *http.Response {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*time.Minute)
	b.t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	check(b.t, err)
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	if b.bearer != "" {
		req.Header.Set("Authorization", "Bearer "+b.bearer)
	} else {
		req.Header.Set("User-Agent", "Mozilla/5.0")
	}
	if method == http.MethodPost && (b.bearer == "" || strings.HasPrefix(req.URL.Path, "/api/")) { // the registry refuses pages
		req.Header.Set("Origin", req.URL.Scheme+"://"+req.URL.Host)
	}
	resp, err := b.Do(req)
	check(b.t, err)
	return resp
}

// A page is a whole response.
type page struct {
	status         int
	text, location string
	path           string // after the redirects
}

func (b *browser) read(resp *http.Response) page {
	b.t.Helper()
	text, err := io.ReadAll(resp.Body)
	check(b.t, err)
	check(b.t, resp.Body.Close())
	return page{resp.StatusCode, string(text), resp.Header.Get("Location"), resp.Request.URL.Path}
}

func (b *browser) get(address string) page {
	b.t.Helper()
	return b.read(b.open(http.MethodGet, address, "", ""))
}

func (b *browser) post(address, json string) page {
	b.t.Helper()
	return b.read(b.open(http.MethodPost, address, "application/json", json))
}

// begin begins a sign-in that is to lead to next, and returns the provider's URL.
func (b *browser) begin(site, next string) string {
	b.t.Helper()
	b.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	defer func() { b.CheckRedirect = nil }()
	return b.get(site+"/sign-in?next="+next).want(b.t, http.StatusSeeOther, "").location
}

// copy returns another browser with the cookies that this one has for a site now.
func (b *browser) copy(site string) *browser {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, site, nil)
	check(b.t, err)
	other := newBrowser(b.t)
	other.Transport = b.Transport
	other.Jar.SetCookies(req.URL, b.Jar.Cookies(req.URL))
	return other
}

func (p page) want(t *testing.T, status int, text string) page {
	t.Helper()
	if p.status != status || !strings.Contains(p.text, text) {
		t.Fatalf("%s: status %d, want %d and %q: %.1500s", p.path, p.status, status, text, p.text)
	}
	return p
}
