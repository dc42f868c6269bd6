//go:build slow

package acceptance

import (
	"cmp"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla"
	"ottla/internal/protocol"
	"ottla/test/authority"
	"ottla/test/testenv"
)

// An attempt is how far an intruder has got with a login when it sends its request.
type attempt struct {
	name      string
	mechanism string            // of SaslHandshake; empty for none
	message   string            // of SaslAuthenticate; empty for none
	fails     bool              // the message ends the login
	answered  map[string]string // the APIs that are answered, and with what; any other closes the connection
}

var duringLogin = map[string]string{"SaslAuthenticate": "SASL_AUTHENTICATION_FAILED", "ApiVersions": "ILLEGAL_SASL_STATE"}

// attempts has what Apache Kafka 4.4 does. In the middle of a login it says of every request that
// it comes too early (ILLEGAL_SASL_STATE) before it closes the connection. For that it has to
// decode whatever a stranger sends; ottla does so for ApiVersions only.
var attempts = []attempt{
	{name: "without a login", answered: map[string]string{"ApiVersions": none, "SaslHandshake": "UNSUPPORTED_SASL_MECHANISM"}},
	{name: "after SaslHandshake", mechanism: "PLAIN", answered: duringLogin},
	{name: "within a login", mechanism: "SCRAM-SHA-256", message: "n,,n=alice,r=1", answered: duringLogin},
	{name: "after a wrong password", mechanism: "PLAIN", message: "\x00alice\x00b", fails: true},
}

// fourListeners returns the settings of a closed cluster with a listener of each kind: for clients
// without and with TLS, for brokers, and for controllers.
func fourListeners(t *testing.T) map[string]string {
	properties := closedProperties()
	delete(properties, "listener.name.clients.plain.connections.max.reauth.ms")
	maps.Copy(properties, authority.New(t).Settings(authority.Subject{Name: "node"}))
	maps.Copy(properties, map[string]string{
		"listeners":                                    "CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0,SECURE://127.0.0.1:0,BROKERS://127.0.0.1:0",
		"listener.security.protocol.map":               "CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,SECURE:SASL_SSL,BROKERS:SASL_PLAINTEXT",
		"inter.broker.listener.name":                   "BROKERS",
		"listener.name.secure.plain.sasl.jaas.config":  plainLogin,
		"listener.name.brokers.plain.sasl.jaas.config": plainLogin,
		"connection.failed.authentication.delay.ms":    "0", // hundreds fail
	})
	return properties
}

// A door is a listener of the cluster under test.
type door struct {
	name   string
	kind   protocol.Listener
	addr   string
	secure bool
}

// doors returns the listeners of a cluster with the settings of fourListeners.
func (s *hidden) doors(g target) []door {
	return []door{
		{"CLIENTS", protocol.OnBroker, g.addr, false}, {"CONTROLLER", protocol.OnController, s.controller, false},
		{"SECURE", protocol.OnBroker, listenerAddr(s.t, g, "SECURE", 2), true}, {"BROKERS", protocol.OnBroker, listenerAddr(s.t, g, "BROKERS", 3), false},
	}
}

func (d door) dial(t *testing.T) *wire {
	w := dial(t, d.addr)
	if d.secure {
		w.conn = tls.Client(w.conn, &tls.Config{InsecureSkipVerify: true})
	}
	return w
}

// TestIntruder sends every request in every version to every listener of a closed cluster, as a
// client that has not logged in. It must be refused, learn nothing, and change nothing.
//
// Apache Kafka needs the same settings, and fixed ports: one after the other, in the order of
// listeners.
func TestIntruder(t *testing.T) {
	t.Parallel()
	g := underTest(t, ottla.Config{Properties: fourListeners(t)})
	s := hide(t, g, kgo.SASL(byPassword.Auth{User: "alice", Pass: "a"}.AsMechanism()))
	// Apache Kafka ends a login by SCRAM early if there is no such user.
	users, err := s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Password: "a"}})
	must(t, errors.Join(err, users.Error()))
	before := s.look()
	for _, l := range s.doors(g) {
		for _, a := range attempts {
			if a.mechanism == "SCRAM-SHA-256" && l.kind == protocol.OnController {
				continue // it offers PLAIN only
			}
			for key := range int16(128) {
				api, ok := protocol.Lookup(key)
				if !ok || api.Listeners&l.kind == 0 {
					continue
				}
				want := cmp.Or(a.answered[api.Name], closed)
				for version := api.Max; version >= api.Min; version -= int16(testenv.Stride(13)) {
					for variant, req := range s.requests(key, version) {
						if variant != "" {
							continue // it differs in what nobody may look at
						}
						w := l.dial(t)
						got := s.intrude(w, a, req)
						if g.apache && a.mechanism != "" && want == closed && got != closed {
							_, err := w.read()
							got = words(err)
						}
						w.conn.Close()
						if got != want {
							t.Errorf("%s, %s: %s v%d: got %s, want %s", l.name, a.name, api.Name, version, got, want)
						}
					}
				}
			}
		}
	}
	equal(t, "what the administrator sees afterwards", s.look(), before)
}

// listenerAddr returns the address of a listener. At Apache Kafka its port is so far behind the
// first.
func listenerAddr(t *testing.T, g target, name string, behind int) string {
	if !g.apache {
		return g.broker.ListenerAddr(name)
	}
	host, port, err := net.SplitHostPort(g.addr)
	must(t, err)
	n, err := strconv.Atoi(port)
	must(t, err)
	return net.JoinHostPort(host, strconv.Itoa(n+behind))
}

// intrude sends a request in the middle of a login, and returns the errors in the answer.
func (s *hidden) intrude(w *wire, a attempt, req kmsg.Request) string {
	s.t.Helper()
	if a.mechanism != "" {
		shake := kmsg.NewPtrSASLHandshakeRequest()
		shake.Version, shake.Mechanism = 1, a.mechanism
		call[*kmsg.SASLHandshakeResponse](w, shake)
	}
	login := kmsg.NewPtrSASLAuthenticateRequest()
	login.Version, login.SASLAuthBytes = 2, []byte(a.message)
	if a.fails {
		// The request has to be there before the connection ends. That end may overtake the answer
		// to the login.
		w.send(login)
		w.send(req)
		if _, err := w.read(); err != nil {
			return err.Error()
		}
	} else {
		if a.message != "" {
			if resp := call[*kmsg.SASLAuthenticateResponse](w, login); resp.ErrorCode != 0 {
				s.t.Fatalf("%s: %s", a.name, errorName(resp.ErrorCode))
			}
		}
		w.send(req)
	}
	resp, err := w.receive(req)
	if err != nil {
		return err.Error()
	}
	return s.judge(req, resp)
}
