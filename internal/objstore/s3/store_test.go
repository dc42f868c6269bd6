package s3_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"ottla/internal/objstore/transfer"
	"ottla/test/stores"
)

const threeParts = 2*transfer.PartBytes + 1

func TestErrorsSayWhatToDo(t *testing.T) {
	s := stores.Open(t, "s3://other?region=us-east-1&endpoint="+startS3(t, nil).URL)
	wantError(t, write(t, s, 1), "there is no bucket other: create it")
}

func TestDeleteResponses(t *testing.T) {
	for _, test := range []struct {
		status int
		code   string
		ok     bool
	}{
		{404, "NoSuchKey", true}, // Google Cloud Storage
		{200, "", true},
		{200, "InternalError", false},
		{404, "NoSuchBucket", false},
		{403, "AccessDenied", false},
	} {
		m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
			return test.code == "" || refuse(w, r, test.status, test.code)
		})
		if err := m.open(t, "").Delete(t.Context(), "a"); (err == nil) != test.ok {
			t.Errorf("%d %s: %v", test.status, test.code, err)
		}
	}
}

// The checksum lets the service refuse bytes that were corrupted in transit.
func TestUploadsHaveAChecksum(t *testing.T) {
	var corrupt atomic.Bool
	m := startS3(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && corrupt.Load() {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(bytes.Replace(body, []byte("x"), []byte("y"), 1)))
		}
		return false
	})
	for _, test := range []struct {
		size       int
		parameters string
	}{{1, ""}, {threeParts, ""}, {threeParts, "&multipart=false"}} {
		s := m.open(t, test.parameters)
		corrupt.Store(false)
		if err := write(t, s, test.size); err != nil {
			t.Errorf("%+v: %v", test, err)
		}
		corrupt.Store(true)
		wantError(t, write(t, s, test.size), "BadDigest")
	}
}

type countingReader struct{ bytes atomic.Int64 }

func (c *countingReader) ReadAt(p []byte, _ int64) (int, error) {
	c.bytes.Add(int64(len(p)))
	return len(p), nil
}

// The broker's copy quota counts the bytes that Put reads.
func TestPutReadsOnce(t *testing.T) {
	s := startS3(t, nil).open(t, "")
	for _, size := range []int64{100, threeParts} {
		var data countingReader
		if err := s.Put(t.Context(), "a", &data, size); err != nil || data.bytes.Load() != size {
			t.Errorf("read %d bytes of %d: %v", data.bytes.Load(), size, err)
		}
	}
}

func TestFailedMultipartLeavesNothing(t *testing.T) {
	for _, failure := range []string{"part", "canceled", "completion"} {
		t.Run(failure, func(t *testing.T) {
			before := goleak.IgnoreCurrent()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			m := startS3(t, func(w http.ResponseWriter, r *http.Request) bool {
				if failure == "completion" { // S3 can report this error with status 200
					return r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && refuse(w, r, 200, "InvalidPart")
				}
				if r.Method == http.MethodPut && failure == "canceled" {
					cancel()
				}
				return r.Method == http.MethodPut && refuse(w, r, 403, "AccessDenied")
			})
			if m.open(t, "").Put(ctx, "a", &countingReader{}, threeParts) == nil {
				t.Error("Put succeeded")
			}
			if aborts := len(m.requests(http.MethodDelete)); aborts != 1 {
				t.Errorf("the upload was aborted %d times", aborts)
			}
			m.Close()
			goleak.VerifyNone(t, before)
		})
	}
}

func TestServerSideEncryption(t *testing.T) {
	for parameters, want := range map[string][2]string{
		"": {}, "&sse=AES256": {"AES256"}, "&sse=aws:kms": {"aws:kms"}, "&sse=aws:kms&sse-kms-key-id=alias/logs": {"aws:kms", "alias/logs"},
	} {
		m := startS3(t, func(_ http.ResponseWriter, r *http.Request) bool { // gofakes3 would refuse KMS
			r.Header.Del("X-Amz-Server-Side-Encryption")
			r.Header.Del("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
			return false
		})
		for _, size := range []int{0, threeParts} {
			if err := write(t, m.open(t, parameters), size); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range append(m.requests(http.MethodPut), m.requests(http.MethodPost)...) {
			want := want
			if r.URL.Query().Has("uploadId") { // only the first request of an upload takes the headers
				want = [2]string{}
			}
			if got := [2]string{r.Header.Get("X-Amz-Server-Side-Encryption"), r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")}; got != want {
				t.Errorf("%q: %s %s has %q, want %q", parameters, r.Method, r.URL, got, want)
			}
		}
	}
}

func TestEndpointMayEndInTheBucket(t *testing.T) {
	m := startS3(t, nil)
	for _, path := range []string{"/", "/cold"} {
		if r := m.wantSigned(t, stores.Open(t, "s3://cold/p?endpoint="+m.URL+path), "=test/"); !strings.HasPrefix(r.URL.Path, "/cold/p/") {
			t.Errorf("%s: wrote to %s", path, r.URL.Path)
		}
	}
}

func TestFolderMarkerIsNoObject(t *testing.T) {
	s := startS3(t, func(w http.ResponseWriter, _ *http.Request) bool {
		_, _ = io.WriteString(w, "<ListBucketResult><Contents><Key>a/</Key></Contents><Contents><Key>a/b</Key></Contents></ListBucketResult>")
		return true
	}).open(t, "")
	if got := stores.List(t, s, "a/"); len(got) != 1 || !strings.HasPrefix(got[0], "a/b") {
		t.Errorf("the store lists %q", got)
	}
}
