package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// partSize is the size of the parts in which a large object is sent, bytes. A part that fails is
// sent again. Most services take parts of 5 MiB or more, and 10,000 of them.
const partSize = 16 << 20

// maxSilence is how long no byte may move on a connection while somebody waits for it. Only tests
// change it.
var maxSilence = 2 * time.Minute

// An s3Store is a [Store] in a bucket.
type s3Store struct {
	client      minio.Core
	credentials *credentials.Credentials
	bucket      string
	prefix      string // empty, or ends in a slash
}

func openS3(u *url.URL) (Store, error) {
	if u.Host == "" {
		return nil, fmt.Errorf("%q names no bucket: s3://bucket/prefix", u)
	}
	endpoint := &url.URL{Scheme: "https", Host: "s3.amazonaws.com"}
	lookup := minio.BucketLookupAuto
	region := ""
	for key, values := range u.Query() {
		switch value := values[0]; key {
		case "endpoint":
			if !strings.Contains(value, "://") {
				value = "https://" + value
			}
			given, err := url.Parse(value)
			if err != nil || given.Host == "" || given.Scheme != "http" && given.Scheme != "https" {
				return nil, fmt.Errorf("%q: the endpoint is the address of a service, as https://host:port", u)
			}
			endpoint = given
		case "region":
			region = value
		case "style":
			switch value {
			case "host":
				lookup = minio.BucketLookupDNS
			case "path":
				lookup = minio.BucketLookupPath
			default:
				return nil, fmt.Errorf("%q: the style is host or path", u)
			}
		default:
			return nil, fmt.Errorf("%q: there is no parameter %s, only endpoint, region and style", u, key)
		}
	}
	s := &s3Store{bucket: u.Host, credentials: credentials.NewChainCredentials([]credentials.Provider{
		&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, &credentials.IAM{},
	})}
	if s.prefix = strings.Trim(u.Path, "/"); s.prefix != "" {
		s.prefix += "/"
	}
	secure := endpoint.Scheme == "https"
	transport, err := newTransport(secure, maxSilence)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", u, err)
	}
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: s.credentials, Secure: secure, Transport: transport, Region: region, BucketLookup: lookup, MaxRetries: 3, // callers try again later
	})
	if err != nil {
		return nil, fmt.Errorf("%q: %w", u, err)
	}
	s.client = minio.Core{Client: client}
	return s, nil
}

// newTransport returns the client's usual transport, with connections that fail after so long a
// silence. By itself it limits only the wait for the header of an answer.
func newTransport(secure bool, silence time.Duration) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return impatientConn{c, silence}, nil
	}
	return t, nil
}

// An impatientConn fails if it can neither read nor write for some time. Each call moves both
// deadlines, since the read of an answer waits while a long request is written.
type impatientConn struct {
	net.Conn
	silence time.Duration
}

func (c impatientConn) Read(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.silence)) // if it is closed, Read says so
	return c.Conn.Read(b)
}

func (c impatientConn) Write(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.silence)) // if it is closed, Write says so
	return c.Conn.Write(b)
}

// Put implements [Store].
func (s *s3Store) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	_, err := s.client.Client.PutObject(ctx, s.bucket, s.prefix+name, io.NewSectionReader(data, 0, size), size, minio.PutObjectOptions{PartSize: partSize, NumThreads: 2})
	return s.explain(err)
}

// Get implements [Store].
func (s *s3Store) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	var o minio.GetObjectOptions
	if err := o.SetRange(off, off+n-1); err != nil {
		return nil, err
	}
	r, _, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, o)
	if err != nil {
		return nil, s.explain(err)
	}
	return exactly(r, n), nil
}

// List implements [Store].
func (s *s3Store) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}) {
			if !yield(Object{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Modified: o.LastModified}, s.explain(o.Err)) || o.Err != nil {
				return
			}
		}
		if err := ctx.Err(); err != nil { // the client then ends its listing as if it were whole
			yield(Object{}, err)
		}
	}
}

// Delete implements [Store].
func (s *s3Store) Delete(ctx context.Context, name string) error {
	return s.explain(s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
}

// explain adds to an answer of the service what the reader can do.
func (s *s3Store) explain(err error) error {
	answer := minio.ErrorResponse{}
	if !errors.As(err, &answer) {
		return err
	}
	switch answer.Code {
	case minio.NoSuchKey:
		return fmt.Errorf("%s: %w", cmp.Or(answer.Key, "the object"), fs.ErrNotExist)
	case minio.NoSuchBucket:
		return fmt.Errorf("there is no bucket %s: create it with the tools of the service, or correct its name", s.bucket)
	case minio.AccessDenied:
		if found, err := s.credentials.GetWithContext(s.client.CredContext()); err == nil && found.AccessKeyID == "" {
			return fmt.Errorf("no credentials were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the machine a role (%w)", answer)
		}
	}
	return answer
}
