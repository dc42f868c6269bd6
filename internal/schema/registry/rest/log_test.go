package rest_test

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"ottla/internal/auth"
	"ottla/internal/record"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
)

// A memoryLog is a registry.Log that this broker leads, for one goroutine.
type memoryLog struct {
	batches []byte
	starts  map[int64]int // of each batch, by its base offset
	end     int64
}

func (l *memoryLog) Fetch(_ context.Context, from registry.Position, _ time.Duration) (registry.Fetched, error) {
	f := registry.Fetched{HighWatermark: l.end, End: l.end}
	if from.Offset < l.end {
		f.Batches = l.batches[l.starts[from.Offset]:]
	}
	return f, nil
}

func (l *memoryLog) Append(_ context.Context, batch []byte, _ int32) (int64, error) {
	record.SetBaseOffset(batch, l.end)
	h, err := record.ParseHeader(batch)
	l.starts[l.end] = len(l.batches)
	l.batches, l.end = slices.Concat(l.batches, batch), h.NextOffset()
	return h.BaseOffset, err
}

func (*memoryLog) IsUnwritable() bool                              { return false }
func (*memoryLog) IsMirrored(int32) bool                           { return false }
func (*memoryLog) EndsInFailover(int32) bool                       { return false }
func (*memoryLog) HasForeignIDs() bool                             { return false }
func (*memoryLog) ConfirmLeader(context.Context) error             { return nil }
func (*memoryLog) Leadership() (int32, bool)                       { return 0, true }
func (*memoryLog) Forward(context.Context, []byte) ([]byte, error) { return nil, registry.ErrNoLeader }
func (*memoryLog) Check() error                                    { return nil }

func newMemoryLog() *memoryLog { return &memoryLog{starts: map[int64]int{}} }

func handlerInMemory(authorize auth.Authorizer) *rest.Handler {
	return handlerOf(newMemoryLog(), authorize)
}

func handlerOf(log registry.Log, authorize auth.Authorizer) *rest.Handler {
	return rest.New(optionsOf(log, authorize))
}

func optionsOf(log registry.Log, authorize auth.Authorizer) rest.Options {
	return rest.Options{
		Registry: registry.New(log, registry.Memory{}, slog.New(slog.DiscardHandler)), Authorize: authorize, RegisterOperation: auth.Write,
		HasTopic: func(string) bool { return false }, ClusterID: "cluster", Release: "1.2.3",
	}
}
