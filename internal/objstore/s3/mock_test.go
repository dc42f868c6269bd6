package s3_test

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rclone/gofakes3"
	"github.com/rclone/gofakes3/s3mem"

	"ottla/internal/objstore"
	"ottla/test/stores"
)

// isolate replaces the user's AWS configuration with the key "test", and disables the metadata
// service.
func isolate(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	missing := filepath.Join(t.TempDir(), "missing")
	setenv(t, "AWS_CONFIG_FILE="+missing, "AWS_SHARED_CREDENTIALS_FILE="+missing, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=testtest", "AWS_MAX_ATTEMPTS=1")
}

func setenv(t *testing.T, assignments ...string) {
	for _, assignment := range assignments {
		name, value, _ := strings.Cut(assignment, "=")
		t.Setenv(name, value)
	}
}

// An interceptor either responds to a request and returns true, or leaves it to the mock.
type interceptor func(http.ResponseWriter, *http.Request) bool

// A mockS3 is an in-process S3 service with the bucket cold. It does not verify signatures.
type mockS3 struct {
	*httptest.Server
	mu   sync.Mutex
	seen []*http.Request
}

// newS3 calls isolate, and returns a service that is not started yet. intercept may be nil.
func newS3(t *testing.T, intercept interceptor) *mockS3 {
	isolate(t)
	buckets := s3mem.New()
	if err := buckets.CreateBucket(t.Context(), "cold"); err != nil {
		t.Fatal(err)
	}
	m, service := &mockS3{}, gofakes3.New(buckets).Server()
	m.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); q.Get("delimiter") == "" { // the service would take it for one
			q.Del("delimiter")
			r.URL.RawQuery = q.Encode()
		}
		m.mu.Lock()
		m.seen = append(m.seen, r.Clone(r.Context()))
		m.mu.Unlock()
		if intercept == nil || !intercept(w, r) {
			service.ServeHTTP(w, r)
		}
	}))
	m.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(m.Close)
	return m
}

func startS3(t *testing.T, intercept interceptor) *mockS3 {
	m := newS3(t, intercept)
	m.Start()
	return m
}

// open opens a store in the bucket. parameters is empty or begins with &.
func (m *mockS3) open(t *testing.T, parameters string) objstore.Store {
	return stores.Open(t, "s3://cold/some/prefix?region=us-east-1&endpoint="+m.URL+parameters)
}

// requests returns the requests so far that had the method.
func (m *mockS3) requests(method string) []*http.Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.seen), func(r *http.Request) bool { return r.Method != method })
}

// wantSigned writes an object, and checks that the Authorization header contains want.
func (m *mockS3) wantSigned(t *testing.T, s objstore.Store, want string) *http.Request {
	t.Helper()
	if err := write(t, s, 1); err != nil {
		t.Fatal(err)
	}
	puts := m.requests(http.MethodPut)
	last := puts[len(puts)-1]
	if got := last.Header.Get("Authorization"); !strings.Contains(got, want) {
		t.Errorf("Authorization is %q, want %q in it", got, want)
	}
	return last
}

// refuse responds with an error document, and returns true.
func refuse(w http.ResponseWriter, r *http.Request, status int, code string) bool {
	_, _ = io.Copy(io.Discard, r.Body)
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
	return true
}

func write(t *testing.T, s objstore.Store, size int) error {
	return s.Put(t.Context(), "a", strings.NewReader(strings.Repeat("x", size)), int64(size))
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("the error is %v, want %q in it", err, part)
		}
	}
}
