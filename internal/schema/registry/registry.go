// Package registry is a broker's schema registry. Every broker replays the topic _schemas into its
// own state, and reads from that. The leader of the topic's partition decides and appends all
// writes, and other brokers forward theirs to it. Package state has the rules, and package rest the
// HTTP API.
//
// What always holds:
//
//   - A state has only records below the high watermark. So no client learns an id that a failover
//     or a power cut could take back, within the fault model.
//   - The leader decides on the state of its whole log, and appends in the same leader epoch.
//   - A broker reports a schema as missing only after it has replayed the leader's log to its end,
//     and the replicas have confirmed that this leader was not replaced.
//
// It is not a machine of coordinator/runner, since other registries can append to the topic, and
// since all brokers need the state. Read this file, then replay.go and write.go.
package registry

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/formats"
	"ottla/internal/schema/registry/state"
)

// A Log is the partition of _schemas, wherever its leader is. Its errors are for people, and may
// wrap [ErrNoLeader]. It is safe for concurrent use.
type Log interface {
	// Fetch reads from the leader. It creates the topic if there is none. With a wait it returns no
	// batches, as soon as there are some to fetch or the time has passed.
	Fetch(ctx context.Context, from Position, wait time.Duration) (Fetched, error)
	// ConfirmLeader fails unless the leader that Fetch reads from next has every write that was
	// acknowledged before the call. A leader that was replaced may not know that.
	ConfirmLeader(ctx context.Context) error
	// IsUnwritable reports whether current metadata shows that no broker can acknowledge a write.
	IsUnwritable() bool
	// Leadership returns this broker's leader epoch, or false if it does not lead.
	Leadership() (epoch int32, leads bool)
	// Append appends a batch as the leader of an epoch, and returns its base offset once it is
	// durable. After an error that wraps neither ErrNoLeader nor ErrReadOnly it may be appended all
	// the same.
	Append(ctx context.Context, batch []byte, epoch int32) (offset int64, err error)
	// Forward has the leader run [Registry.ExecuteForwarded].
	Forward(ctx context.Context, command []byte) (response []byte, err error)
	// IsMirrored reports whether a mirror has copied the batches of a leader epoch from another
	// cluster.
	IsMirrored(epoch int32) bool
	// EndsInFailover reports whether a log whose last write has a leader epoch is a mirror's copy
	// that has become writable, and may lack writes of its source.
	EndsInFailover(epoch int32) bool
	// HasForeignIDs reports whether the cluster's records may have schema ids that another registry
	// has assigned.
	HasForeignIDs() bool
	// Check returns why the topic's settings would lose schemas, or nil.
	Check() error
}

// ErrNoLeader says that a request had no effect, because it did not reach the leader of _schemas.
var ErrNoLeader = errors.New("_schemas has no leader")

// ErrReadOnly says that a write had no effect, because a mirror copies _schemas.
var ErrReadOnly = errors.New("the schema registry is read-only")

// A Position says how far a log was read, and identifies its history. The zero value is its start.
type Position struct {
	TopicID   uuid.UUID
	Offset    int64 // of the next record
	LastEpoch int32 // the leader epoch of the last batch; -1 if compaction has removed that
	// Purged is the offset below which compaction may have removed tombstones, as of the last
	// fetch.
	Purged int64
}

// Fetched is the result of [Log.Fetch].
type Fetched struct {
	TopicID uuid.UUID
	// Compacted is the offset below which compaction may have removed the earlier records of each
	// key, and Purged that of [Position].
	Compacted, Purged int64
	// Reset says that the log does not continue the position, and must be read from its start: it
	// was truncated or recreated, or tombstones were removed that the reader has not seen.
	Reset   bool
	Batches []byte // the last may be cut off
	// End is the log end offset. No batch is beyond HighWatermark.
	HighWatermark, End int64
}

const (
	// readTimeout bounds the wait for the end of the log, and writeTimeout a write with its
	// retries. Both are below the timeouts of Confluent's clients.
	readTimeout, writeTimeout = 5 * time.Second, 10 * time.Second
	// backoff is the pause after a failure.
	backoff = 100 * time.Millisecond
)

// A Registry is safe for concurrent use. Its methods return a *[state.Error].
type Registry struct {
	log    Log
	logger *slog.Logger
	memory Memory
	cache  *formats.Cache

	// turn is a lock that a replay or a write holds across its I/O. The lock's holder is the only
	// one to change a state, so it reads them without mu.
	turn   chan struct{}
	cursor cursor // guarded by turn
	// syncs counts the replays to the end of the log that have begun. synced is the count of the
	// last that has succeeded.
	syncs, synced atomic.Int64
	generation    atomic.Uint64 // raised after each change of mu.state, or to it

	mu struct {
		sync.RWMutex
		state *state.State // nil until the log has been replayed once
	}
	status status
}

// Memory has the limits of a registry. The zero value has none.
type Memory struct {
	Stored *capacity.Tracker // of versions and configs
	Budget budget.Budget
}

// New returns a registry that has read nothing yet. The caller runs [Registry.Run].
func New(log Log, memory Memory, logger *slog.Logger) *Registry {
	return &Registry{
		log: log, logger: logger, memory: memory, cache: formats.NewCache(memory.Budget.RegistryCache),
		turn: make(chan struct{}, 1), cursor: cursor{state: state.New()},
	}
}

// Cache returns the cache for [state.State.Draft].
func (r *Registry) Cache() *formats.Cache { return r.cache }

// Budget returns the memory for work on schemas.
func (r *Registry) Budget() budget.Budget { return r.memory.Budget }

// Parse parses a stored schema for the broker itself, through the registry's cache. It waits for
// memory. The error is that of [formats.Parse], or wraps [budget.ErrBusy].
func (r *Registry) Parse(ctx context.Context, s schema.Source) (parsed schema.Schema, err error) {
	err = r.memory.Budget.Parsing.Do(ctx, capacity.Unowned, func(lease *budget.Lease) (err error) {
		parsed, err = r.cache.Parse(s, lease)
		return err
	})
	return parsed, err
}

// Generation returns a number that rises when the state has changed or a parsed schema was evicted.
// Until then both can be cached. It is 0 until the log has been replayed once.
func (r *Registry) Generation() uint64 { return r.generation.Load() + r.cache.Evictions() }

// View calls read with the state, which may be a moment behind the leader's. read holds a lock: it
// must be quick, and must not retain the state. View waits only if the log was never replayed.
func (r *Registry) View(ctx context.Context, read func(*state.State) error) error {
	for {
		if loaded, err := r.view(read); loaded {
			return err
		}
		if err := r.refresh(ctx); err != nil {
			return err
		}
	}
}

func (r *Registry) view(read func(*state.State) error) (loaded bool, err error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.mu.state == nil {
		return false, nil
	}
	return true, read(r.mu.state)
}

// Confirm calls read, which uses [Registry.View]. If that does not find a subject or schema,
// Confirm syncs and calls it again: another broker may have registered it a moment ago.
func (r *Registry) Confirm(ctx context.Context, read func() error) error {
	err := read()
	if e, ok := errors.AsType[*state.Error](err); !ok || !e.Code.MayBeStale() {
		return err
	}
	if err := r.Sync(ctx); err != nil {
		return err
	}
	return read()
}
