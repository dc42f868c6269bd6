package table

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/schema"
)

// A Host is all that an engine gets from its broker. Its parts are safe for concurrent use. An
// error that their methods do not document is temporary: the engine reports it, and tries later.
type Host struct {
	ClusterID string
	Memory    int64 // bytes, for all tables together

	Log        Log
	Schemas    Schemas // nil if the broker's schema registry is off
	Controller Controller
	Stores     Stores
	HTTP       *http.Client // for external catalogs
	Logger     *slog.Logger
}

// A Log reads the topic of a table, wherever its partitions are. It sees only records that are
// durable and below the last stable offset, including those in tiered storage.
type Log interface {
	// Bounds returns those of each partition, by index, with two requests for each leader. They may
	// be stale, so only the errors of Fetch are a reason to pause.
	Bounds(ctx context.Context, t *Definition) ([]Bounds, error)
	// Fetch reads up to cap(buf) bytes from a position, or one larger batch. The result may alias
	// buf. It does not wait for new records, and fails if tiered ones take more than a few
	// seconds. A *GapError or *DivergedError is that of a leader which the controllers
	// have just confirmed.
	Fetch(ctx context.Context, t *Definition, from Position, buf []byte) (Fetched, error)
}

// Bounds are the log start offset and the last stable offset of a partition.
type Bounds struct {
	Start, End int64
	Epoch      int32 // of the leader that has given them
	Err        error // why they are not known
}

// Deleted returns the number of offsets that the partitions have deleted from their starts.
func Deleted(bounds []Bounds) (offsets int64) {
	for _, b := range bounds {
		offsets += b.Start
	}
	return offsets
}

// A Position is where a reader continues.
type Position struct {
	Partition int32
	Offset    int64
	// Epoch is the leader epoch of the last batch before Offset; -1 if the reader has not seen it.
	Epoch int32
}

// Fetched is a part of a partition, as a Fetch with read_committed returns it.
type Fetched struct {
	// Batches are as stored: they include control batches and aborted ones, and their checksums are
	// not verified. The first may begin before the position, and the last may be incomplete. There
	// are none only if the position has reached End, or compaction has left none before End.
	Batches []byte
	Aborted []AbortedTxn // that overlap Batches, in no particular order
	// End is the last stable offset of the replica that was read.
	End int64
	// Purged is the offset below which compaction may have removed tombstones or transaction
	// markers from that replica, as of after the read. It is 0 for an append table, and if it is
	// not known. It leaves out compaction in tiered storage.
	Purged int64
}

// An AbortedTxn has a producer's batches from FirstOffset up to its next abort marker.
type AbortedTxn struct{ ProducerID, FirstOffset int64 }

// A GapError says that the records from a position up to Start are gone.
type GapError struct {
	Start int64
	// Corrupt says that no replica has an intact copy. Otherwise Start is the log start offset.
	Corrupt bool
}

func (e *GapError) Error() string {
	return fmt.Sprintf("the records before offset %d were %s", e.Start, e.Cause())
}

// Cause completes "the records were".
func (e *GapError) Cause() string {
	if e.Corrupt {
		return "lost to corruption"
	}
	return "deleted"
}

// A DivergedError says that the log no longer has the records before a position, as after an
// unclean election. From End on, at the latest, it has other records or none.
type DivergedError struct{ End int64 }

func (e *DivergedError) Error() string {
	return fmt.Sprintf("the log was truncated to offset %d", e.End)
}

// ErrNoSchema is wrapped by the error for a schema that the registry certainly lacks, that does not
// parse, or that is not the topic's.
var ErrNoSchema = errors.New("no usable schema")

// Schemas is the schema registry. Errors other than [ErrNoSchema] mean that it is unavailable.
type Schemas interface {
	// Schema returns the schema that a record names. subject, such as orders-value, chooses among
	// contexts that have the id. It or another subject of its topic must have or reference the
	// schema, unless the id is a GUID: many values begin like a number by chance.
	Schema(ctx context.Context, id schema.ID, subject string) (schema.Schema, error)
	// Latest returns a subject's latest version, and its format.
	Latest(ctx context.Context, subject string) (schema.Schema, schema.Type, error)
}

// ErrConflict is wrapped by the error for a change that was not made, because the table's pointer
// or definition has changed, or the table is paused or deleted.
var ErrConflict = errors.New("the table has changed")

// A Controller reads and changes a table in the metadata log. A change is durable when it returns.
// After an error other than [ErrConflict] it may have been made, or may still be.
type Controller interface {
	// Pointer returns the built-in catalog's pointer, with all swaps that ended before the call;
	// empty before the first. It costs a commit of the metadata log. The error is ErrConflict if
	// the table was deleted.
	Pointer(ctx context.Context, t *Definition) (string, error)
	// Swap sets the pointer to next if it is old, and the table still has the version of t.
	Swap(ctx context.Context, t *Definition, old, next string) error
	// Pause pauses the table if it still has the version of t. A long message is shortened.
	Pause(ctx context.Context, t *Definition, p Pause) error
	// EndRebuild reports that readers have the rows of t.Rebuild. The error is [ErrConflict] if the
	// table has another one.
	EndRebuild(ctx context.Context, t *Definition) error
	// MarkCompacted makes an append table inexact, since it lacks the rows of some records.
	MarkCompacted(ctx context.Context, t *Definition, c protocol.TableCompacted) error
}

// Stores gives access to the placement of a table. Its methods send no requests.
type Stores interface {
	// Open returns the store of a table's location, and the location's name in it. That is
	// t.Placement.Location, or what an external catalog chose instead. It fails for a location
	// outside the store's directory for tables.
	Open(t *Definition, location string) (store objstore.Store, prefix string, err error)
	// Credentials returns those for the table's external catalog. It fails if this broker is
	// configured for another catalog, whose credentials must not go there.
	Credentials(t *Definition) (Credentials, error)
	// ReaderConfig returns the Iceberg properties by which readers find the store, such as
	// s3.endpoint. It has no credentials.
	ReaderConfig(t *Definition) map[string]string
	// Space returns that of the disk of a table in a directory; false for any other store.
	Space(t *Definition) (Space, bool)
}

// Space is the free space of a disk, in bytes.
type Space struct {
	Free int64
	// Spare is the part of it that tables may take. It is negative if the rest is less than what is
	// reserved for the logs.
	Spare int64
	Short bool // old snapshots are to go
}

// Credentials authenticate a broker to an external catalog. At most one of Token, ClientSecret and
// SigV4Region is set.
type Credentials struct {
	Token string // a fixed bearer token
	// These are for OAuth2's client credentials grant. An empty TokenURL means the catalog's own.
	ClientID, ClientSecret, TokenURL, Scope string
	// With these, requests are signed with the AWS credentials of the environment.
	SigV4Region, SigV4Service string
}
