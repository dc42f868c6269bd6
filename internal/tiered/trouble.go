package tiered

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// troubles has since when, and why, partitions are not in step with the object store. It logs the
// beginning and the end of an outage, not what every partition says of it at every turn.
type troubles struct {
	logger *slog.Logger
	mu     sync.Mutex
	of     map[matter]trouble
}

// A matter is what goes wrong, and with which partition.
type matter struct {
	partition topicpartition.ByID
	what      string
}

type trouble struct {
	since time.Time
	err   error
}

// theStore stands for what concerns no partition.
var theStore topicpartition.ByID

// note takes in how an attempt to do something has ended.
func (t *troubles) note(ctx context.Context, p topicpartition.ByID, what string, err error) {
	if err != nil && (ctx.Err() != nil || errors.Is(err, storage.ErrClosed) || errors.Is(err, state.ErrFenced)) {
		return // that is no fault of the store's
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	m := matter{p, what}
	before, lasts := t.of[m]
	if err == nil {
		if delete(t.of, m); lasts && len(t.of) == 0 {
			t.logger.Info("remote storage is in sync again", "after", time.Since(before.since).Round(time.Second))
		}
		return
	}
	level := slog.LevelDebug
	if len(t.of) == 0 {
		level = slog.LevelWarn
	}
	t.logger.Log(ctx, level, what+", trying again", "error", err.Error())
	if !lasts {
		before.since = time.Now()
	}
	t.of[m] = trouble{before.since, err}
}

// keep forgets the partitions that have left this broker.
func (t *troubles) keep(here map[topicpartition.ByID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.of, func(m matter, _ trouble) bool { return m.partition != theStore && !here[m.partition] })
}

// Trouble returns what has kept this broker's replicas and the object store out of step for
// longest, and since when. The error is nil if nothing does.
func (t *Tier) Trouble() (since time.Time, err error) {
	t.troubles.mu.Lock()
	defer t.troubles.mu.Unlock()
	for _, now := range t.troubles.of {
		if err == nil || now.since.Before(since) {
			since, err = now.since, now.err
		}
	}
	return since, err
}
