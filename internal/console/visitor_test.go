package console

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/console/pages"
	"ottla/internal/observe/health"
)

var errNoUser = errors.New("no such user")

// A user is a Visitor with the rights that a test gives it.
type user struct {
	pages.Rights
	pending bool
}

func (u user) Pending() bool { return u.pending }

func (user) Session() *auth.Session { return new(auth.Session) }

// fakeUsers has one user, whom each request is from while valid says so.
type fakeUsers struct {
	Users
	user  user
	valid func() bool
}

func (u fakeUsers) Visitor(string, func(string) bool, string) Visitor { return u.user }

func (u fakeUsers) HeaderUser(context.Context, *http.Request) (string, []string, error) {
	if !u.valid() {
		return "", nil, errNoUser
	}
	return "eve", nil, nil
}

func always() bool { return true }

// TestVisitWhileStarting: a right password is not refused as wrong, or for want of an ACL, while
// the ACLs are unknown.
func TestVisitWhileStarting(t *testing.T) {
	for _, isLoaded := range []bool{true, false} { // the user
		g := &gate{closed: always, users: fakeUsers{user: user{pending: true}, valid: func() bool { return isLoaded }}}
		r, w := httptest.NewRequest(http.MethodGet, "https://localhost/metrics", nil), httptest.NewRecorder()
		r.SetBasicAuth("eve", "secret")
		g.onlyVisitors(http.NotFoundHandler()).ServeHTTP(w, r)
		if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "starting") {
			t.Errorf("status %d: %s", w.Code, w.Body)
		}
	}
}

// TestProbesNameNoTopic: in a closed cluster, the paths without a login say no more than the kind
// of a problem.
func TestProbesNameNoTopic(t *testing.T) {
	s, n := serve(t), &node{}
	defer s.Close()
	n.set("running", errors.New("write /data/salaries-0: input/output error"),
		health.Problem{Kind: health.UnderReplicated, Unready: true, Means: "Not all replicas of salaries-0 are in sync."})
	if err := s.Open(Options{
		Node: n, Registry: prometheus.NewRegistry(), Partitions: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler),
		Closed: func() bool { return true },
		Users:  fakeUsers{valid: func() bool { return false }},
	}); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/livez", "/readyz"} {
		if status, body, _ := get(t, s.URL()+path); status != http.StatusServiceUnavailable || strings.Contains(body, "salaries") {
			t.Errorf("%s is %d %q", path, status, body)
		}
	}
}

// TestVisitEnds: a tail of records does not outlast the password of its reader.
func TestVisitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		revoked := time.Now().Add(time.Minute)
		g := &gate{closed: always, users: fakeUsers{user: user{Rights: pages.Unrestricted}, valid: func() bool { return time.Now().Before(revoked) }}}
		tail := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _ = sleep.For(r.Context(), time.Hour) })
		r := httptest.NewRequest(http.MethodGet, "https://localhost/api/v1/topics/t/records", nil)
		r.SetBasicAuth("eve", "secret")
		g.onlyVisitors(tail).ServeHTTP(httptest.NewRecorder(), r)
		if late := time.Since(revoked); late < 0 || late > 2*time.Second {
			t.Errorf("the tail ends %s after the password", late)
		}
	})
}

// TestCertificateOfNode: a visitor can check who gets the password, also after a renewal.
func TestCertificateOfNode(t *testing.T) {
	s := serve(t)
	defer s.Close()
	secure, err := s.ServeTLS("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var inForce atomic.Pointer[tls.Certificate]
	if err := s.Open(Options{Node: new(node), Registry: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler),
		Certificates: func() []tls.Certificate { return []tls.Certificate{*inForce.Load()} }}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		certificate, err := selfSigned()
		if err != nil {
			t.Fatal(err)
		}
		inForce.Store(&certificate)
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]}))
		conn, err := tls.Dial("tcp", strings.TrimPrefix(secure, "https://"), &tls.Config{RootCAs: trusted, ServerName: "ottla"})
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
}
