// Package objstore is the seam between ottla and an object store: S3 and what speaks its protocol,
// Azure Blob Storage, or a plain directory. [Open] finds a store by its URL. One acceptance test,
// in test/stores, runs on all of them. The package knows nothing of Kafka.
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
	// List yields the objects whose names begin with prefix, in no particular order. A folder
	// is none. An error that comes with a Name concerns only that file or folder, which may be
	// another program's, and the listing can go on. After any other it yields nothing more.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object. If there is none, that is no error.
	Delete(ctx context.Context, name string) error
}

// A Versioner is a [Store] whose service can keep old versions of deleted objects.
type Versioner interface {
	// Versioned reports whether the service would keep a version of the named object, which must
	// exist, after its deletion. An error means that this is unknown.
	Versioned(ctx context.Context, name string) (bool, error)
}

// An Addresser is a [Store] in a bucket of S3.
type Addresser interface {
	// HostStyle reports whether requests to an endpoint have the bucket in the host's name, and not
	// in the path.
	HostStyle(endpoint *url.URL) bool
}

// A Cleaner is a [Store] in which a Put that was interrupted leaves data that no listing shows.
type Cleaner interface {
	// RemoveUnfinished deletes that data for the names below a prefix, which ends in a slash, if it
	// was last written before a time.
	RemoveUnfinished(ctx context.Context, prefix string, before time.Time) error
}

// An Object is what a listing tells of one.
type Object struct {
	Name     string
	Size     int64 // bytes
	Modified time.Time
}

// Open returns the store that a URL names. It does not ask the store for anything yet.
//
//   - s3://bucket/prefix is Amazon S3, or a compatible service at the parameter endpoint.
//   - azblob://container/prefix is Azure Blob Storage.
//   - file:///path is a directory, such as a network file system that all brokers have.
//
// The first two need [Register]. docs/reference/object-stores.md lists the parameters and the
// sources of credentials.
func Open(address string) (Store, error) {
	if login.MatchString(address) {
		return nil, errors.New("the URL of the object store has a password, and is shown to others: put the keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if azureSecret.MatchString(address) {
		return nil, errors.New("the URL of the object store has a secret, and is shown to others: put it into AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN")
	}
	u, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("%q is not a valid object store URL: %w", address, errors.Unwrap(err))
	}
	switch u.Scheme {
	case "s3", "azblob":
		open := clients[u.Scheme]
		if open == nil {
			return nil, fmt.Errorf("%q: this program has no client for %s://: run the ottla binary, or use another kind of store", address, u.Scheme)
		}
		return open(u)
	case "file":
		if u.Host != "" || !strings.HasPrefix(u.Path, "/") {
			return nil, fmt.Errorf("%q: a directory is given with three slashes, as file:///var/lib/cold", address)
		}
		return NewDirectory(vfs.OS, vfs.PathOfURL(u)), nil
	}
	return nil, fmt.Errorf("%q names no object store: it begins with s3://, azblob:// or file:///", address)
}

// login matches user:password@ in a URL of S3, or in its endpoint. A secret key may have slashes,
// and then the URL cannot be parsed.
var login = regexp.MustCompile(`^s3://(.*endpoint=)?[^/?]*(:|%3[Aa])[^?&]*(@|%40)`)

// azureSecret matches a password, an account key or a SAS token's signature in an azblob URL.
var azureSecret = regexp.MustCompile(`(?i)^azblob://.*(@|%40|(key|sig)(=|%3D))`)

// clients open the stores of clouds, by the scheme of their URLs.
var clients = map[string]func(*url.URL) (Store, error){}

// Register makes [Open] pass the URLs of a scheme to open. So a package links a cloud's SDK only if
// it imports that client. Package ottla registers S3, and only the command registers Azure.
// Register must not run concurrently with Open.
func Register(scheme string, open func(*url.URL) (Store, error)) { clients[scheme] = open }
