package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"maps"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/auth"
	"ottla/internal/auth/certs"
	"ottla/internal/protocol"
	"ottla/test/authority"
)

// A secureFixture is a fixture with TLS on b:9094. Its clients may show a certificate.
type secureFixture struct {
	*fixture
	authority *authority.Authority
	trusted   *x509.CertPool
}

func startTLS(t *testing.T, h handlerFunc) *secureFixture {
	t.Helper()
	f := &secureFixture{start(t, h, nil), authority.New(t), x509.NewCertPool()}
	f.trusted.AppendCertsFromPEM([]byte(f.authority.PEM))
	l, err := f.net.Listen("b:9094")
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{
		Certificates: f.certificates(authority.Subject{Name: "broker", Hosts: []string{"b"}}), ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: f.trusted,
	}
	secure := func(l net.Listener) net.Listener { return tls.NewListener(l, config) }
	user := func(client tls.ConnectionState) (string, error) {
		if len(client.PeerCertificates) == 0 {
			return "", nil
		}
		if name := client.PeerCertificates[0].Subject.CommonName; name != "nobody" {
			return name, nil
		}
		return "", errors.New("no rule fits")
	}
	go func() {
		if err := f.Serve(l, Listener{Name: "SSL", Kind: protocol.OnBroker, Secure: secure, User: user}); !errors.Is(err, ErrClosed) {
			t.Errorf("Serve: %v", err)
		}
	}()
	return f
}

func (f *secureFixture) certificates(s authority.Subject) []tls.Certificate {
	f.t.Helper()
	text := []byte(f.authority.Sign(s))
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		f.t.Fatal(err)
	}
	return []tls.Certificate{pair}
}

// raw connects to the port with TLS, and sends nothing.
func (f *secureFixture) raw() net.Conn {
	f.t.Helper()
	c, err := f.net.Dialer("a")(context.Background(), "tcp", "b:9094")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { c.Close() })
	return c
}

func (f *secureFixture) dialTLS(own []tls.Certificate) *tls.Conn {
	return tls.Client(f.raw(), &tls.Config{RootCAs: f.trusted, ServerName: "b", Certificates: own})
}

// ends reads until the connection ends, and returns after how long.
func ends(t *testing.T, c io.Reader) time.Duration {
	t.Helper()
	began := time.Now()
	_, _ = io.Copy(io.Discard, c) // ends with an error or without one
	return time.Since(began)
}

func TestTLSUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var user auth.Principal
		f := startTLS(t, func(ctx context.Context, r *Request) (Response, Pending) {
			user = auth.From(ctx).Principal
			return answerAll(ctx, r)
		})
		for _, c := range []struct {
			own  []tls.Certificate
			want string
		}{{nil, "User:ANONYMOUS"}, {f.certificates(authority.Subject{Name: "duke"}), "User:duke"}} {
			conn := f.dialTLS(c.own)
			if _, err := conn.Write(metadataRequest(1)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(conn, make([]byte, 8)); err != nil || user.String() != c.want {
				t.Errorf("%v, %v; want %s", user, err, c.want)
			}
		}
		ends(t, f.dialTLS(f.certificates(authority.Subject{Name: "nobody"})))
		synctest.Wait()
		if f.metric("ottla_connections_closed_total", "SSL", "tls_user") != 1 {
			t.Error("a client without a name is let in")
		}
		f.Close()
	})
}

// TestUntrustedCertificates: a connection ends when its CA leaves the trust store, and not because
// its certificate has expired.
func TestUntrustedCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &secureFixture{start(t, answerAll, nil), authority.New(t), x509.NewCertPool()}
		f.trusted.AppendCertsFromPEM([]byte(f.authority.PEM))
		retired := &secureFixture{fixture: f.fixture, authority: authority.New(t)}
		settings := f.authority.Settings(authority.Subject{Name: "broker", Hosts: []string{"b"}})
		settings["ssl.client.auth"] = "required"
		both := maps.Clone(settings)
		both["ssl.truststore.location"], both["ssl.truststore.certificates"] = "", f.authority.PEM+retired.authority.PEM
		keeper, err := certs.Keep(both, true, false)
		if err != nil {
			t.Fatal(err)
		}
		l, err := f.net.Listen("b:9094")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if err := f.Serve(l, Listener{Name: "SSL", Kind: protocol.OnBroker, Secure: keeper.Listen, Untrusted: keeper.Untrusted}); !errors.Is(err, ErrClosed) {
				t.Errorf("Serve: %v", err)
			}
		}()
		served := func(conn net.Conn) bool {
			_, err := conn.Write(metadataRequest(1))
			if err == nil {
				_, err = conn.Read(make([]byte, 1024))
			}
			return err == nil
		}
		expiring := f.dialTLS(f.certificates(authority.Subject{Name: "kept", Expires: time.Now().Add(2 * time.Second)}))
		old := retired.certificates(authority.Subject{Name: "old"})
		open, shaking := f.dialTLS(old), f.dialTLS(old)
		if !served(expiring) || !served(open) {
			t.Fatal("a trusted client is not served")
		}
		time.Sleep(3 * time.Second)
		keeper.Want(settings)
		if _, err := keeper.Look(); err != nil {
			t.Fatal(err)
		}
		f.DisconnectUntrusted()
		if kept, open, shaking := served(expiring), served(open), served(shaking); !kept || open || shaking {
			t.Errorf("served with an expired certificate: %t; with the retired CA: %t, and with a late handshake: %t", kept, open, shaking)
		}
		synctest.Wait()
		if closed := f.metric("ottla_connections_closed_total", "SSL", reasonRevoked); closed != 2 {
			t.Errorf("%v connections were closed as revoked, want 2", closed)
		}
		f.Close()
	})
}

// TestStrangersAtTLS: none of those who come to a port with TLS with something else keeps a
// connection for long, nor others from theirs, and the log says what they want.
func TestStrangersAtTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startTLS(t, answerAll)
		for _, c := range []struct {
			name, reason, says string
			send               []byte
			after              time.Duration
		}{
			{"silence", "slow_handshake", "no TLS handshake within 10s", nil, 10 * time.Second},
			{"half a hello", "slow_handshake", "", []byte{0x16, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3}, 10 * time.Second},
			{"a Kafka client without TLS", "plaintext", "security.protocol=SSL", metadataRequest(1), 0},
			{"HTTP", "http", "ottla.console.listener", []byte("GET / HTTP/1.1\r\n\r\n"), 0},
			{"a hello of 16 MB", "tls_handshake", "", append([]byte{0x16, 3, 1, 0x40, 0, 1, 0xff, 0xff, 0xff}, make([]byte, 0x4000)...), 0},
		} {
			conn := f.raw()
			if _, err := conn.Write(c.send); err != nil {
				t.Fatal(err)
			}
			served := f.dialTLS(nil) // meanwhile
			if _, err := served.Write(metadataRequest(1)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(served, make([]byte, 8)); err != nil {
				t.Error(err)
			}
			served.Close()
			if took := ends(t, conn); took != c.after {
				t.Errorf("%s: the connection ends after %v", c.name, took)
			}
			synctest.Wait()
			if f.metric("ottla_connections_closed_total", "SSL", c.reason) == 0 || !strings.Contains(f.log.String(), c.says) {
				t.Errorf("%s: the reason is not %s, or the log does not say %s:\n%s", c.name, c.reason, c.says, f.log)
			}
		}
		f.Close()
	})
}

// TestHugeCertificate: crypto/tls takes certificates of 256 KiB in all.
func TestHugeCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startTLS(t, answerAll)
		ends(t, f.dialTLS(f.certificates(authority.Subject{Name: "duke", Padding: 300 << 10})))
		synctest.Wait()
		if f.metric("ottla_connections_closed_total", "SSL", "tls_handshake") != 1 {
			t.Errorf("a huge certificate is taken:\n%s", f.log)
		}
		f.Close()
	})
}

// TestIdleTLS: a client that is disconnected because it was idle is told so in the way of TLS, and
// one that reads nothing cannot hold up the end of the server.
func TestIdleTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startTLS(t, answerAll)
		idle, deaf := f.dialTLS(nil), f.dialTLS(nil)
		for _, c := range []*tls.Conn{idle, deaf} {
			if err := c.Handshake(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := idle.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("an idle client gets %v, and no EOF", err)
		}
		began := time.Now()
		f.Close()
		if took := time.Since(began); took > 0 {
			t.Errorf("the server takes %v to end", took)
		}
	})
}

func TestClientMeetsTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startTLS(t, answerAll)
		_, err := tls.Client(f.dial(), &tls.Config{RootCAs: f.trusted, ServerName: "b"}).Write([]byte{0})
		synctest.Wait()
		if err == nil || f.metric("ottla_connections_closed_total", "PLAINTEXT", "tls") != 1 || !strings.Contains(f.log.String(), "this is TLS on a plaintext port") {
			t.Errorf("TLS on a plain port: %v\n%s", err, f.log)
		}
		f.Close()
	})
}
