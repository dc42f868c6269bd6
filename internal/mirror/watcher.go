package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// A watcher keeps a survey of the partitions that this broker leads: their leaders at the source,
// and their offsets there. It also moves their log start offsets after the source's.
type watcher struct {
	*connection
	hurry  chan struct{} // of one slot
	latest atomic.Pointer[survey]
	// cleanups are those of the source's topics, by name. cleanupsAt is when they were read.
	cleanups   atomic.Pointer[map[string]cleanup]
	cleanupsAt time.Time
}

// A cleanup is what follows from the retention and the compaction of a topic at the source.
type cleanup struct {
	lagLimit    time.Duration
	mayEndInGap bool
	// described says that the source has shown the settings.
	described, compacts, tiered bool
	deleteRetention             time.Duration
}

func newCleanup(settings map[string]string) cleanup {
	ms, err := strconv.ParseInt(settings["delete.retention.ms"], 10, 64)
	return cleanup{
		lagLimit: lagLimit(settings), mayEndInGap: mayEndInGap(settings), described: err == nil,
		compacts: strings.Contains(settings["cleanup.policy"], "compact"), tiered: settings["remote.storage.enable"] == "true",
		deleteRetention: time.Duration(min(ms, century.Milliseconds())) * time.Millisecond,
	}
}

// century stands for a retention without a limit.
const century = 100 * 365 * 24 * time.Hour

// cleanupsInterval is how often a topic's retention is read.
const cleanupsInterval = time.Minute

func newWatcher(c *connection) *watcher {
	w := &watcher{connection: c, hurry: make(chan struct{}, 1)}
	w.cleanups.Store(&map[string]cleanup{})
	return w
}

// survey returns the latest survey; nil before the first.
func (w *watcher) survey() *survey { return w.latest.Load() }

// lookSoon asks for a new survey.
func (w *watcher) lookSoon() { sleep.Wake(w.hurry) }

func (w *watcher) run() {
	// Errors ask for surveys for as long as they last.
	gap := sleep.Backoff{Min: 20 * time.Millisecond, Max: min(maxBackoff, w.interval())}
	for {
		err := w.look(w.ctx)
		if w.mirror.State == protocol.Promoted {
			err = nil // the source may be gone by now
		}
		w.failures.note(protocol.MirrorSourceDown, err)
		if gap.Wait(w.ctx) != nil {
			return
		}
		select {
		case <-w.hurry:
		case <-time.After(w.interval() - gap.Last()):
			gap.Reset()
		case <-w.ctx.Done():
			return
		}
	}
}

// look takes a survey, and acts on it.
func (w *watcher) look(ctx context.Context) error {
	partitions := w.link.partitions()
	if len(partitions) == 0 {
		return nil
	}
	// describeMissedMarker relies on this order: a trim or a marker that has raised the last stable
	// offset then shows in the start or the end.
	found, names, err := w.surveyOf(ctx, partitions, lastStable, logStart, logEnd)
	if err != nil {
		return err
	}
	w.latest.Store(found)
	w.link.wake()
	w.failures.note(startsDoNotFollow, w.update(ctx, partitions, found, false))
	w.readCleanups(ctx, names)
	w.findOlder(ctx, partitions, found, false)
	return nil
}

const startsDoNotFollow = "the log start offsets do not follow the source's"

// followFinalStarts also follows the deletions that the source can still take back, and looks for
// older records. It is for a promotion, after which nothing follows. Any goroutine may call it.
func (w *watcher) followFinalStarts(ctx context.Context) error {
	partitions := w.link.partitions()
	if len(partitions) == 0 {
		return nil
	}
	found, _, err := w.surveyOf(ctx, partitions, logStart, logEnd)
	if err != nil {
		return err
	}
	w.findOlder(ctx, partitions, found, true)
	if !w.followsStart() {
		return nil
	}
	return w.update(ctx, partitions, found, true)
}

// surveyOf returns a survey with some bounds of partitions, and the names of their topics.
func (w *watcher) surveyOf(ctx context.Context, partitions map[topicpartition.ByID]*partition, bounds ...bound) (*survey, []string, error) {
	led, topics := map[topicpartition.ByName]bool{}, map[string]bool{}
	for _, p := range partitions {
		led[topicpartition.ByName{Topic: p.topic, Partition: p.key.Partition}], topics[p.topic] = true, true
	}
	names := slices.Sorted(maps.Keys(topics))
	found, err := w.source.survey(ctx, names)
	if err != nil {
		return nil, nil, err
	}
	w.source.addOffsets(ctx, found, func(topic string, id int32) bool { return led[topicpartition.ByName{Topic: topic, Partition: id}] }, bounds...)
	return found, names, nil
}

// update calls updatePartition for each of some partitions.
func (w *watcher) update(ctx context.Context, partitions map[topicpartition.ByID]*partition, found *survey, final bool) error {
	var errs errorList
	for _, p := range partitions {
		if err := w.updatePartition(ctx, p, found, final); err != nil {
			errs.add(fmt.Errorf("partition %d of %s: %w", p.key.Partition, p.topic, err))
		}
	}
	return errs.err()
}

// updatePartition takes a survey into a partition's lag, and follows the source's log start.
// Records cannot come back here, so unless final is set it leaves those that the source can
// undelete.
func (w *watcher) updatePartition(ctx context.Context, p *partition, found *survey, final bool) error {
	_, sp, surveyErr := found.find(p.topic, p.key.Partition, p.state.Load().Mirrored)
	leader, replicaErr := p.leader(w.o.Replicas)
	if surveyErr != nil || replicaErr != nil || !leader.IsLeader() {
		return nil
	}
	p.observe(found.at, leader.LogEndOffset(), sp.end)
	if p.observeUpstream(sp.upstream) {
		w.link.wake()
	}
	if c := p.copier.Load(); c == nil || c.leader != leader || !c.isCopying() {
		return nil
	}
	p.mu.Lock()
	start := min(sp.start, p.mu.began)
	p.mu.Unlock()
	switch {
	case !w.followsStart():
	case final:
		start = sp.start
	default:
		start = max(start, min(sp.start, sp.undeletable))
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return leader.FollowStart(ctx, start)
}

// followsStart reports whether the source's deletions apply here. They do unless the mirrored
// topics have a retention of their own.
func (w *watcher) followsStart() bool {
	return w.mirror.Settings && !slices.ContainsFunc(w.mirror.TopicConfig, func(s protocol.Setting) bool { return strings.HasPrefix(s.Key, "retention.") })
}

// readCleanups reads the retention of topics at the source, if that is due.
func (w *watcher) readCleanups(ctx context.Context, topics []string) {
	known := *w.cleanups.Load()
	isNew := func(topic string) bool { _, ok := known[topic]; return !ok }
	if w.mirror.State.IsStopped() || time.Since(w.cleanupsAt) < cleanupsInterval && !slices.ContainsFunc(topics, isNew) {
		return
	}
	settings, err := w.source.settings(ctx, topics)
	if err != nil { // the next look tries again
		return
	}
	cleanups := map[string]cleanup{}
	for topic, s := range settings {
		cleanups[topic] = newCleanup(s.values)
	}
	w.cleanups.Store(&cleanups)
	w.cleanupsAt = time.Now()
}

// lagLimit returns the lag at which a topic with these settings may lose records or tombstones
// that are not copied; 0 if there is none.
func lagLimit(settings map[string]string) (limit time.Duration) {
	for policy, key := range map[string]string{"delete": "retention.ms", "compact": "delete.retention.ms"} {
		ms, err := strconv.ParseInt(settings[key], 10, 64)
		if err != nil || ms < 0 || ms > century.Milliseconds() || !strings.Contains(settings["cleanup.policy"], policy) {
			continue
		}
		if d := time.Duration(max(ms, 1)) * time.Millisecond; limit == 0 || d < limit {
			limit = d
		}
	}
	return limit
}
