//go:build kubernetes

package deploy

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rclone/gofakes3"
	"github.com/rclone/gofakes3/s3mem"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/test/authority"
)

// TestClusterSecured installs the chart and secures it. It then disturbs the cluster while
// producers outside of it write with acks=all. At the end each acknowledged record is there once,
// in its order.
func TestClusterSecured(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		c.upgrade()
		c.createTopic()
		s := secure(c)
		alice := s.createUser("alice").AsSha512Mechanism()
		c.ottla("acl", "create", "--allow-principal", "alice", "--operation", "read", "--operation", "write", "--topic", topic)
		c.ottla("config", "set", "topic", topic, "remote.storage.enable=true", "segment.ms=30000")
		w := newWriters(c)
		// When a broker dies during a handshake, a proxy before it closes the connection. By
		// default franz-go takes that for a mismatch of protocols, and fails the records.
		w.start(append(s.access(nodePort, alice), kgo.AlwaysRetryEOF()))
		w.within(noticeable, "unauthenticated clients are refused", s.checkRefusals)
		w.within(noticeable, "Prometheus scrapes the nodes", s.scrape)
		w.within(noticeable, "the certificates are renewed", s.renewCertificates)
		w.within(noticeable, "all pods are updated", func() { c.upgrade(`config.log\.retention\.hours=24`) })
		w.within(patience, "an upgrade to load balancers waits for a broker that is down", func() {
			c.upgradeWhileDown("external.type=LoadBalancer", "external.host=kafka-$(ORDINAL)."+domain)
			s.checkLoadBalancers(alice)
		})
		w.within(noticeable, "a node is drained", func() { c.drain(c.pod("ottla-broker-0").Spec.NodeName) })
		w.within(patience, "a broker hangs", func() { c.hang("ottla-broker-1") })
		w.within(noticeable, "a broker's volume is replaced", func() {
			c.replaceVolume("ottla-broker-2")
			c.awaitReady()
		})
		s.awaitUploads()
		w.check()
	})
}

const (
	domain    = "example.test"       // of load balancers and TLSRoutes
	nodePort  = firstNode + ":30100" // to bootstrap from
	accessKey = "KEYFROMTHESECRET"
	// nodePassword has what a shell, Kubernetes or ottla might expand.
	nodePassword = "n0de $(POD) ${env:HOME};"
)

// A securedCluster has TLS, SASL, ACLs, access from outside and tiered storage.
type securedCluster struct {
	*cluster
	inside, outside *authority.Authority     // of tls.secret and external.tlsSecret
	resolve         func(host string) string // the address of a host in domain; empty if it has none
	uploads         atomic.Int64             // of segments, signed with accessKey
}

var asAdmin = plain.Auth{User: "admin", Pass: "adm1n"}.AsMechanism()

// newSecured creates the Secrets with the certificates and the passwords.
func newSecured(c *cluster) *securedCluster {
	c.t.Helper()
	s := &securedCluster{cluster: c, inside: authority.New(c.t), outside: authority.New(c.t), resolve: c.loadBalancers()}
	s.issueCertificates(time.Time{})
	c.putSecret("ottla-auth", map[string]string{"admin-password": "adm1n\n", "node-password": nodePassword})
	return s
}

// secure changes a running cluster as the manual says.
func secure(c *cluster) *securedCluster {
	c.t.Helper()
	s := newSecured(c)
	c.putSecret("s3", map[string]string{"AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true"})
	c.beginUpgrade("tls.secret=ottla-tls", "auth.secret=ottla-auth", "external.type=NodePort", "external.tlsSecret=ottla-external",
		"tieredStorage.url=s3://bucket/ottla?endpoint="+s.startStore(), "envFrom[0].secretRef.name=s3",
		"env[0].name=AWS_REGION", "env[0].value=eu-central-1", `serviceAccount.annotations.example\.test/role=ottla`,
		`config.rlmm\.config\.remote\.log\.metadata\.topic\.num\.partitions=3`)
	c.deletePods("pod", "-l", "app.kubernetes.io/instance=ottla")
	c.awaitReady()
	return s
}

// issueCertificates writes the TLS Secrets, as cert-manager does.
func (s *securedCluster) issueCertificates(expires time.Time) {
	s.t.Helper()
	put := func(name string, a *authority.Authority, hosts ...string) {
		key, certificate := a.SignApart(authority.Subject{Name: "ottla", Hosts: hosts, Expires: expires})
		s.putSecret(name, map[string]string{"tls.key": key, "tls.crt": certificate, "ca.crt": a.PEM})
	}
	put("ottla-tls", s.inside, "ottla.default.svc", "*.ottla-nodes.default.svc")
	put("ottla-external", s.outside, firstNode, "10.240.0.12", "10.240.0.13", "*."+domain)
}

// startStore starts an S3 server with one bucket, and returns its URL.
func (s *securedCluster) startStore() string {
	buckets := s3mem.New()
	if err := buckets.CreateBucket(s.t.Context(), "bucket"); err != nil {
		s.t.Fatal(err)
	}
	service := gofakes3.New(buckets).Server()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); q.Get("delimiter") == "" { // the service would take it for one
			q.Del("delimiter")
			r.URL.RawQuery = q.Encode()
		}
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, topic) && strings.Contains(r.Header.Get("Authorization"), accessKey) {
			s.uploads.Add(1)
		}
		service.ServeHTTP(w, r)
	}))
	listener, err := net.Listen("tcp", controlPlane+":0")
	s.must(errors.Join(err, server.Listener.Close()))
	server.Listener = listener
	server.Start()
	s.t.Cleanup(server.Close)
	return server.URL
}

func (s *securedCluster) awaitUploads() {
	await(s.t, "a broker uploads a segment with the keys of the Secret", func() error {
		if s.uploads.Load() == 0 {
			return errors.New("none has")
		}
		return nil
	})
}

// createUser creates a SCRAM user without permissions.
func (s *securedCluster) createUser(name string) scram.Auth {
	s.t.Helper()
	properties := s.ottla("user", "create", name)
	password := regexp.MustCompile(`password="([^"]+)"`).FindSubmatch(properties)
	if password == nil {
		s.t.Fatalf("no password in\n%s", properties)
	}
	return scram.Auth{User: name, Pass: string(password[1])}
}

func trusting(a *authority.Authority, host string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(a.PEM))
	return &tls.Config{RootCAs: roots, ServerName: host}
}

// dialOutside connects with TLS as a client outside the cluster does. It resolves the names of load
// balancers, and none of the cluster's.
func (s *securedCluster) dialOutside(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ip := host
	if strings.HasSuffix(host, domain) {
		ip = s.resolve(host)
	}
	if net.ParseIP(ip) == nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}}
	}
	// The kernel accepts connections for a hung broker, so only a timeout ends the handshake.
	// franz-go applies its own only to its own dialer.
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second}, Config: trusting(s.outside, host)}
	return dialer.DialContext(ctx, network, net.JoinHostPort(ip, port))
}

// loadBalancers returns a function that resolves kafka-NAME.example.test to the load balancer of
// the Service ottla-external-NAME. It gives the Service that address first, as a cloud's controller
// does, and kube-proxy then forwards it.
func (c *cluster) loadBalancers() func(host string) string {
	var assigned sync.Map
	return func(host string) string {
		name := strings.TrimSuffix(strings.TrimPrefix(host, "kafka-"), "."+domain)
		ip := "10.243.0.1" + strings.TrimPrefix(name, "bootstrap")
		if _, known := assigned.Load(name); known {
			return ip
		}
		status := fmt.Sprintf(`{"status": {"loadBalancer": {"ingress": [{"ip": %q}]}}}`, ip)
		if _, err := c.tryKubectl(nil, "patch", "service/ottla-external-"+name, "--subresource", "status", "--patch", status); err != nil {
			return "" // clients retry
		}
		assigned.Store(name, true)
		return ip
	}
}

// access returns the options of a client outside the cluster.
func (s *securedCluster) access(bootstrap string, login ...sasl.Mechanism) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(bootstrap), kgo.Dialer(s.dialOutside), kgo.SASL(login...)}
}

// describe returns what a new client outside the cluster is told about the topic.
func (s *securedCluster) describe(bootstrap string, login ...sasl.Mechanism) (kadm.Metadata, error) {
	cl, err := kgo.NewClient(append(s.access(bootstrap, login...), kgo.RequestRetries(0))...)
	if err != nil {
		return kadm.Metadata{}, err
	}
	defer cl.Close()
	return kadm.NewClient(cl).Metadata(s.t.Context(), topic)
}

// checkRefusals shows that the external listener admits admin, and no client without a password or
// an ACL.
func (s *securedCluster) checkRefusals() {
	s.t.Helper()
	for _, c := range []struct {
		who   string
		login sasl.Mechanism
		want  error
	}{
		{"admin", asAdmin, nil},
		{"admin with a wrong password", plain.Auth{User: "admin", Pass: "wrong"}.AsMechanism(), kerr.SaslAuthenticationFailed},
		{"the nodes' user", plain.Auth{User: "node", Pass: nodePassword}.AsMechanism(), kerr.SaslAuthenticationFailed},
		{"a user without ACLs", s.createUser("bob").AsSha512Mechanism(), kerr.TopicAuthorizationFailed},
	} {
		await(s.t, fmt.Sprintf("%s gets the error %v", c.who, c.want), func() error {
			if _, err := s.describe(nodePort, c.login); !errors.Is(err, c.want) {
				return errors.Join(errors.New("the result is another"), err)
			}
			return nil
		})
	}
	if _, err := s.describe(nodePort); err == nil {
		s.t.Error("a client without SASL gets metadata")
	}
}

// checkLoadBalancers shows that the bootstrap load balancer leads to those of the brokers, and that
// each of them forwards. A load balancer gets its address at the first connection, which hangs if
// it comes before kube-proxy's rule. After this check no producer makes a first one.
func (s *securedCluster) checkLoadBalancers(login sasl.Mechanism) {
	s.t.Helper()
	await(s.t, "the brokers advertise their load balancers", func() error {
		metadata, err := s.describe("kafka-bootstrap."+domain+":9094", login)
		if err != nil || len(metadata.Brokers) != 3 {
			return errors.Join(fmt.Errorf("brokers %v", metadata.Brokers), err)
		}
		for _, b := range metadata.Brokers {
			if b.Host != fmt.Sprintf("kafka-%d.%s", b.NodeID, domain) || b.Port != 9094 {
				return fmt.Errorf("%+v", b)
			}
		}
		return nil
	})
	for id := range 3 {
		address := fmt.Sprintf("kafka-%d.%s:9094", id, domain)
		await(s.t, address+" forwards", func() error {
			_, err := s.describe(address, login)
			return err
		})
	}
}

// scrape reads the metrics of a broker and of a controller as the PodMonitor has Prometheus do. It
// also asks their consoles for the topics, which they have to ask a broker for.
func (s *securedCluster) scrape() {
	s.t.Helper()
	user := s.createUser("prometheus")
	s.ottla("acl", "create", "--allow-principal", user.User, "--operation", "describe", "--cluster", "--topic", "*", "--group", "*")
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: trusting(s.inside, "ottla.default.svc"), DisableKeepAlives: true}}
	for _, name := range []string{"ottla-broker-1", "ottla-controller-1"} {
		for path, want := range map[string]string{"/metrics": "ottla_build_info", "/api/v1/topics": topic} {
			url := fmt.Sprintf("https://%s:%s@%s:9645%s", user.User, user.Pass, s.pod(name).Status.PodIP, path)
			await(s.t, name+" serves "+path, func() error {
				response, err := client.Get(url)
				if err != nil {
					return err
				}
				body, err := io.ReadAll(response.Body)
				if err == nil && !bytes.Contains(body, []byte(want)) {
					err = fmt.Errorf("%s: %s", response.Status, body)
				}
				return errors.Join(err, response.Body.Close())
			})
		}
	}
}

// renewCertificates replaces the TLS Secrets, and waits until the same processes as before present
// the new certificates on all kinds of listeners.
func (s *securedCluster) renewCertificates() {
	s.t.Helper()
	expires := time.Date(2099, 1, 1, 0, 0, 0, 0, time.UTC)
	broker, controller := s.process("ottla-broker-1"), s.process("ottla-controller-1")
	s.issueCertificates(expires)
	for address, config := range map[string]*tls.Config{
		s.pod("ottla-broker-1").Status.PodIP + ":9092":     trusting(s.inside, "ottla.default.svc"),
		s.pod("ottla-controller-1").Status.PodIP + ":9093": trusting(s.inside, "ottla.default.svc"),
		firstNode + ":30102":                               trusting(s.outside, firstNode),
	} {
		await(s.t, address+" presents the new certificate", func() error {
			conn, err := tls.Dial("tcp", address, config)
			if err != nil {
				return err
			}
			if got := conn.ConnectionState().PeerCertificates[0].NotAfter; !got.Equal(expires) {
				err = fmt.Errorf("its certificate expires at %v", got)
			}
			return errors.Join(err, conn.Close())
		})
	}
	if s.process("ottla-broker-1") != broker || s.process("ottla-controller-1") != controller {
		s.t.Error("a node was restarted")
	}
}
