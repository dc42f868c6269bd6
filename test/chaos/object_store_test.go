//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rclone/gofakes3"
	"github.com/rclone/gofakes3/s3mem"
)

const bucket = "cold"

// An objectStore is an S3 service in the memory of the test.
type objectStore struct {
	url     string // for ottla.remote.url
	objects *s3mem.Backend
	service http.Handler

	refusing atomic.Bool
	resumed  atomic.Pointer[chan struct{}] // closed at the end of the last hang
}

// startObjectStore starts the store, and sets the keys for the nodes that are started afterwards.
func startObjectStore(t *testing.T) *objectStore {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	o := &objectStore{objects: s3mem.New()}
	if err := o.objects.CreateBucket(t.Context(), bucket); err != nil {
		t.Fatal(err)
	}
	o.service = gofakes3.New(o.objects).Server()
	listener, err := net.Listen("tcp", outside.ip()+":0")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: o}}
	server.Start()
	t.Cleanup(server.Close)
	o.url = fmt.Sprintf("s3://%s/soak?region=us-east-1&endpoint=%s", bucket, server.URL)
	return o
}

func (o *objectStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if o.refusing.Load() {
		http.Error(w, "the store is down", http.StatusServiceUnavailable)
		return
	}
	if resumed := o.resumed.Load(); resumed != nil {
		<-*resumed
	}
	if q := r.URL.Query(); q.Has("delimiter") && q.Get("delimiter") == "" { // the service would take it for one
		q.Del("delimiter")
		r.URL.RawQuery = q.Encode()
	}
	o.service.ServeHTTP(w, r)
}

// faults returns the outages of the store. Each affects all nodes, whichever it is drawn for.
func (o *objectStore) faults() []fault {
	return []fault{
		{"the store refuses all nodes", false, func(*cluster, *node) func() {
			o.refusing.Store(true)
			return func() { o.refusing.Store(false) }
		}},
		{"the store hangs for all nodes", false, func(c *cluster, _ *node) func() {
			resumed := make(chan struct{})
			o.resumed.Store(&resumed)
			resume := sync.OnceFunc(func() { close(resumed) })
			c.t.Cleanup(resume)
			return resume
		}},
	}
}

// list returns a line for each object, and the bytes of all.
func (o *objectStore) list() (lines []byte, bytes int64, err error) {
	all, err := o.objects.ListBucket(context.Background(), bucket, nil, gofakes3.ListBucketPage{})
	if err != nil {
		return nil, 0, err
	}
	for _, object := range all.Contents {
		lines = fmt.Appendln(lines, object.Key, object.Size, object.LastModified)
		bytes += object.Size
	}
	return lines, bytes, nil
}
