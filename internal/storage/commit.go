package storage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage/journal"
)

// journalFile is the journal of a log directory. It is a file, since Apache Kafka refuses unknown
// directories there.
const journalFile = "ottla-journal"

// bypassBytes is how many bytes of a log, at least, are synced in their segment and not copied to
// the journal. That takes three requests to the disk, while the journal writes each byte twice. At
// this size both come to some 62 MB a second on a cloud volume of 3,000 requests and 125 MB a
// second.
const bypassBytes = 64 << 10

// A committer makes the appends to the logs of a Dir durable through its journal: a group commit.
// It takes all logs that have become due during the last commit. It waits for more only on a
// throttled volume: see commitPace.
//
// It reads the bytes from the segment files, where they are in the page cache. So an append knows
// nothing of the journal, and the journal has all of a log between its recovery point and its
// durable offset, whatever acks the producers asked for.
type committer struct {
	d    *Dir
	wake chan struct{} // one slot: there are due logs
	// journal is nil until it is needed. opening is a slot for the goroutine that opens it.
	journal atomic.Pointer[journal.Journal]
	opening chan struct{}
	// kept says that the journal still has the replayed entries of the last process, and must not
	// be opened: see Dir.saveEvidence. It is set only before any log is open.
	kept    atomic.Bool
	sweeper sweeper
	pace    commitPace // of the goroutine that runs
	mu      struct {
		sync.Mutex
		due []*Log
	}
}

func newCommitter(d *Dir) *committer {
	c := &committer{d: d, wake: make(chan struct{}, 1), opening: make(chan struct{}, 1)}
	c.sweeper.init(d)
	return c
}

// open returns the journal, which the first call opens. The last process's entries must have been
// replayed.
func (c *committer) open() (*journal.Journal, error) {
	if j := c.journal.Load(); j != nil {
		return j, nil
	}
	c.opening <- struct{}{}
	defer func() { <-c.opening }()
	if j := c.journal.Load(); j != nil {
		return j, nil
	}
	o := journal.Options{MaxBytes: c.d.o.JournalBytes, MayGrow: c.d.space.claimSpare}
	if total, _, err := c.d.Space(); err == nil { // the journal shrinks only at a stop
		o.MaxBytes = min(o.MaxBytes, int64(total/16))
	}
	j, err := journal.Open(c.d.fs, c.path(), o)
	c.journal.Store(j)
	return j, err
}

// ensureFile makes sure that the journal exists. A binding without one means that it is lost.
func (c *committer) ensureFile() error {
	if c.kept.Load() {
		return nil
	}
	_, err := c.open()
	return err
}

func (c *committer) path() string { return filepath.Join(c.d.o.Path, journalFile) }

// close closes the journal after run has returned. With synced set, all logs are closed and synced,
// and it empties the journal.
func (c *committer) close(synced bool) error {
	j := c.journal.Swap(nil)
	if j == nil {
		return nil
	}
	if err := j.Close(); err != nil || !synced {
		return err
	}
	return journal.Empty(c.d.fs, c.path())
}

// offer has a due log committed, and returns true, if the journal is likely to take it.
func (c *committer) offer(l *Log) bool {
	if _, _, ok := l.unjournaled(); !ok || c.kept.Load() {
		return false
	}
	c.mu.Lock()
	c.mu.due = append(c.mu.due, l)
	c.mu.Unlock()
	nudge(c.wake)
	return true
}

// run commits until ctx ends.
func (c *committer) run(ctx context.Context) {
	var g group
	var due []*Log
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		if delay := c.pace.delay(time.Now()); delay > 0 && sleep.For(ctx, delay) != nil {
			return
		}
		c.mu.Lock()
		due, c.mu.due = c.mu.due, due[:0]
		c.mu.Unlock()
		for _, l := range due {
			if !c.join(&g, l) {
				c.d.flusher.bypass(l)
			}
		}
		c.commit(&g)
		clear(due)
	}
}

// A group is the logs of one commit. It holds their flush slots.
type group struct {
	batch *journal.Batch
	logs  []*Log
	ends  []*Position // of the logs, as far as batch has them
}

// join adds what l has to make durable to g, which it commits first if there is no room. It returns
// false if the log's own files have to be synced instead.
func (c *committer) join(g *group, l *Log) bool {
	j, err := c.open()
	if err != nil {
		_ = c.d.health.judge(err)
		return false
	}
	if g.batch == nil {
		g.batch = j.NewBatch()
	}
	if !l.tryLockFlush() {
		return false
	}
	e, end, ok := l.unjournaled()
	if ok && !g.batch.Fits(e) {
		c.commit(g)
	}
	if !ok || !g.batch.Fits(e) || l.copyTo(g.batch, e) != nil { // an fsync tells whether the disk has failed
		<-l.flushing
		return false
	}
	l.binding.used = true
	g.logs, g.ends = append(g.logs, l), append(g.ends, end)
	return true
}

// commit makes the logs of g durable, and empties g.
func (c *committer) commit(g *group) {
	if len(g.logs) == 0 {
		return
	}
	j := c.journal.Load()
	c.sweeper.add(g.logs, j.Mark()) // before the commit: see sweeper.needed
	begun, bytes := time.Now(), g.batch.Bytes()
	err := j.Commit(g.batch)
	switch {
	case err == nil:
		c.pace.observe(begun, time.Now())
		c.d.metrics.committed(begun, bytes)
		c.d.flusher.awaited.add(time.Since(begun))
	case errors.Is(err, journal.ErrFull):
		c.sweeper.full.Store(true)
	default:
		_ = c.d.health.fail(fmt.Errorf("commit to %s: %w", c.path(), err))
	}
	for i, l := range g.logs {
		if err != nil {
			<-l.flushing
			c.d.flusher.bypass(l)
			continue
		}
		l.advanceDurable(g.ends[i])()
		<-l.flushing
		c.d.flusher.synced(l, nil)
	}
	clear(g.logs)
	g.logs, g.ends = g.logs[:0], g.ends[:0]
}

// unjournaled returns the entry that would make l durable up to its end. ok is false if the log's
// own files have to be synced: more than records has changed, or there are too many bytes. The
// result is certain only under the flush slot.
func (l *Log) unjournaled() (e journal.Entry, end *Position, ok bool) {
	from, end := l.durable.Load(), &l.end.Load().Position
	e = journal.Entry{Log: l.name, Token: l.binding.token.Load(), Segment: end.SegmentBase, Pos: from.Pos, Bytes: end.Pos - from.Pos, NextOffset: end.Offset}
	ok = e.Token != 0 && from.Pos >= 0 && from.SegmentBase == end.SegmentBase && 0 < e.Bytes && e.Bytes < bypassBytes
	// After a roll the log ends in the old segment until the next append. That one may be sealed
	// already, and is then rewritten without a new token.
	if a := l.active(); a == nil || a.Base != end.SegmentBase || a.HasUnsyncedAnchors() {
		ok = false
	}
	// Leader epochs may wait: above the recovery point, recovery takes them from the batches.
	return e, end, ok && l.unsynced.Load()&^unsyncedEpochs == 0 && !l.unsealed() && l.usable() == nil
}

// copyTo adds e to a batch, with its bytes from the segment file. After an error the segment has to
// be synced instead. The flush slot is held.
func (l *Log) copyTo(b *journal.Batch, e journal.Entry) error {
	segments := *l.segments.Load()
	i := segmentAt(segments, e.Segment) // the log may have rolled since
	if i < 0 || segments[i].Base != e.Segment {
		return fmt.Errorf("segment %d of %s is gone", e.Segment, l.tp)
	}
	p, err := segments[i].Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	return b.Add(e, p.File())
}
