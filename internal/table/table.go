// Package table is the seam between a broker and the writer of its Apache Iceberg tables. The
// broker is the [Host], and package table/writer is the [Engine]. Only the ottla command links the
// engine, so a program that embeds a broker links neither Parquet nor Iceberg.
//
// A table's [Definition] is in the metadata log. Its progress is only in the table itself. One
// broker writes each table. Two may for a moment, and the catalog's compare-and-swap is the fence.
//
// Modes, causes of pauses and their remedies are in protocol/table.go.
package table

import (
	"context"
	"errors"
	"net/http"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/protocol"
)

type (
	// A Definition says what a table is made from, where it is, and whether it is paused. It is
	// shared and immutable.
	Definition = protocol.Table
	// A Pause is why a table is paused.
	Pause = protocol.TablePause
	// A Status is what a table's writer knows of it.
	Status = protocol.TableStatus
)

// An Assignment is a table that this broker writes, with what the metadata says of its topic.
type Assignment struct {
	*Definition
	// Partitions is 0 if the topic was deleted, also if another has its name now.
	Partitions int32
	// Tiered says that the topic has tiered storage, or the setting that switching it off needs.
	// DeleteRetention is delete.retention.ms.
	Tiered          bool
	DeleteRetention time.Duration
}

// An Engine writes the tables of one broker. Its methods are called concurrently, also before and
// after Run.
type Engine interface {
	// Assign replaces the tables that this broker writes, which include paused ones. It is called
	// when any of them has changed, if only by its pointer. It must not block, or modify the slice.
	Assign([]Assignment)
	// Run writes tables until ctx ends, and returns when all its goroutines have. It is called
	// once.
	Run(ctx context.Context)
	// Status returns the status of an assigned table by its id; false if nothing is known yet. It
	// must not block.
	Status(id string) (Status, bool)
	// Needed returns the first offset of each partition that an assigned table may still read. It
	// returns nil if that is not known, or the table is assigned in another version. It must not
	// block.
	Needed(t *Definition) []int64
	// Due returns the writing of the assigned tables that are not paused. It must not block.
	Due() []duty.Work
	// Preview samples the topic of a table that does not exist yet. It writes nothing, and takes a
	// few seconds at most. What goes wrong is among the warnings.
	Preview(ctx context.Context, t *Definition) protocol.TablePreview
	// Admit creates a new table in its external catalog, if it has one. With dryRun it only checks
	// the access and the name. After an error other than [ErrNotAdmitted], the writer tries again.
	// The warnings are sentences about what the catalog cannot do.
	Admit(ctx context.Context, t *Definition, dryRun bool) (warnings []string, err error)
	// AdmitRebuild finds out whether a table's catalog allows a rebuild, and changes no rows. If it
	// does not, the error wraps [ErrNotAdmitted].
	AdmitRebuild(ctx context.Context, t *Definition) error
	// Catalog returns the read-only REST catalog, whose paths begin with /v1/. It is called once.
	// visible returns the tables of the built-in catalog that the sender of a request may read,
	// whichever broker writes them. Each has a pointer. It needs the request's context.
	Catalog(visible func(*http.Request) []*Definition) http.Handler
}

// ErrNotAdmitted is wrapped by the error for a table that its external catalog will not work with.
var ErrNotAdmitted = errors.New("the external catalog cannot take the table")

// A NewEngine makes the engine of a broker, when that first needs one. It must not block.
type NewEngine func(Host) Engine

var registered NewEngine

// Register sets the engine of all nodes that start later, unless their options name one. The ottla
// command calls it. It must not run concurrently with the start of a node.
func Register(f NewEngine) { registered = f }

// Registered returns what was passed to [Register], or nil.
func Registered() NewEngine { return registered }
