//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"ottla/test/testenv"
)

const (
	bucket               = "cold"
	accessKey, secretKey = "test", "testtest"
	storePort            = ":9000"
	storeEndpoint        = "127.0.0.1" + storePort // in the network of each node
)

// storeSettings give a node the tiered storage of an [objectStore].
var storeSettings = []string{
	"remote.log.storage.system.enable=true", "rlmm.config.remote.log.metadata.topic.num.partitions=3",
	"ottla.remote.url=s3://" + bucket + "/lab?region=us-east-1&endpoint=http://" + storeEndpoint,
}

// An objectStore is a real S3 server, versitygw, on the host of the test. Each node reaches it
// through a proxy on its own loopback address, which also makes the outages.
type objectStore struct {
	objects string // the directory of the bucket

	refusing atomic.Bool
	resumed  atomic.Pointer[chan struct{}] // closed at the end of the last hang
}

// startObjectStore starts the store, and sets the keys for the nodes that are started afterwards.
func startObjectStore(t *testing.T) *objectStore {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	root, output := t.TempDir(), logFile(t, "store")
	o := &objectStore{objects: filepath.Join(root, bucket)}
	program, err := testenv.Versitygw(t.Context())
	cmd := exec.Command(program, "--port", outside.ip()+storePort, "--access", accessKey, "--secret", secretKey, "--keep-alive", "--quiet", "posix", root)
	cmd.Stdout, cmd.Stderr = output, output
	if err := errors.Join(err, os.Mkdir(o.objects, 0o755), cmd.Start()); err != nil {
		t.Fatalf("start the object store: %v", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails if it has ended
		_ = cmd.Wait()         // says that it was killed
	})
	for _, h := range hosts()[1 : nodes+1] {
		o.startProxy(t, h, log.New(output, fmt.Sprintf("proxy of node %d: ", h), log.Ltime))
	}
	return o
}

// startProxy serves storeEndpoint on a host. It also connects from there, so that the faults of the
// host's network affect its requests.
func (o *objectStore) startProxy(t *testing.T, h host, errorLog *log.Logger) {
	t.Helper()
	listener, err := openAt(h, func() (net.Listener, error) { return net.Listen("tcp", storeEndpoint) })
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", outside.ip()+storePort }, // the signed Host stays
		Transport: &http.Transport{MaxIdleConnsPerHost: 32, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return openAt(h, func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, network, address) })
		}},
		ErrorLog: errorLog,
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: o.withOutages(proxy)}}
	server.Start()
	t.Cleanup(server.Close)
}

func (o *objectStore) withOutages(service http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if o.refusing.Load() {
			http.Error(w, "the store is down", http.StatusServiceUnavailable)
			return
		}
		if resumed := o.resumed.Load(); resumed != nil {
			<-*resumed
		}
		service.ServeHTTP(w, r)
	}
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
	err = fs.WalkDir(os.DirFS(o.objects), ".", func(key string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if err == nil && !info.IsDir() {
			lines = fmt.Appendln(lines, key, info.Size(), info.ModTime())
			bytes += info.Size()
		}
		if errors.Is(err, fs.ErrNotExist) { // it was deleted meanwhile
			return nil
		}
		return err
	})
	return lines, bytes, err
}
