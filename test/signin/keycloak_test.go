//go:build signin

package signin

import (
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"ottla/test/testenv"
	"ottla/test/testnode"
)

const keycloakVersion = "26.4.7"

// startKeycloak runs Keycloak with testdata/realm.json, for a console at site, and returns the
// issuer. The realm leaves the groups out of ID tokens, so they come from the UserInfo endpoint.
func startKeycloak(t *testing.T, site string) string {
	t.Helper()
	check(t, testenv.Debian(t.Context(), "default-jdk-headless", "maven"))
	kc := func(dir string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "bin/kc.sh"), args...)
		cmd.Env = append(os.Environ(), "SITE="+site, "JAVA_OPTS=-Xmx768m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC")
		return cmd
	}
	dir, err := testenv.Dir("keycloak", []byte(keycloakVersion), func(dir string) error {
		for _, cmd := range []*exec.Cmd{
			exec.CommandContext(t.Context(), "mvn", "-q", "-B", "dependency:copy", "-Dartifact=org.keycloak:keycloak-quarkus-dist:"+keycloakVersion+":tar.gz", "-DoutputDirectory=."),
			exec.CommandContext(t.Context(), "tar", "--strip-components=1", "-xf", "keycloak-quarkus-dist-"+keycloakVersion+".tar.gz"),
			kc(dir, "build", "--db=dev-mem"),
		} {
			cmd.Dir = dir
			if err := testenv.Run(cmd); err != nil {
				return err
			}
		}
		return nil
	})
	check(t, err)
	check(t, os.RemoveAll(filepath.Join(dir, "data/import")))
	check(t, os.CopyFS(filepath.Join(dir, "data/import"), os.DirFS("testdata")))
	port := freePorts(t, 1)[0]
	address := fmt.Sprint("127.0.0.1:", port)
	serve(t, kc(dir, "start", "--optimized", "--import-realm", "--cache=local", "--http-enabled=true", "--http-host=127.0.0.1",
		fmt.Sprint("--http-port=", port), "--hostname=http://"+address), address)
	return "http://" + address + "/realms/staff"
}

var loginForm = regexp.MustCompile(`<form id="kc-form-login"[^>]* action="([^"]+)"`)

// logIn fills in Keycloak's form.
func (b *browser) logIn(form page, user string) page {
	b.t.Helper()
	action := loginForm.FindStringSubmatch(form.want(b.t, http.StatusOK, "kc-form-login").text)[1]
	return b.read(b.open(http.MethodPost, html.UnescapeString(action), "application/x-www-form-urlencoded", "password=secret&username="+user))
}

// TestKeycloak: users sign in at Keycloak, through nginx to two nodes. Its groups decide there and
// at an OAUTHBEARER listener.
func TestKeycloak(t *testing.T) {
	address := fmt.Sprint("127.0.0.1:", freePorts(t, 1)[0])
	site := "https://" + address
	issuer := startKeycloak(t, site)
	settings := map[string]string{
		"ottla.console.oidc.allowed.domains": "example.test", "ottla.console.oidc.allowed.groups": "shop",
		"sasl.oauthbearer.jwks.endpoint.url": issuer + "/protocol/openid-connect/certs",
	}
	maps.Copy(settings, behindProxy)
	c := startCluster(t, 2, issuer, settings)
	browse := startNginx(t, c, address)
	c.fillShop()

	for user, remedy := range map[string]string{"boss": "email.trusted", "guest": "allowed.domains", "otto": "allowed.groups"} {
		b := browse()
		b.logIn(b.get(site+"/sign-in"), user).want(t, http.StatusForbidden, "ottla.console.oidc."+remedy)
	}

	b := browse()
	first, second := b.begin(site, "/api/v1/topics/shop.orders"), b.begin(site, "/api/v1/topics/shop.payments")
	b.logIn(b.get(first), "vera").want(t, http.StatusOK, "shop.orders")
	b.get(second).want(t, http.StatusForbidden, "DESCRIBE")
	stolen := b.copy(site)
	stolen.get(site+"/api/v1/visitor").want(t, http.StatusOK, `"groups":["interns","shop"]`)
	b.post(site+"/sign-out", "").want(t, http.StatusNoContent, "")
	testnode.Await(t, "both nodes refuse the session", func() bool { // nginx takes them in turn
		first, second := stolen.get(site+"/api/v1/visitor"), stolen.get(site+"/api/v1/visitor")
		return first.status == http.StatusUnauthorized && second.status == http.StatusUnauthorized
	})
	b.get(site+"/sign-in").want(t, http.StatusOK, "kc-form-login") // though Keycloak's session lasts

	var tokens object
	grant := url.Values{"grant_type": {"password"}, "client_id": {"ottla"}, "client_secret": {"secret"}, "username": {"vera"}, "password": {"secret"}}
	resp := b.read(b.open(http.MethodPost, issuer+"/protocol/openid-connect/token", "application/x-www-form-urlencoded", grant.Encode()))
	check(t, json.Unmarshal([]byte(resp.want(t, http.StatusOK, "access_token").text), &tokens))
	expectAccess(t, "vera", c.as(bearer(tokens["access_token"].(string))), nil, denied)

	settings["ottla.console.oidc.email.trusted"], settings["ottla.console.trusted.proxies"] = "true", ""
	trusting := startCluster(t, 1, issuer, settings).nodes[0].ConsoleURL()
	b = newBrowser(t)
	b.logIn(b.get(trusting+"/sign-in?next=/api/v1/visitor"), "boss").want(t, http.StatusOK, "boss@example.test")
}
