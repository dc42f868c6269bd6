package clientconfig

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/auth/certs"
	"ottla/test/authority"
)

func portable(t *testing.T, s Sources) map[string]string {
	t.Helper()
	properties, err := load(t, s).Portable()
	if err != nil {
		t.Fatalf("%q: %v", s.Properties, err)
	}
	return properties
}

// dialTo returns a DialFunc that connects to one address, whichever is asked for.
func dialTo(address string) DialFunc {
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
}

// brokerClient returns the client that a broker makes of properties. All its connections go to one
// address.
func brokerClient(t *testing.T, seed, address string, properties map[string]string) *kgo.Client {
	t.Helper()
	seeds, opts, err := Connect(seed, properties, dialTo(address))
	if err != nil {
		t.Fatal(err)
	}
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seeds...))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// firstMessage returns the first SASL message of a broker with these properties.
func firstMessage(t *testing.T, properties map[string]string) string {
	t.Helper()
	mechanism := brokerClient(t, "unused.invalid", "", properties).OptValue(kgo.SASL).([]kafka.Mechanism)[0]
	_, first, err := mechanism.Authenticate(t.Context(), "unused.invalid:9092")
	if err != nil {
		t.Fatal(err)
	}
	return string(first)
}

func TestPortableHasOnlyWhatTheProtocolUses(t *testing.T) {
	got := portable(t, Sources{Env: []string{"PASSWORD=pw"}, Properties: strings.Fields(`bootstrap.servers=a:1 acks=1 client.id=me
		security.protocol=SASL_PLAINTEXT sasl.mechanisms=PLAIN sasl.username=ada sasl.password=${env:PASSWORD}
		ssl.keystore.location=/missing https.ca.location=/missing sasl.oauthbearer.client.secret=other basic.auth.user.info=u:s`)})
	want := map[string]string{
		"client.id": "me", "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required password="pw" username="ada";`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestPortableKeepsAnyPassword(t *testing.T) {
	jaas := *file(t, `KafkaClient { PlainLoginModule required username="ada" password="${pw}"; };`)
	for _, password := range []string{`a"b\n;c\`, "${env:HOME}", "pä//ss/*"} {
		got := firstMessage(t, portable(t, Sources{
			Properties: []string{"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN"},
			Env:        []string{"KAFKA_OPTS=-Dpw=" + password + " -Djava.security.auth.login.config=" + jaas},
		}))
		if want := "\x00ada\x00" + password; got != want {
			t.Errorf("sends %q, want %q", got, want)
		}
	}
}

// TestPortableStores connects with each kind of store to a server that requires a certificate.
func TestPortableStores(t *testing.T) {
	const dir = "../auth/certs/testdata/"
	server, err := certs.Load(certs.Settings{"ssl.keystore.location": dir + "plain.pem", "ssl.truststore.location": dir + "ca.pem", "ssl.client.auth": "required"})
	if err != nil {
		t.Fatal(err)
	}
	for _, stores := range [][2]string{{"keytool.jks", "trust.jks"}, {"openssl.p12", "trust.p12"}, {"encrypted.pem", "ca.pem"}} {
		properties := portable(t, Sources{Properties: []string{
			"security.protocol=SSL", "ssl.endpoint.identification.algorithm=",
			"ssl.keystore.location=" + dir + stores[0], "ssl.keystore.password=changeit",
			"ssl.truststore.location=" + dir + stores[1], "ssl.truststore.password=changeit",
		}})
		want := strings.Fields("security.protocol ssl.endpoint.identification.algorithm ssl.keystore.certificate.chain ssl.keystore.key ssl.truststore.certificates")
		if diff := cmp.Diff(want, slices.Sorted(maps.Keys(properties))); diff != "" {
			t.Error(diff)
		}
		dial := brokerClient(t, "other.invalid", serveUserName(t, server), properties).OptValue(kgo.Dialer).(DialFunc)
		conn, err := dial(t.Context(), "tcp", "other.invalid:9092")
		if err != nil {
			t.Fatalf("%s: %v", stores, err)
		}
		if user, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(user), "CN=broker-1.example.com") {
			t.Errorf("%s: the server saw %q, %v", stores, user, err)
		}
		if err := conn.Close(); err != nil {
			t.Log(err) // the server has closed first
		}
	}
}

// TestPortableTokenEndpoint gets tokens from an issuer with a private CA, after the files are gone.
func TestPortableTokenEndpoint(t *testing.T) {
	ca := authority.New(t)
	store, err := certs.Load(ca.Settings(authority.Subject{Name: "issuer", Hosts: []string{"127.0.0.1"}}))
	if err != nil {
		t.Fatal(err)
	}
	issuer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		if _, err := fmt.Fprintf(w, `{"access_token":"%s.%s.%d"}`, id, secret, strings.Count(r.FormValue("client_assertion"), ".")); err != nil {
			t.Error(err)
		}
	}))
	issuer.TLS, issuer.Config.ErrorLog = &tls.Config{Certificates: store.Certificates()}, log.New(io.Discard, "", 0)
	issuer.StartTLS()
	defer issuer.Close()
	key, _ := ca.SignApart(authority.Subject{Name: "ada"})
	for credentials, want := range map[string]string{
		"sasl.oauthbearer.client.id=ada sasl.oauthbearer.client.secret=s sasl.oauthbearer.extensions=pool=7":      "Bearer ada.s.0\x01pool=7",
		"sasl.oauthbearer.assertion.algorithm=ES256 sasl.oauthbearer.assertion.private.key.file=" + *file(t, key): "Bearer ..2",
	} {
		trusted := *file(t, ca.PEM)
		properties := portable(t, Sources{Properties: append(strings.Fields(credentials), "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER",
			"sasl.oauthbearer.token.endpoint.url="+issuer.URL, "https.ca.location="+trusted)})
		if err := os.Remove(trusted); err != nil {
			t.Fatal(err)
		}
		if got := firstMessage(t, properties); !strings.Contains(got, want) {
			t.Errorf("sends %q, want %q", got, want)
		}
	}
}

func TestPortableRefusals(t *testing.T) {
	const oauth = "security.protocol=SASL_SSL sasl.mechanism=OAUTHBEARER sasl.oauthbearer.token.endpoint.url="
	for properties, want := range map[string]string{
		oauth + "file:///token": "must begin with https://",
		oauth + "https://issuer.invalid sasl.oauthbearer.assertion.file=/jwt":        "use a client secret or a private key",
		oauth + "https://issuer.invalid sasl.oauthbearer.assertion.template.file=/t": "assertion.claim.iss",
		oauth + "https://issuer.invalid":                                             "needs client credentials",
		"security.protocol=SSL ssl.truststore.location=/missing":                     "ssl.truststore.location",
		"security.protocl=SSL":                           "did you mean security.protocol?",
		"security.protocol=TLS":                          "choose PLAINTEXT, SSL",
		"security.protocol=SASL_SSL sasl.mechanism=NTLM": "does not support this mechanism",
	} {
		_, err := load(t, Sources{Properties: strings.Fields(properties)}).Portable()
		wantError(t, err, want)
	}
}

// TestConnectReadsNothingOfTheBroker gives Connect what Portable never returns.
func TestConnectReadsNothingOfTheBroker(t *testing.T) {
	path := filepath.ToSlash(*file(t, "key=of-the-broker"))
	t.Setenv("BROKER_SECRET", "of-the-broker")
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+*file(t, `KafkaClient { PlainLoginModule required username="broker" password="of-the-broker"; };`))
	const secret, module = "sasl.oauthbearer.client.secret", "sasl.jaas.config"
	for _, test := range []struct{ key, value, want string }{
		{"ssl.keystore.location", path, "names a file"},
		{"SSL.CA.Location", path, "names a file"},
		{"ssl.key.location", path, "names a file"},
		{"https.ca.location", path, "names a file"},
		{"sasl.oauthbearer.assertion.file", path, "names a file"},
		{"sasl.oauthbearer.assertion.private.key.file", path, "names a file"},
		{"sasl.oauthbearer.assertion.jwt.template.file", path, "names a file"},
		{"sasl.oauthbearer.token.endpoint.url", "FILE://" + path, "must begin with https://"},
		{secret, "${env:BROKER_SECRET}", "does not resolve"},
		{secret, "a${file:" + path + ":key}", "does not resolve"},
		{"sasl.oauthbearer.token.endpoint.url", "https://issuer.invalid/${env:BROKER_SECRET}", "does not resolve"},
		{module, `M required ssl.keystore.location="` + path + `";`, "option ssl.keystore.location of the login module names a file"},
		{module, `M required awsProfileName="admin";`, "awsProfileName of the login module names a profile"},
		{"sasl.mechanism", "PLAIN", "has no username"},
	} {
		properties := map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER"}
		properties[test.key] = test.value
		_, _, err := Connect("source.invalid:9092", properties, nil)
		wantError(t, err, test.want)
		if err != nil && strings.Contains(err.Error(), "of-the-broker") {
			t.Errorf("the error has the secret: %v", err)
		}
	}
}
