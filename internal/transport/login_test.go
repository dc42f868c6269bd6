package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	client "github.com/twmb/franz-go/pkg/sasl"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/protocol"
)

// startWithLogins starts a server at b:9092 where each user's password is its name. A login lasts
// for the given time. The handler puts its callers' principals into the channel.
func startWithLogins(t *testing.T, lifetime time.Duration) (*fixture, <-chan auth.Principal) {
	seen := make(chan auth.Principal, 1000)
	f := start(t, func(ctx context.Context, r *Request) (Response, Pending) {
		seen <- auth.From(ctx).Principal
		return answerAll(ctx, r)
	}, nil)
	f.listenWithLogins(lifetime)
	return f, seen
}

func (f *fixture) listenWithLogins(lifetime time.Duration) {
	f.listen("b:9094", Listener{Name: "SASL", Kind: protocol.OnBroker, Logins: byName(lifetime)})
}

// byName returns logins at which each user's password is its name.
func byName(lifetime time.Duration) *Logins {
	password := func(user string) (string, bool) { return user, user != "nobody" }
	return &Logins{
		Mechanisms: func() sasl.Mechanisms {
			return sasl.Mechanisms{sasl.PLAIN: sasl.Plain(password), "OTHER": sasl.Plain(password)}
		},
		Lifetime: func(string) time.Duration { return lifetime }, MaxBytes: 1000, Delay: 100 * time.Millisecond,
	}
}

func (f *fixture) dialLogins() net.Conn {
	f.t.Helper()
	c, err := f.net.Dialer("a")(context.Background(), "tcp", "b:9094")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { c.Close() })
	return c
}

func handshake(version int16, mechanism string) kmsg.Request {
	r := versioned(kmsg.NewPtrSASLHandshakeRequest(), version)
	r.Mechanism = mechanism
	return r
}

func authenticate(message string) kmsg.Request {
	r := versioned(kmsg.NewPtrSASLAuthenticateRequest(), 1)
	r.SASLAuthBytes = []byte(message)
	return r
}

// ask sends a request, and returns the error code at the beginning of the answer.
func ask(t *testing.T, c net.Conn, r kmsg.Request) int16 {
	t.Helper()
	send(t, c, request(r, 1))
	_, body := receive(t, c)
	return int16(binary.BigEndian.Uint16(body))
}

func TestLogin(t *testing.T) {
	metadata := versioned(kmsg.NewPtrMetadataRequest(), 12)
	in := func(name string, lifetime time.Duration, f func(t *testing.T, f *fixture, c net.Conn, seen <-chan auth.Principal)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, seen := startWithLogins(t, lifetime)
				f(t, server, server.dialLogins(), seen)
			})
		})
	}
	wantEnd := func(t *testing.T, f *fixture, c net.Conn, reason string) {
		t.Helper()
		if _, err := io.ReadFull(c, make([]byte, 1)); err == nil {
			t.Error("the connection goes on")
		}
		synctest.Wait()
		if f.metric("ottla_connections_closed_total", "SASL", reason) != 1 {
			t.Errorf("the connection ended for another reason than %s:\n%s", reason, f.log)
		}
	}

	in("before it nothing is handled", 0, func(t *testing.T, f *fixture, c net.Conn, seen <-chan auth.Principal) {
		send(t, c, request(metadata, 1))
		wantEnd(t, f, c, "not_logged_in")
		if len(seen) > 0 {
			t.Error("a request was handled")
		}
	})
	in("ApiVersions comes once", 0, func(t *testing.T, f *fixture, c net.Conn, seen <-chan auth.Principal) {
		// A newer client begins with a version that is not there, and asks again.
		if code := ask(t, c, versioned(kmsg.NewPtrApiVersionsRequest(), 99)); code != 35 {
			t.Errorf("code %d, want UNSUPPORTED_VERSION", code)
		}
		versions := versioned(kmsg.NewPtrApiVersionsRequest(), 0)
		if ask(t, c, versions); (<-seen) != auth.Anonymous {
			t.Error("somebody is known before the login")
		}
		send(t, c, request(versions, 1))
		wantEnd(t, f, c, "not_logged_in")
	})
	in("while it is under way", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		ask(t, c, handshake(1, "PLAIN"))
		send(t, c, request(metadata, 1))
		wantEnd(t, f, c, "not_logged_in")
	})
	in("ApiVersions while it is under way", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		ask(t, c, handshake(1, "PLAIN"))
		if code := ask(t, c, versioned(kmsg.NewPtrApiVersionsRequest(), 0)); code != 34 {
			t.Errorf("code %d, want ILLEGAL_SASL_STATE", code)
		}
		wantEnd(t, f, c, "not_logged_in")
	})
	in("a large request before it", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		send(t, c, binary.BigEndian.AppendUint32(nil, 1001))
		wantEnd(t, f, c, "too_large")
	})
	in("a client that says nothing", 0, func(t *testing.T, _ *fixture, c net.Conn, _ <-chan auth.Principal) {
		if took := wantClosed(t, c); took != 10*time.Second {
			t.Errorf("it may stay for %s", took)
		}
	})
	in("a client that falls silent", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		ask(t, c, handshake(1, "PLAIN"))
		began := time.Now()
		wantEnd(t, f, c, "slow_handshake")
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("it may stay for %s", took)
		}
	})
	in("succeeds", 0, func(t *testing.T, _ *fixture, c net.Conn, seen <-chan auth.Principal) {
		if code := ask(t, c, handshake(1, "PLAIN")); code != 0 {
			t.Fatalf("code %d", code)
		}
		if code := ask(t, c, authenticate("\x00alice\x00alice")); code != 0 {
			t.Fatalf("code %d", code)
		}
		ask(t, c, metadata)
		if who := <-seen; who.String() != "User:alice" {
			t.Errorf("it is %s", who)
		}
		if code := ask(t, c, authenticate("")); code != 34 {
			t.Errorf("a login without a mechanism: code %d, want ILLEGAL_SASL_STATE", code)
		}
	})
	in("without headers", 0, func(t *testing.T, _ *fixture, c net.Conn, seen <-chan auth.Principal) {
		ask(t, c, handshake(0, "PLAIN"))
		send(t, c, frameOf([]byte("\x00alice\x00alice")))
		var size [4]byte
		if _, err := io.ReadFull(c, size[:]); err != nil || size != [4]byte{} {
			t.Fatalf("the answer has size %v, %v", size, err)
		}
		ask(t, c, metadata)
		if who := <-seen; who.String() != "User:alice" {
			t.Errorf("it is %s", who)
		}
	})
	in("fails without headers", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		ask(t, c, handshake(0, "PLAIN"))
		send(t, c, frameOf([]byte("\x00alice\x00")))
		wantEnd(t, f, c, "login_failed")
	})
	in("fails late", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		ask(t, c, handshake(1, "PLAIN"))
		began := time.Now()
		if code := ask(t, c, authenticate("\x00alice\x00bob")); code != 58 || time.Since(began) != 100*time.Millisecond {
			t.Errorf("code %d after %s, want SASL_AUTHENTICATION_FAILED after 100ms", code, time.Since(began))
		}
		wantEnd(t, f, c, "login_failed")
		if f.metric("ottla_auth_failures_total", "PLAIN") != 1 {
			t.Error("it is not counted")
		}
	})
	in("what a stranger says does not fill the log", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		ask(t, c, handshake(1, strings.Repeat("x", 900)))
		wantEnd(t, f, c, "login_failed")
		if n := len(f.log.String()); n > 800 {
			t.Errorf("it takes %d bytes", n)
		}
	})
	in("by a mechanism that there is not", 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		if code := ask(t, c, handshake(1, "GSSAPI")); code != 33 {
			t.Errorf("code %d, want UNSUPPORTED_SASL_MECHANISM", code)
		}
		wantEnd(t, f, c, "login_failed")
	})
	in("again", 10*time.Second, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
		for range 5 {
			if a, b := ask(t, c, handshake(1, "PLAIN")), ask(t, c, authenticate("\x00alice\x00alice")); a != 0 || b != 0 {
				t.Fatalf("codes %d, %d", a, b)
			}
			if code := ask(t, c, handshake(1, "PLAIN")); code != 34 {
				t.Errorf("at once: code %d, want ILLEGAL_SASL_STATE", code)
			}
			time.Sleep(9 * time.Second)
			ask(t, c, metadata)
		}
		time.Sleep(2 * time.Second)
		send(t, c, request(metadata, 1))
		wantEnd(t, f, c, "login_expired")
	})
	for name, login := range map[string][2]string{
		"again as another user":         {"PLAIN", "\x00bob\x00bob"},
		"again by another mechanism":    {"OTHER", "\x00alice\x00alice"},
		"again with the wrong password": {"PLAIN", "\x00alice\x00bob"},
	} {
		in(name, 0, func(t *testing.T, f *fixture, c net.Conn, _ <-chan auth.Principal) {
			ask(t, c, handshake(1, "PLAIN"))
			ask(t, c, authenticate("\x00alice\x00alice"))
			time.Sleep(time.Second)
			ask(t, c, handshake(1, login[0]))
			if code := ask(t, c, authenticate(login[1])); code != 58 {
				t.Errorf("code %d, want SASL_AUTHENTICATION_FAILED", code)
			}
			wantEnd(t, f, c, "login_failed")
		})
	}
}

// TestClientLogsIn: a node stays logged in with another one, whatever the time of a login.
func TestClientLogsIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, seen := startWithLogins(t, 10*time.Second)
		user := "node"
		nodes := NewNodes(ClientOptions{Dial: f.net.Dialer("a"), ClientID: "ottla-1", Login: func() (client.Mechanism, error) {
			return byPassword.Auth{User: user, Pass: "node"}.AsMechanism(), nil
		}})
		defer nodes.Close()
		for range 60 {
			if _, err := nodes.Call(t.Context(), "b:9094", "x", versioned(kmsg.NewPtrMetadataRequest(), 12)); err != nil {
				t.Fatal(err)
			}
			if who := <-seen; who.Name != "node" {
				t.Fatalf("it is %s", who)
			}
			time.Sleep(time.Second)
		}
		if n := f.Connections(); n != 1 {
			t.Errorf("%d connections are open", n)
		}
		user = "other"
		_, err := nodes.Call(t.Context(), "b:9094", "y", versioned(kmsg.NewPtrMetadataRequest(), 12))
		var broken *ConnectionError
		if !errors.As(err, &broken) {
			t.Errorf("with a wrong password: %v", err)
		}
	})
}

// A call that outlasts its session ends with the Nodes, and with the other node's process.
func TestCallOnRetiredConnectionEnds(t *testing.T) {
	for name, end := range map[string]func(*Nodes){"Close": (*Nodes).Close, "Restarted": func(n *Nodes) { n.Restarted("b:9094") }} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, func(ctx context.Context, r *Request) (Response, Pending) {
				time.Sleep(time.Minute)
				return answerAll(ctx, r)
			}, nil)
			f.listenWithLogins(10 * time.Second)
			nodes := NewNodes(ClientOptions{Dial: f.net.Dialer("a"), Login: func() (client.Mechanism, error) {
				return byPassword.Auth{User: "node", Pass: "node"}.AsMechanism(), nil
			}})
			defer nodes.Close()
			ended := make(chan error, 1)
			go func() {
				_, err := nodes.Call(t.Context(), "b:9094", "x", versioned(kmsg.NewPtrMetadataRequest(), 12))
				ended <- err
			}()
			time.Sleep(9 * time.Second)
			if _, err := nodes.Connect(t.Context(), "b:9094", "x"); err != nil || f.Connections() != 2 {
				t.Fatalf("%d connections are open, want the old one and a new one: %v", f.Connections(), err)
			}
			end(nodes)
			if synctest.Wait(); len(ended) == 0 {
				t.Errorf("the call continues after %s", name)
			}
			time.Sleep(time.Minute)
		})
	}
}

// TestEndlessLogin: a stranger cannot keep a connection by asking for ApiVersions, in a version
// that nobody knows, in the middle of a login.
func TestEndlessLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startWithLogins(t, 0)
		c := f.dialLogins()
		ask(t, c, handshake(1, sasl.PLAIN))
		ask(t, c, versioned(kmsg.NewPtrApiVersionsRequest(), 99))
		if took := wantClosed(t, c); took > time.Second {
			t.Errorf("the next request was awaited for %s", took)
		}
	})
}

// TestOnlyNodesDisplaceClients: at max.connections a client makes room for a node, but not for
// whoever reaches the nodes' listener.
func TestOnlyNodesDisplaceClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, answerAll, func(o *Options) { o.Limits.MaxConnections = 1 })
		f.listen("b:9094", Listener{
			Name: "NODES", Kind: protocol.OnBroker, Internal: true, Logins: byName(0),
			IsNode: func(s *auth.Session) bool { return s.Principal.Name == "node" },
		})
		logIn := func(c net.Conn, user string) {
			if ask(t, c, handshake(1, sasl.PLAIN)) != 0 || ask(t, c, authenticate("\x00"+user+"\x00"+user)) != 0 {
				t.Fatalf("%s cannot log in", user)
			}
		}
		client := f.dial()
		served := func() {
			t.Helper()
			synctest.Wait()
			send(t, client, metadataRequest(1))
			wantID(t, client, 1)
		}
		served()
		stranger := f.dialLogins()
		served()
		logIn(stranger, "eve")
		served()
		stranger.Close()
		logIn(f.dialLogins(), "node")
		if after := wantClosed(t, client); after > time.Second {
			t.Errorf("the client makes room only after %s", after)
		}
	})
}

// TestStrangersTakeLittleMemory: a request counts many times its bytes, and a failed login is
// answered late. Requests of others must not wait for that memory meanwhile.
func TestStrangersTakeLittleMemory(t *testing.T) {
	bloated := versioned(kmsg.NewPtrSASLAuthenticateRequest(), 2)
	for tag := range uint32(350) {
		bloated.UnknownTags.Set(tag, make([]byte, 10))
	}
	for name, row := range map[string]struct {
		login   kmsg.Request
		decoded bool
	}{"tagged fields": {bloated, false}, "a long password": {authenticate("\x00eve\x00" + strings.Repeat("x", 4000)), true}} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, answerAll, func(o *Options) { o.Budget = NewBudget(4 << 20) })
			logins := byName(0)
			logins.MaxBytes = 512 << 10
			f.listen("b:9094", Listener{Name: "SASL", Kind: protocol.OnBroker, Logins: logins})
			for range 100 {
				c := f.dialLogins()
				ask(t, c, handshake(1, sasl.PLAIN))
				send(t, c, request(row.login, 1))
			}
			synctest.Wait()
			producer, began := f.dial(), time.Now()
			send(t, producer, largeProduceRequest(1, 1, 1<<20))
			wantID(t, producer, 1)
			if waited := time.Since(began); waited >= logins.Delay {
				t.Errorf("%s: a producer waits %s behind 100 strangers", name, waited)
			}
			if n := f.metric("ottla_connections_closed_total", "decoded_too_large"); (n == 0) != row.decoded {
				t.Errorf("%s: %v logins are refused before they are decoded", name, n)
			}
		})
	}
}

// TestLargeLoginsFollowTheirLimit: Apache Kafka accepts these up to sasl.server.max.receive.size.
func TestLargeLoginsFollowTheirLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, answerAll, nil)
		logins := byName(0)
		logins.MaxBytes = 512 << 10
		f.listen("b:9094", Listener{Name: "SASL", Kind: protocol.OnBroker, Logins: logins})
		versions := func(nameBytes int) kmsg.Request {
			return &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: strings.Repeat("x", nameBytes), ClientSoftwareVersion: "1"}
		}
		c, user := f.dialLogins(), strings.Repeat("u", 250_000)
		if ask(t, c, versions(30_000)) != 0 || ask(t, c, handshake(1, sasl.PLAIN)) != 0 || ask(t, c, authenticate("\x00"+user+"\x00"+user)) != 0 {
			t.Error("a login within the limit is refused")
		}
		c = f.dialLogins()
		send(t, c, request(versions(32_700), 1))
		wantClosed(t, c)
		wantLines(t, f, `more than sasl.server.max.receive.size allows before authentication" remedy=`)
	})
}

// TestStrangerGivesWay: while descriptors are short, a listener for nodes keeps only a few
// connections that have not authenticated.
func TestStrangerGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, answerAll, nil)
		f.listen("b:9094", Listener{Name: "NODES", Kind: protocol.OnBroker, Internal: true, Logins: byName(0)})
		for range fewStrangers + 1 {
			ask(t, f.dialLogins(), handshake(1, sasl.PLAIN))
		}
		f.closeStranger()
		wantLines(t, f, `clientId=tester reason=not_logged_in error="the process has too many open files, and this connection has not authenticated; raise the limit`)
	})
}
