// Package catalog commits to Apache Iceberg tables. A [Table] is one table's entry in a catalog:
// [Builtin] for ottla's own, and [REST.Table] for an external one. [NewHandler] serves the built-in
// catalog to readers. Source: the Iceberg REST catalog specification.
//
// No commit is retried or rebased here, because that could add the same records twice. The package
// starts no goroutines.
package catalog

import (
	"context"
	"errors"

	"ottla/internal/table/format"
)

// Errors that the methods of a [Table] wrap. They may also wrap [format.ErrCorrupt] or
// [format.ErrUnsupported]. Any other error means that the catalog or the store is unavailable.
var (
	// ErrConflict means that the table has changed, or for Create that it exists.
	ErrConflict = format.ErrConflict
	// ErrNotFound means that the table does not exist.
	ErrNotFound = errors.New("the table is not in the catalog")
	// ErrRefused means that the request is invalid or not authorized.
	ErrRefused = errors.New("the catalog refused the request")
	// ErrUnknownOutcome means that the change may have happened, or may still happen.
	ErrUnknownOutcome = errors.New("the outcome of the commit is unknown")
)

// A Table is the entry of one table in a catalog. It caches no metadata, and many goroutines may
// use it.
//
// After any error of Create or Commit, load the table and go by its progress. Leave the commit's
// files to upkeep: if a proxy repeats a request, even a commit that succeeded reports a conflict.
type Table interface {
	// Create creates the table without snapshots, and its namespace if that is missing.
	Create(ctx context.Context, d format.Definition) (*format.Metadata, error)
	// Load returns the current version, with all snapshots.
	Load(ctx context.Context) (*format.Metadata, error)
	// Commit applies c, which was made for base, and returns the version that results. An external
	// catalog may return a later one.
	Commit(ctx context.Context, base *format.Metadata, c format.Commit) (*format.Metadata, error)
}
