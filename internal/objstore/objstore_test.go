package objstore_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rclone/gofakes3"
	"github.com/rclone/gofakes3/s3mem"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
)

// stores are what the acceptance tests run on. STORE names one more by its URL, such as a real
// service; what lies there is not touched.
func stores(t *testing.T) map[string]objstore.Store {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testtest")
	bucket := s3mem.New()
	if err := bucket.CreateBucket(t.Context(), "cold"); err != nil {
		t.Fatal(err)
	}
	server := serveS3(t, bucket)
	urls := map[string]string{
		"directory": "file://" + filepath.ToSlash(t.TempDir()) + "/",
		"s3":        "s3://cold/some/prefix?region=us-east-1&endpoint=" + url.QueryEscape(server),
	}
	if u := os.Getenv("STORE"); u != "" {
		urls["STORE"] = u
	}
	all := map[string]objstore.Store{"memory": objstore.NewDirectory(vfs.NewMem(), "/cold")}
	for name, u := range urls {
		store, err := objstore.Open(u)
		if err != nil {
			t.Fatal(err)
		}
		all[name] = store
	}
	return all
}

// serveS3 starts a small S3 service in this process, and returns its address.
func serveS3(t *testing.T, buckets gofakes3.Backend) string {
	service := gofakes3.New(buckets).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); q.Get("delimiter") == "" { // the service would take it for one
			q.Del("delimiter")
			r.URL.RawQuery = q.Encode()
		}
		service.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// onEach runs a test on every store.
func onEach(t *testing.T, test func(*testing.T, objstore.Store)) {
	for name, store := range stores(t) {
		t.Run(name, func(t *testing.T) { test(t, store) })
	}
}

func put(t *testing.T, s objstore.Store, name string, data []byte) {
	t.Helper()
	if err := s.Put(t.Context(), name, bytes.NewReader(data), int64(len(data))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Delete(context.Background(), name); err != nil {
			t.Error(err)
		}
	})
}

func get(ctx context.Context, s objstore.Store, name string, off, n int64) ([]byte, error) {
	r, err := s.Get(ctx, name, off, n)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

func list(t *testing.T, s objstore.Store, prefix string) (names []string) {
	t.Helper()
	for o, err := range s.List(t.Context(), prefix) {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, o.Name)
	}
	return names
}

func TestPutAndGet(t *testing.T) {
	large := make([]byte, 33<<20+5) // three parts in S3
	rand.NewChaCha8([32]byte{}).Read(large)
	onEach(t, func(t *testing.T, s objstore.Store) {
		put(t, s, "topic/0/large", large)
		put(t, s, "topic/0/empty", nil)
		put(t, s, "topic/0/small", []byte("old"))
		put(t, s, "topic/0/small", []byte("newer"))
		for _, part := range [][2]int64{{0, 1}, {0, int64(len(large))}, {16<<20 - 1, 2}, {33 << 20, 5}} {
			got, err := get(t.Context(), s, "topic/0/large", part[0], part[1])
			if err != nil || !bytes.Equal(got, large[part[0]:part[0]+part[1]]) {
				t.Errorf("%d bytes from %d: %d others, %v", part[1], part[0], len(got), err)
			}
		}
		if got, err := get(t.Context(), s, "topic/0/small", 0, 5); string(got) != "newer" || err != nil {
			t.Errorf("after a second Put: %q, %v", got, err)
		}
		for o, err := range s.List(t.Context(), "topic/0/large") {
			if err != nil || o.Size != int64(len(large)) || o.Modified.IsZero() {
				t.Errorf("listed as %+v, %v", o, err)
			}
		}
	})
}

func TestGetBeyondTheEnd(t *testing.T) {
	onEach(t, func(t *testing.T, s objstore.Store) {
		put(t, s, "a", []byte("12345"))
		if got, err := get(t.Context(), s, "a", 3, 4); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("4 of 2 bytes: %q, %v", got, err)
		}
		if _, err := get(t.Context(), s, "a", 9, 1); err == nil {
			t.Error("a byte behind the end was read")
		}
		if _, err := get(t.Context(), s, "b", 0, 1); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a missing object: %v", err)
		}
	})
}

func TestList(t *testing.T) {
	names := []string{"a-b/1", "a/1", "a/2/3", "a/20", "ab", "b"} // as bytes are ordered
	onEach(t, func(t *testing.T, s objstore.Store) {
		for _, name := range slices.Backward(names) {
			put(t, s, name, []byte(name))
		}
		for prefix, want := range map[string][]string{
			"": names, "a": names[:5], "a/": names[1:4], "a/2": names[2:4], "a/2/": names[2:3], "c/": nil, "b/": nil,
		} {
			if diff := cmp.Diff(want, list(t, s, prefix)); diff != "" {
				t.Errorf("with prefix %q (-want +got)\n%s", prefix, diff)
			}
		}
		for o := range s.List(t.Context(), "a") { // a caller may stop early
			if o.Name != names[0] {
				t.Errorf("first is %s", o.Name)
			}
			break
		}
	})
}

func TestDelete(t *testing.T) {
	onEach(t, func(t *testing.T, s objstore.Store) {
		put(t, s, "a/b/c", []byte("1"))
		put(t, s, "a/b/d", []byte("1"))
		for range 2 { // the second time there is none
			if err := s.Delete(t.Context(), "a/b/c"); err != nil {
				t.Fatal(err)
			}
		}
		if got := list(t, s, ""); !slices.Equal(got, []string{"a/b/d"}) {
			t.Errorf("left are %v", got)
		}
	})
}

// A Put that fails half-way leaves nothing that anybody would find.
func TestPutIsCutOff(t *testing.T) {
	onEach(t, func(t *testing.T, s objstore.Store) {
		broken := errors.New("disk is broken")
		if err := s.Put(t.Context(), "a", brokenAt{20 << 20, broken}, 33<<20); !errors.Is(err, broken) {
			t.Errorf("the error is %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.Put(ctx, "b", brokenAt{1 << 30, nil}, 33<<20); !errors.Is(err, context.Canceled) {
			t.Errorf("the error is %v", err)
		}
		if got := list(t, s, ""); got != nil {
			t.Errorf("found %v", got)
		}
	})
}

// brokenAt reads as zeros up to a byte, and fails there.
type brokenAt struct {
	at  int64
	err error
}

func (b brokenAt) ReadAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) > b.at {
		return 0, b.err
	}
	return len(p), nil
}

// What is left of an upload whose process was killed goes with the object.
func TestDeleteWhatIsUnfinished(t *testing.T) {
	disk := vfs.NewMem()
	s := objstore.NewDirectory(disk, "/cold")
	disk.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpRename || op.Kind == vfs.OpRemove { // the process has ended by then
			return syscall.EIO
		}
		return nil
	})
	if err := s.Put(t.Context(), "a/b", strings.NewReader("x"), 1); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	disk.Inject(nil)
	if err := s.Delete(t.Context(), "a/b"); err != nil {
		t.Fatal(err)
	}
	if left, err := disk.ReadDir("/cold"); err != nil || len(left) > 0 {
		t.Errorf("left are %v, %v", left, err)
	}
}

// A disk that takes no file is an error at once, and nothing is left.
func TestPutWithoutRoom(t *testing.T) {
	disk := vfs.NewMem()
	s := objstore.NewDirectory(disk, "/cold")
	for _, kind := range []vfs.OpKind{vfs.OpOpen, vfs.OpWrite, vfs.OpSync, vfs.OpRename} {
		tries := 0
		disk.Inject(func(op vfs.Op) error {
			if op.Kind != kind {
				return nil
			}
			tries++
			return syscall.ENOSPC
		})
		if err := s.Put(t.Context(), "a/b", strings.NewReader("1"), 1); !errors.Is(err, syscall.ENOSPC) || tries != 1 {
			t.Errorf("%v fails: %v after %d tries", kind, err, tries)
		}
		disk.Inject(nil)
		if got := list(t, s, ""); got != nil {
			t.Errorf("%v fails: found %v", kind, got)
		}
	}
}

func TestDirectoryRefusesNames(t *testing.T) {
	s := objstore.NewDirectory(vfs.NewMem(), "/cold")
	for _, name := range []string{"", ".", "../b", "/a", "a//b"} {
		if err := s.Put(t.Context(), name, strings.NewReader(""), 0); err == nil {
			t.Errorf("%q was taken", name)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	for address, want := range map[string]string{
		"/var/lib/cold":             "names no object store",
		"gs://bucket":               "names no object store",
		"file://var/cold":           "three slashes",
		"s3:///prefix":              "names no bucket",
		"s3://cold?endpoint=ftp://": "the endpoint is",
		"s3://cold?style=virtual":   "host or path",
		"s3://cold?accesskey=1":     "there is no parameter accesskey",
		"s3://co ld":                "is not a valid object store URL",
	} {
		if _, err := objstore.Open(address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
}

// The URL is no secret: DescribeConfigs and the log show it. So it must not have any.
func TestOpenRefusesCredentials(t *testing.T) {
	for _, address := range []string{"s3://id:hush@cold", "s3://id:hu/sh@cold", "s3://cold?endpoint=https://id:hush@store", "s3://cold?endpoint=id:hush%40store"} {
		if _, err := objstore.Open(address); err == nil || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") || strings.Contains(err.Error(), "id:hu") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestErrorsSayWhatToDo(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testtest")
	s, err := objstore.Open("s3://cold?region=us-east-1&endpoint=" + url.QueryEscape(serveS3(t, s3mem.New())))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Put(t.Context(), "a", strings.NewReader("1"), 1); err == nil || !strings.Contains(err.Error(), "there is no bucket cold: create it") {
		t.Errorf("the error is %v", err)
	}
}

// A listing that is cut off says so. Otherwise the objects that it left out would count as missing.
func TestListIsCutOff(t *testing.T) {
	onEach(t, func(t *testing.T, s objstore.Store) {
		put(t, s, "a", []byte("1"))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		var last error
		for _, err := range s.List(ctx, "") {
			last = err
		}
		if !errors.Is(last, context.Canceled) {
			t.Errorf("the error is %v", last)
		}
	})
}

// The first Put makes the store's own directory, which has to outlast a power cut as well.
func TestPowerCutAfterFirstPut(t *testing.T) {
	disk := vfs.NewMem()
	put(t, objstore.NewDirectory(disk, "/mnt/cold"), "a/b", []byte("1"))
	if got := list(t, objstore.NewDirectory(disk.Crash(0, nil), "/mnt/cold"), ""); !slices.Equal(got, []string{"a/b"}) {
		t.Errorf("left are %v", got)
	}
}

// A service that stops in the middle of an answer, and keeps the connection, holds nobody for ever.
func TestAnswerStalls(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testtest")
	objstore.SetMaxSilence(t, 200*time.Millisecond)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "10")
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = io.WriteString(w, "half")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	defer server.Close()
	s, err := objstore.Open("s3://cold?region=us-east-1&endpoint=" + url.QueryEscape(server.URL))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if _, err := get(ctx, s, "a", 0, 10); err == nil || ctx.Err() != nil {
		t.Errorf("the error is %v", err)
	}
}
