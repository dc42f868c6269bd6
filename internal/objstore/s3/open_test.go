package s3_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"ottla/internal/objstore"
	"ottla/internal/objstore/s3"
	"ottla/test/stores"
)

func init() { objstore.Register("s3", s3.Open) }

func TestAcceptance(t *testing.T) { stores.Acceptance(t, startS3(t, nil).open(t, "")) }

func TestOpenRefuses(t *testing.T) {
	for address, want := range map[string]string{
		"s3:///prefix":                "names no bucket",
		"s3://cold?endpoint=ftp://":   "the endpoint is",
		"s3://cold?style=virtual":     "host or path",
		"s3://cold?accesskey=1":       "there is no parameter accesskey",
		"s3://cold?endpoint=store/v1": "the endpoint has the path /v1",
		"s3://cold?multipart=no":      "true or false",
		"s3://cold?sse=":              "AES256 or aws:kms",
		"s3://cold?sse-kms-key-id=1":  "needs sse=aws:kms",
	} {
		if _, err := objstore.Open(address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
}

// A service that stops in the middle of an answer, and keeps the connection, holds nobody for ever.
func TestAnswerStalls(t *testing.T) {
	isolate(t)
	s3.SetMaxSilence(t, 200*time.Millisecond)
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
	if _, err := stores.Get(ctx, s, "a", 0, 10); err == nil || ctx.Err() != nil {
		t.Errorf("the error is %v", err)
	}
}
