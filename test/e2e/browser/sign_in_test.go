//go:build browser

package browser

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/test/testenv"
)

// startProvider runs npm's oidc-provider until the test ends, and returns its issuer URL.
func startProvider(t *testing.T, redirect string) string {
	t.Helper()
	check(t, testenv.Debian(t.Context(), "nodejs", "npm"))
	const version = "oidc-provider@9.17.0"
	dir, err := testenv.Dir("oidc-provider", []byte(version), func(dir string) error {
		return testenv.Run(exec.Command("npm", "install", "--silent", "--no-fund", "--no-audit", "--ignore-scripts", "--prefix", dir, version))
	})
	check(t, err)
	cmd := exec.Command("node", "testdata/provider.mjs", filepath.Join(dir, "node_modules/oidc-provider/lib/index.js"), redirect)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		check(t, in.Close())
		check(t, cmd.Wait())
	})
	issuer, err := bufio.NewReader(out).ReadString('\n')
	check(t, err)
	return strings.TrimSpace(issuer)
}

// ingressTo returns a proxy that keeps the Host header. One node begins a sign-in, the second
// completes it, and the third serves the pages.
func ingressTo(brokers []*ottla.Broker) http.Handler {
	return &httputil.ReverseProxy{Transport: &http.Transport{DisableKeepAlives: true}, ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		node := map[string]int{"/sign-in": 1, "/sign-in/callback": 2}[r.In.URL.Path]
		r.Out.URL.Scheme, r.Out.URL.Host = "http", strings.TrimPrefix(brokers[node].ConsoleURL(), "http://")
		r.SetXForwarded()
	}}
}

// fillTeams lets vera read and write the topics of the shop, of which one has a schema. The user
// ops has a password.
func fillTeams(t *testing.T, b *ottla.Broker) {
	t.Helper()
	client := connect(t, b.Addr(), admin.ClientOptions(ottla.Version)...)
	_, err := admin.New(client, time.Minute).CreateACLs(t.Context(), []admin.ACL{
		{Permission: "ALLOW", Principal: "User:vera@example.test", Operation: "ALL", Type: "TOPIC", Resource: "shop.", Pattern: "PREFIXED", Host: "*"}})
	check(t, err)
	_, err = admin.New(client, time.Minute).SetPassword(t.Context(), "ops", "secret")
	check(t, err)
	_, err = kadm.NewClient(client).CreateTopics(t.Context(), 1, 3, nil, "shop.orders", "salaries")
	check(t, err)
	_, err = schemas.BuiltIn(client, time.Minute).Register(t.Context(), "shop.orders-value", schemas.Content{Text: `{"type":"record","name":"Order","fields":[{"name":"buyer","type":"string"}]}`}, false)
	check(t, err)
}

// TestBrowserSignIn: users sign in at an independent provider, through a proxy that ends TLS in
// front of three nodes. They act under their ACLs, and sign out.
func TestBrowserSignIn(t *testing.T) {
	ingress := httptest.NewUnstartedServer(nil)
	site := "https://" + strings.Replace(ingress.Listener.Addr().String(), "127.0.0.1", "console.test", 1)
	brokers := startCluster(t, map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS;User:root@example.test",
		"ottla.schema.registry.listener": "127.0.0.1:0", "ottla.console.cluster.name": "production",
		"ottla.console.hosts": "console.test", "ottla.console.trusted.proxies": "127.0.0.1",
		"ottla.console.oidc.issuer": startProvider(t, site+"/sign-in/callback"), "ottla.console.oidc.user.claim": "email",
		"ottla.console.oidc.client.id": "console", "ottla.console.oidc.client.secret": "secret", "ottla.console.session.secret": strings.Repeat("s", 32),
	})
	ingress.Config.Handler, ingress.Config.ErrorLog = ingressTo(brokers), log.New(io.Discard, "", 0)
	ingress.StartTLS()
	t.Cleanup(ingress.Close)
	fillTeams(t, brokers[0])
	ctx := browse(t, site, chromedp.Flag("host-resolver-rules", "MAP console.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("ignore-certificate-errors", true))
	wide := chromedp.EmulateViewport(1280, 900)
	signIn := func(user, shows string) {
		t.Helper()
		do(t, ctx, wide, chromedp.Click(chromedp.CSS("a.button")), waitFor("Who are you?"), fill("login", user), chromedp.Click(chromedp.CSS("button")), waitFor(shows))
	}
	status := func(path string) string { return fmt.Sprintf(`fetch('/api/v1%s').then(r => String(r.status))`, path) }

	look(t, ctx, site, "This console requires you to sign in.", "sign-in")
	signIn("vera", "1 topic")
	expect(ctx, t, `[location.pathname, document.title, document.cookie].join()`, "/topics,Topics · production · ottla,")
	expect(ctx, t, `[...document.querySelectorAll('header nav a')].filter(a => a.offsetWidth).map(a => a.text).join()`, "Topics,Groups,Schemas,Transactions,Tables,Usage,Policies,Events,Audit")
	expect(ctx, t, status("/topics/salaries"), "403")
	inspect(t, ctx, "team-topics")

	do(t, ctx, wide, chromedp.Navigate(site+"/topics/shop.orders/records"), waitFor("Live."), tabTo("Write a record"), enter, waitForIn("#change", "Schemas"),
		fill("key", "a\u202ebc"), fill("value", `{"buyer":7}`), tabTo("Preview"), enter, waitFor("the value cannot be encoded"),
		fill("value", `{"buyer":"Ada"}`), enter, waitFor("The value is encoded by version 1 of shop.orders-value"))
	inspect(t, ctx, "team-write")
	do(t, ctx, wide, tabTo("Write it"), enter, waitForIn(".record", "Ada"))
	expect(ctx, t, `[job.records[0].value_schema.name, document.querySelector('.record .k').textContent].join()`, `Order,a\u202ebc`)

	// A hidden tab holds no live view, and misses no record.
	const hide = `Object.defineProperty(document, 'hidden', { value: %t, configurable: true }), document.dispatchEvent(new Event('visibilitychange')), String(job.source.signal.aborted)`
	expect(ctx, t, fmt.Sprintf(hide, true), "true")
	produce(t, brokers[0].Addr(), "meanwhile")
	expect(ctx, t, fmt.Sprintf(hide, false), "false")
	do(t, ctx, waitForIn(".records", "meanwhile"))

	do(t, ctx, chromedp.Click(chromedp.CSS("#sign-out")), waitFor("You have signed out."))
	expect(ctx, t, status("/topics"), "401")
	signIn("unverified", "has not verified the address") // the provider has asked again
	do(t, ctx, chromedp.Navigate(site+"/brokers"), waitFor("You have signed out."))
	signIn("root", "All 3 brokers are in service.")
	do(t, ctx, waitFor("Signed in as root@example.test"), waitForIn("[data-title=Memory]", "MiB"))
	inspect(t, ctx, "signed-in-brokers")
	expect(ctx, t, "h('p', prose('Run `a <b>`.')).innerHTML", "Run <code>a &lt;b&gt;</code>.")

	// An open page notices that another tab has signed out.
	do(t, ctx, chromedp.Evaluate[chromedp.Void](`void fetch('/sign-out', { method: 'POST' })`), waitFor("You have signed out."))

	// A password of the cluster works beside the provider. Navigate can return at the end of the
	// page's own reload, and a second one would then cancel the sign-in.
	do(t, ctx, chromedp.Navigate(strings.Replace(site, "//", "//ops:secret@", 1)+"/sign-in?with=browser&next=/icon.svg"),
		waitUntil("redirect", `location.pathname === '/icon.svg'`), chromedp.Navigate(site), waitFor("Signed in as ops"))
}

// TestProviderTokens: the registry and the metrics take the access tokens of an independent
// provider, if their audience is the broker's.
func TestProviderTokens(t *testing.T) {
	issuer := startProvider(t, "https://console.test/sign-in/callback")
	b := start(t, map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "sasl.enabled.mechanisms": "OAUTHBEARER",
		"listener.security.protocol.map":                            "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
		"sasl.oauthbearer.jwks.endpoint.url":                        issuer + "/jwks", "sasl.oauthbearer.expected.issuer": issuer, "sasl.oauthbearer.expected.audience": "urn:kafka",
		"ottla.console.listener": "127.0.0.1:0", "ottla.schema.registry.listener": "127.0.0.1:0",
	})
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for audience, want := range map[string]int{"urn:kafka": http.StatusOK, "urn:other": http.StatusUnauthorized} {
		resp, err := client.PostForm(strings.Replace(issuer, "//", "//ci:secret@", 1)+"/token", url.Values{"grant_type": {"client_credentials"}, "resource": {audience}})
		check(t, err)
		var tokens map[string]any
		check(t, json.NewDecoder(resp.Body).Decode(&tokens))
		check(t, resp.Body.Close())
		for _, address := range []string{b.SchemaRegistryURL() + "/subjects", b.ConsoleURL() + "/metrics"} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
			check(t, err)
			req.Header.Set("Authorization", "Bearer "+tokens["access_token"].(string))
			resp, err := client.Do(req)
			check(t, err)
			check(t, resp.Body.Close())
			if resp.StatusCode != want {
				t.Errorf("%s with a token for %s: status %d, want %d", address, audience, resp.StatusCode, want)
			}
		}
	}
}
