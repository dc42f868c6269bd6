// Package s3 is the object store of Amazon S3, and of the services that speak its protocol. Of the
// product only package ottla imports it; see [objstore.Register].
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"ottla/internal/objstore"
)

// A bucketStore is a [objstore.Store] in a bucket.
type bucketStore struct {
	options
	credentials awsCredentials
	signer      *credentials.Credentials   // minio-go's wrapper of credentials, shared by all clients
	client      atomic.Pointer[minio.Core] // see connect
}

// Open returns the store at an s3 URL. It sends no request yet.
func Open(u *url.URL) (objstore.Store, error) {
	if u.Host == "" {
		return nil, fmt.Errorf("%q names no bucket: s3://bucket/prefix", u)
	}
	o, err := parseURL(u)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", u, err)
	}
	s := &bucketStore{options: o}
	s.signer = credentials.New(&s.credentials)
	return s, nil
}

// Get implements [objstore.Store].
func (s *bucketStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	client, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	var o minio.GetObjectOptions
	if err := o.SetRange(off, off+n-1); err != nil {
		return nil, err
	}
	r, _, _, err := client.GetObject(ctx, s.bucket, s.prefix+name, o)
	if err != nil {
		return nil, s.explain(err)
	}
	return objstore.Exactly(r, n), nil
}

// List implements [objstore.Store].
func (s *bucketStore) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		client, err := s.connect(ctx)
		if err != nil {
			yield(objstore.Object{}, err)
			return
		}
		for o := range client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}) {
			if o.Err == nil && strings.HasSuffix(o.Key, "/") { // S3's console marks a folder so
				continue
			}
			if !yield(objstore.Object{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Modified: o.LastModified}, s.explain(o.Err)) || o.Err != nil {
				return
			}
		}
		if err := ctx.Err(); err != nil { // the client then ends its listing as if it were whole
			yield(objstore.Object{}, err)
		}
	}
}

// Delete implements [objstore.Store].
func (s *bucketStore) Delete(ctx context.Context, name string) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	err = client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	// minio-go accepts only 204. Google Cloud Storage responds 404 if the object is missing. The
	// code is the status line if the response has no error document.
	if code := minio.ToErrorResponse(err).Code; code == minio.NoSuchKey || code == "200 OK" {
		return nil
	}
	return s.explain(err)
}

// Versioned implements [objstore.Versioner].
func (s *bucketStore) Versioned(ctx context.Context, name string) (bool, error) {
	client, err := s.connect(ctx)
	if err != nil {
		return false, err
	}
	if versioning, err := client.GetBucketVersioning(ctx, s.bucket); err == nil {
		return versioning.Enabled(), nil
	}
	// That request needs a permission of its own. An object's version id needs none.
	info, err := client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	return info.VersionID != "" && info.VersionID != "null", s.explain(err)
}

// HostStyle implements [objstore.Addresser], by the rule of minio-go.
func (s *bucketStore) HostStyle(endpoint *url.URL) bool {
	return s.lookup == minio.BucketLookupDNS || s.lookup == minio.BucketLookupAuto && s3utils.IsVirtualHostSupported(*endpoint, s.bucket)
}

// explain adds to an answer of the service what the reader can do.
func (s *bucketStore) explain(err error) error {
	answer := minio.ErrorResponse{}
	if !errors.As(err, &answer) {
		return err
	}
	switch answer.Code {
	case minio.NoSuchKey:
		return fmt.Errorf("%s: %w", cmp.Or(answer.Key, "the object"), fs.ErrNotExist)
	case minio.NoSuchBucket:
		return fmt.Errorf("there is no bucket %s: create it with the tools of the service, or correct its name", s.bucket)
	}
	err = fmt.Errorf("%s: %w", answer.Code, answer)
	if s.region != "" && answer.Region != "" && answer.Region != s.region {
		err = fmt.Errorf("%w; the URL has region=%s, but the service names %s", err, s.region, answer.Region)
	}
	switch answer.StatusCode {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden: // ExpiredToken is 400
		return s.credentials.denied(err)
	}
	return err
}
