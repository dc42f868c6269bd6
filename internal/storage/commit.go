package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/journal"
)

// journalFile is the journal of a log directory. It is a file, since Apache Kafka refuses unknown
// directories there.
const journalFile = "ottla-journal"

// bypassBytes is how many bytes of a log, at least, are synced in their segment and not copied to
// the journal. That takes two or three requests to the disk, while the journal writes each byte
// twice. At this size both come to some 60 MB a second on a cloud volume of 3,000 requests and 125
// MB a second. It is well below 64 KiB, since batches stay just under the batch.size that is set.
const bypassBytes = 48 << 10

const (
	// overlapBytes bounds the bytes of a log in overlapping commits. It admits the five batches of
	// 16 KiB that Java's producer has in flight.
	overlapBytes = 96 << 10
	// bulkBytes is three quarters of the clients' default batch size. A producer that fills its
	// batches is after throughput.
	bulkBytes = 12 << 10
)

// A committer makes the appends to the logs of a Dir durable through its journal: a group commit.
// A commit takes all logs that are due, and waits for no more. On a disk with latency the next one
// begins before it has ended.
//
// Small appends that somebody waits for take the prompt lane, which goes first at the disk. Full
// batches, and appends that nobody waits for, take the bulk lane, which is background work.
//
// It takes the bytes from the segments. So an append knows nothing of the journal, and the journal
// has all of a log between its recovery point and its durable offset, whatever acks the producers
// asked for.
type committer struct {
	d *Dir
	// journal is nil until it is needed. opening is a slot for the goroutine that opens it.
	journal atomic.Pointer[journal.Journal]
	opening chan struct{}
	// kept says that the journal still has the replayed entries of the last process, and must not
	// be opened: see Dir.saveEvidence. It is set only before any log is open.
	kept         atomic.Bool
	prompt, bulk commitLane
	// assembling is a slot for the worker that fills a batch and begins its commit. So the entries
	// of a log are in the order of their commits.
	assembling   chan struct{}
	compressFrom time.Time     // see compress; assembling guards it
	grow         chan struct{} // one slot: the journal wants to grow, or to compress
	sweeper      sweeper
}

func newCommitter(d *Dir) *committer {
	c := &committer{d: d, opening: make(chan struct{}, 1), assembling: make(chan struct{}, 1), grow: make(chan struct{}, 1)}
	c.prompt.init(iosched.Commit)
	c.bulk.init(iosched.BulkCommit)
	c.sweeper.init(d)
	return c
}

// start runs the committer's goroutines until ctx ends.
func (c *committer) start(ctx context.Context, workers *sync.WaitGroup) {
	for range iosched.MaxCommitDepth {
		workers.Go(func() { c.work(ctx, &c.prompt) })
		workers.Go(func() { c.work(ctx, &c.bulk) })
	}
	workers.Go(func() { c.keepGrowing(ctx) })
	workers.Go(func() { c.sweeper.run(ctx) })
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

// close closes the journal after its goroutines have returned. With synced set, all logs are closed
// and synced, and it empties the journal.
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

// offer has a due log committed, and returns true, if the journal is likely to take it. awaited
// says that somebody waits for that.
func (c *committer) offer(l *Log, awaited bool) bool {
	e, _, ok := l.unjournaled()
	if !ok || c.kept.Load() {
		return false
	}
	// A full batch takes the bulk lane even if it is awaited. Its producer is after throughput, and
	// in the prompt lane its bytes would delay the small appends of other producers.
	lane := &c.bulk
	if awaited && e.Bytes < bulkBytes {
		lane = &c.prompt
	}
	lane.add(dueLog{l, int64(e.Bytes)})
	return true
}

// work is one worker of a lane, until ctx ends.
func (c *committer) work(ctx context.Context, lane *commitLane) {
	for awaitWake(ctx, lane.start) {
		for again := true; again && ctx.Err() == nil; {
			again = lane.finish(c.commit(lane), c.depth(lane))
		}
	}
}

// commitOnce is a worker for one commit, and leaves the next to the lane's own workers.
func (c *committer) commitOnce(lane *commitLane) {
	if lane.finish(c.commit(lane), c.depth(lane)) {
		lane.start <- struct{}{}
	}
}

// HasFastDisk reports whether the directory's commits are too quick to gain from overlapping.
func (d *Dir) HasFastDisk() bool { return d.disk.IsFast() }

// depth returns how many commits of a lane may overlap.
func (c *committer) depth(lane *commitLane) int {
	if c.journal.Load() == nil {
		return 1
	}
	return c.d.disk.CommitDepth(lane.class)
}

// commit makes the due logs of a lane durable, and returns their group.
func (c *committer) commit(lane *commitLane) *group {
	var permit iosched.Permit
	most := int64(math.MaxInt64)
	if !lane.class.IsCommit() {
		// The bulk lane may wait long for a permit, so it waits before it takes
		// anything. If it held the assembling lock, the prompt lane would queue behind background
		// work. If it had entered a log's gate, so would a truncation or a seal of that log. The
		// logs may also grow meanwhile, and the commit then takes those bytes too.
		most = c.d.disk.Piece()
		permit = c.d.disk.Begin(lane.class, lane.dueBytes(most))
	}
	c.assembling <- struct{}{}
	g := lane.take(most)
	rest := c.assemble(g)
	if len(g.logs) == 0 {
		// All due logs have bypassed the journal. The lane may have others, for which no worker
		// could begin while this one was collecting. Adding no log starts that worker.
		<-c.assembling
		permit.Cancel()
		lane.add()
		return g
	}
	c.compress(g.batch)
	begun, bytes := time.Now(), g.batch.Bytes()
	if lane.class.IsCommit() {
		// The prompt lane never waits for its permit, so it can take it here, with the exact size.
		permit = c.d.disk.Begin(lane.class, bytes)
	}
	// The assembling lock is held until the commit has its place in the journal. A log's next entry
	// begins where this one ends, and must neither be assembled before that end is noted, nor get
	// an earlier place. The wait for the disk needs no lock, which is what lets commits overlap.
	commit, err := c.begin(g)
	<-c.assembling
	lane.add(rest...)
	if err != nil {
		permit.Cancel()
		c.refuse(g, err)
		return g
	}
	// The flusher is told now, and not when the commit has ended, so that a log's next append can
	// be due for another commit at once. This acknowledges nothing: only complete raises the
	// durable offset.
	for _, l := range g.logs {
		c.d.flusher.synced(l, nil)
	}
	err = commit.Finish()
	permit.End(bytes)
	if err == nil {
		c.d.metrics.committed(begun, bytes)
		c.d.flusher.awaited.add(time.Since(begun))
	}
	c.complete(g, err)
	return g
}

// assemble fills the batch of g with its due logs, and returns those for which it has no room. A
// log that the journal cannot take has its own files synced instead.
func (c *committer) assemble(g *group) (rest []dueLog) {
	now := time.Now()
	for i, due := range g.due {
		l := due.log
		if !l.dir.gate.enter() {
			// The log is being truncated, sealed or closed. Waiting for that would hold up all
			// other logs of the commit.
			c.d.flusher.bypass(l)
			continue
		}
		// offer has checked this too, but outside the gate, and the log may have changed since.
		e, end, ok := l.unjournaled()
		ok = ok && c.ensureBatch(g)
		fits := ok && g.batch.Fits(e)
		if ok && !fits && len(g.logs) > 0 {
			// The batch is full, and the next commit takes the rest. An entry that does not fit an
			// empty batch must not take this branch, or it would be put off for ever.
			l.dir.gate.leave()
			return g.due[i:]
		}
		if !fits || l.segments.copyTo(g.batch, e, now) != nil {
			// A sync of the log's own files is always correct, only slower. An error of the copy is
			// not reported here: that sync shows whether the disk has failed.
			l.dir.gate.leave()
			c.d.flusher.bypass(l)
			continue
		}
		l.binding.used = true
		g.logs, g.ends = append(g.logs, l), append(g.ends, end)
	}
	return nil
}

// ensureBatch gives g a batch, and reports whether it could. It may open the journal, which empties
// it. So an open log must have entered the commit: the directory closes its logs first.
func (c *committer) ensureBatch(g *group) bool {
	if g.batch != nil {
		return true
	}
	j, err := c.open()
	if c.d.health.judge(err) != nil {
		return false
	}
	g.batch = j.NewBatch()
	return true
}

// begin begins the commit of an assembled group.
func (c *committer) begin(g *group) (*journal.Commit, error) {
	j := c.journal.Load()
	// The logs are queued for the sweep before their commit begins. In the other order the sweeper
	// could find its queue empty, and release a commit whose records no segment has synced. See
	// sweeper.needed.
	c.sweeper.add(g.logs, j.Mark())
	commit, err := j.Begin(g.batch)
	if err != nil {
		return nil, err
	}
	for i, l := range g.logs {
		l.dir.gate.noteInFlight(g.ends[i])
	}
	if j.WantedGrowth() > 0 {
		sleep.Wake(c.grow)
	}
	return commit, nil
}

// refuse has the files of a group's logs synced, since its commit could not begin.
func (c *committer) refuse(g *group, err error) {
	c.noteError(err)
	for _, l := range g.logs {
		l.dir.gate.leave()
		c.d.flusher.bypass(l)
	}
}

// complete tells the logs of a group how its commit has ended.
func (c *committer) complete(g *group, err error) {
	c.noteError(err)
	for i, l := range g.logs {
		// The durable offset rises before the log leaves the gate. Afterwards a truncation may
		// shorten the log, and this commit's end would then count for records that it never had.
		if err == nil {
			l.advanceDurable(g.ends[i])()
		}
		// The flusher has taken these records for done since the commit began. If that has failed
		// and the log is still usable, it has to be told again, or they would wait for the next
		// append.
		if l.dir.gate.leave(); err != nil && l.dir.usable() == nil {
			l.scheduleSync()
		}
	}
}

// noteError takes in the result of a write to the journal.
func (c *committer) noteError(err error) {
	switch {
	case errors.Is(err, journal.ErrFull):
		// The disk is intact. The logs sync their own files until the sweeper has released commits,
		// which it now does at its next step.
		c.sweeper.full.Store(true)
	case err != nil:
		// After a failed write or sync it is unknown what the journal has, and a second sync may
		// succeed without writing what the kernel has dropped. So the directory takes nothing more.
		_ = c.d.health.fail(fmt.Errorf("commit to %s: %w", c.path(), err))
	}
}

// leastGrowth is by how many bytes the journal grows at a time, or a piece if that is more. Each
// step changes the file's metadata, and the commits beside it wait until that is durable.
const leastGrowth = 256 << 10

// keepGrowing prepares the journal's file for the next commits, until ctx ends.
func (c *committer) keepGrowing(ctx context.Context) {
	for awaitWake(ctx, c.grow) {
		j := c.journal.Load()
		if c.d.o.CompressJournal() && !j.AllowsCompression() {
			c.noteError(j.AllowCompression())
		}
		n := min(j.WantedGrowth(), max(c.d.disk.Piece(), leastGrowth))
		permit := c.d.disk.Begin(iosched.Checkpoint, n)
		n, err := j.Grow(n)
		if permit.End(n); !errors.Is(err, journal.ErrFull) { // the commits go on in the blocks that it has
			c.noteError(err)
		}
	}
}

// unjournaled returns the entry that would make l durable up to its end, after the commits in
// flight. ok is false if the log's own files have to be synced: more than records has changed, or
// there are too many bytes. The result is certain only for a commit that the log has entered.
func (l *Log) unjournaled() (e journal.Entry, end Position, ok bool) {
	durable, from, end := l.durable.Load(), l.dir.gate.submitted(&l.durable), l.End()
	e = journal.Entry{Log: l.name, Token: l.binding.token.Load(), Segment: end.SegmentBase, Pos: from.Pos, Bytes: end.Pos - from.Pos, NextOffset: end.Offset}
	// An entry is one range of bytes in one segment, which a replay writes back only under the
	// log's token. It has to begin where the durable or submitted bytes end, or the replay would
	// leave a gap.
	continues := e.Token != 0 && from.Pos >= 0 && from.SegmentBase == end.SegmentBase
	// The journal writes each byte twice, which pays only for few bytes. That includes the bytes of
	// the commits in flight, if this one would overlap them.
	small := 0 < e.Bytes && e.Bytes < bypassBytes && (from == durable || end.Pos-durable.Pos < overlapBytes)
	// After a roll the log ends in the old segment until the next append. That one may be sealed
	// already, and is then rewritten without a new token: a replay would write the old bytes over
	// the compacted segment. And the journal does not have anchors. Without its anchor, recovery
	// would take the gap before a batch for corruption, and truncate the batch.
	a := l.segments.active()
	needsOwnSync := a == nil || a.Base != end.SegmentBase || a.HasUnsyncedAnchors()
	// Nor does the journal have the names of new files, or a seal. Leader epochs may wait: above
	// the recovery point, recovery takes them from the batches.
	onlyRecords := l.dir.unsynced.Load() == 0 && !l.segments.awaitsSeal()
	return e, end, continues && small && !needsOwnSync && onlyRecords && l.dir.usable() == nil
}
