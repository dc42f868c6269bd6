//go:build signin

package signin

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/console/pages"
	"ottla/test/authority"
	"ottla/test/testenv"
)

// behindProxy are the settings of nodes that startNginx is in front of.
var behindProxy = map[string]string{"ottla.console.trusted.proxies": "127.0.0.1"}

// startNginx runs the guide's block in front of two nodes. It returns a function that makes
// browsers which trust its certificate.
func startNginx(t *testing.T, c *cluster, address string) func() *browser {
	t.Helper()
	check(t, testenv.Debian(t.Context(), "nginx"))
	guide, err := os.ReadFile("../../docs/howto/console.md")
	check(t, err)
	_, block, _ := strings.Cut(string(guide), "```nginx\n")
	block, _, _ = strings.Cut(block, "```")
	dir, ca := t.TempDir(), authority.New(t)
	pem := filepath.Join(dir, "console.pem")
	check(t, os.WriteFile(pem, []byte(ca.Sign(authority.Subject{Name: "console", Hosts: []string{"127.0.0.1"}})), 0o600))
	for old, replacement := range map[string]string{
		"kafka-1:9644": strings.TrimPrefix(c.nodes[0].ConsoleURL(), "http://"), "kafka-2:9644": strings.TrimPrefix(c.nodes[1].ConsoleURL(), "http://"),
		"listen 443": "listen " + address, "kafka.example.com": "localhost", "/etc/nginx/console.crt": pem, "/etc/nginx/console.key": pem,
	} {
		if !strings.Contains(block, old) {
			t.Fatalf("the guide's block lacks %s", old)
		}
		block = strings.ReplaceAll(block, old, replacement)
	}
	conf := "daemon off; master_process off; pid pid; error_log stderr; events {}\nhttp {\naccess_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += kind + "_temp_path " + kind + ";\n"
	}
	check(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf+block+"}\n"), 0o600))
	serve(t, exec.CommandContext(t.Context(), "/usr/sbin/nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr"), address)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.PEM))
	return func() *browser {
		b := newBrowser(t)
		b.Transport = &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}
		return b
	}
}

// TestNginx: with the guide's block and nginx's default limits, on another port than 443, a user
// with 400 groups signs in, changes something, and continues the live view of a wide topic while
// the nodes have hundreds of idle connections.
func TestNginx(t *testing.T) {
	p, address := startProvider(t), fmt.Sprint("127.0.0.1:", freePorts(t, 1)[0])
	c, site := startCluster(t, 2, p.issuer, behindProxy), "https://"+address
	b := startNginx(t, c, address)()
	c.fillShop()
	groups := []string{"shop"}
	for i := range 399 {
		groups = append(groups, fmt.Sprintf("%036d", i))
	}
	p.setUser(person("vera", groups...))
	for range 30 {
		b.begin(site, "/brokers")
	}
	b.get(b.begin(site, "/api/v1/visitor")).want(t, http.StatusOK, `"groups":["shop"]`)
	topic := site + "/api/v1/topics/shop.orders"
	b.post(topic+"/records", `{"value":"missed"}`).want(t, http.StatusOK, "")

	position := pages.Position{0: 0}
	for partition := range int32(5000) {
		position[partition+1] = 1_000_000_000 + int64(partition)
	}
	b.get(topic+"/records?after="+position.String()).want(t, http.StatusRequestURITooLong, "nginx")
	live := bufio.NewScanner(b.open(http.MethodPost, topic+"/read", "text/plain", position.String()).Body)
	awaitValue := func(value string) {
		t.Helper()
		for live.Scan() {
			if strings.Contains(live.Text(), `"value":"`+value+`"`) {
				return
			}
		}
		t.Fatalf("the live view has ended before %q: %v", value, live.Err())
	}
	awaitValue("missed")
	for i := range 640 {
		conn, err := net.Dial("tcp", strings.TrimPrefix(c.nodes[i%2].ConsoleURL(), "http://"))
		check(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		_, err = fmt.Fprint(conn, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
		check(t, err)
		_, err = bufio.NewReader(conn).ReadString('\n')
		check(t, err)
	}
	check(t, c.root.ProduceSync(t.Context(), &kgo.Record{Topic: "shop.orders", Value: []byte("later")}).FirstErr())
	awaitValue("later")
	b.post(site+"/sign-out", "").want(t, http.StatusNoContent, "")
}
