// Package objstore is the seam between ottla and an object store: S3 and what speaks its protocol,
// or a plain directory. [Open] finds a store by its URL. One acceptance test runs on all of them.
// The package knows nothing of Kafka.
//
// An object is written once, as a whole. It is never changed, so it may be read in parts while
// others are written, and a part may be kept.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"regexp"
	"strings"
	"time"

	"ottla/internal/base/vfs"
)

// A Store keeps objects by name. Names are paths with slashes, as of [io/fs.ValidPath]. Many
// goroutines may call its methods. An object that is missing gives an error that wraps
// io/fs.ErrNotExist.
type Store interface {
	// Put stores size bytes of data under a name, in place of what was there. It returns once they
	// are safe. Before that nobody finds the object, also if Put is cut off.
	Put(ctx context.Context, name string, data io.ReaderAt, size int64) error
	// Get returns a reader of n bytes, 1 or more, from byte off. If the object ends before that,
	// or the store sends less, reading ends with io.ErrUnexpectedEOF. The caller closes it. ctx
	// also ends the reading.
	Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error)
	// List yields the objects whose names begin with prefix, ordered by name. After an error it
	// yields nothing more.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object. If there is none, that is no error.
	Delete(ctx context.Context, name string) error
}

// An Object is what a listing tells of one.
type Object struct {
	Name     string
	Size     int64 // bytes
	Modified time.Time
}

// Open returns the store that a URL names. It does not ask the store for anything yet.
//
//   - s3://bucket/prefix is Amazon's S3, or another service whose address is in the parameter
//     endpoint: ?endpoint=https://oss-eu-central-1.aliyuncs.com. Further parameters are region,
//     and style, which is host or path: where the bucket's name stands in requests. They are
//     needed only if the service says so. Credentials are found as by Amazon's own tools: in the
//     environment, in ~/.aws/credentials, or from the role of the machine or pod.
//   - file:///path is a directory, such as a network file system that all brokers have.
func Open(address string) (Store, error) {
	if login.MatchString(address) {
		return nil, errors.New("the URL of the object store has a password, and is shown to others: put the keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	u, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("%q is not a valid object store URL: %w", address, errors.Unwrap(err))
	}
	switch u.Scheme {
	case "s3":
		return openS3(u)
	case "file":
		if u.Host != "" || !strings.HasPrefix(u.Path, "/") {
			return nil, fmt.Errorf("%q: a directory is given with three slashes, as file:///var/lib/cold", address)
		}
		return NewDirectory(vfs.OS, vfs.PathOfURL(u)), nil
	}
	return nil, fmt.Errorf("%q names no object store: it begins with s3:// or file:///", address)
}

// login matches user:password@ in a URL of S3, or in its endpoint. A secret key may have slashes,
// and then the URL cannot be parsed.
var login = regexp.MustCompile(`^s3://(.*endpoint=)?[^/?]*(:|%3[Aa])[^?&]*(@|%40)`)

// exactly returns a reader of n bytes. If r has fewer, reading ends with io.ErrUnexpectedEOF.
func exactly(r io.ReadCloser, n int64) io.ReadCloser { return &exact{r, n} }

type exact struct {
	io.ReadCloser
	left int64
}

func (e *exact) Read(p []byte) (int, error) {
	if e.left == 0 {
		return 0, io.EOF
	}
	n, err := e.ReadCloser.Read(p[:min(int64(len(p)), e.left)])
	if e.left -= int64(n); err == io.EOF && e.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
