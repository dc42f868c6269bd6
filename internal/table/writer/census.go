package writer

import (
	"context"
	"errors"
	"sync"
	"time"

	"ottla/internal/schema/typed"
	"ottla/internal/table"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/rows"
)

const (
	// recentPeriod is the least time that the recent rows cover. They cover at most twice as much.
	recentPeriod = 30 * time.Minute
	// listedPerCycle is how many files a cycle lists on average: one page of S3.
	listedPerCycle = 1000
)

// rowCounts are those of some data files.
type rowCounts struct{ rows, undecoded, extra int64 }

func (n *rowCounts) add(m rowCounts) {
	n.rows, n.undecoded, n.extra = n.rows+m.rows, n.undecoded+m.undecoded, n.extra+m.extra
}

// countRows goes by the statistics of the files.
func (j *job) countRows(schema typed.Type, files ...datafile.File) (n rowCounts) {
	notNull := func(f datafile.File, column string) int64 {
		i := schema.Index(column)
		if i < 0 {
			return 0
		}
		if s := f.Columns[schema.Fields[i].ID]; s.Values != datafile.Unknown && s.Nulls != datafile.Unknown {
			return s.Values - s.Nulls
		}
		return 0
	}
	for _, f := range files {
		n.add(rowCounts{rows: f.Rows, extra: notNull(f, rows.ExtraColumn)})
		if !j.keyed() {
			n.undecoded += notNull(f, rows.ErrorColumn)
		}
	}
	return n
}

// A census has the figures of a table that its metadata does not have. It follows the commits of
// this broker, so it is seldom taken again. No commit depends on it.
type census struct {
	mu       sync.Mutex
	counts   rowCounts
	snapshot int64 // that counts are of; 0 for none

	recent      [2]rowCounts // in the current period, and in the one before
	periodBegan time.Time

	storedBytes int64
	unlisted    int // files of the last listing, less listedPerCycle for each cycle since

	rewriteBegan time.Time // zero unless a rewrite is running
	rewrite      time.Duration
	rewriteBytes int64
}

// committed follows a snapshot of this broker. added counts the rows of c.Added.
func (c *census) committed(before, after *format.Metadata, change format.Change, added rowCounts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.storedBytes += bytesOf(change.Added)
	if change.Compaction {
		added = rowCounts{}
	} else if len(change.Removed) > 0 {
		return
	}
	c.rotateLocked()
	c.recent[0].add(added)
	if s := after.Current(); c.snapshot == before.CurrentSnapshotID && s != nil && (s.ParentID == nil || *s.ParentID == c.snapshot) {
		c.counts.add(added)
		c.snapshot = s.ID
	}
}

func (c *census) rotateLocked() {
	switch age := time.Since(c.periodBegan); {
	case age >= 2*recentPeriod:
		c.recent, c.periodBegan = [2]rowCounts{}, time.Now()
	case age >= recentPeriod:
		c.recent, c.periodBegan = [2]rowCounts{1: c.recent[0]}, c.periodBegan.Add(recentPeriod)
	}
}

func (c *census) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// fill sets the fields of a status that the census has. allowance is how long a rewrite may take.
func (c *census) fill(s *table.Status, allowance time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rotateLocked()
	s.StoredBytes, s.Undecoded, s.Extra = c.storedBytes, c.counts.undecoded, c.counts.extra
	s.RecentRows, s.RecentUndecoded = c.recent[0].rows+c.recent[1].rows, c.recent[0].undecoded+c.recent[1].undecoded
	s.RewriteMs, s.RewriteBytes = c.rewrite.Milliseconds(), c.rewriteBytes
	if running := time.Since(c.rewriteBegan); !c.rewriteBegan.IsZero() && running > allowance {
		s.RewriteMs = max(s.RewriteMs, running.Milliseconds())
	}
}

func bytesOf(files []datafile.File) (n int64) {
	for _, f := range files {
		n += f.Bytes
	}
	return n
}

// timeRewrite begins to time a rewrite. done takes the files that it has replaced. It notes whether
// rewriting keeps the table from its interval: it has taken longer than the interval allows, or
// most of a cycle that has left records unread.
func (c *cycle) timeRewrite() (done func(replaced []datafile.File)) {
	census, began := &c.status.census, time.Now()
	if c.keyed() {
		census.update(func() { census.rewriteBegan = began })
	}
	return func(replaced []datafile.File) {
		took := time.Since(began)
		limits := len(replaced) > 0 && (took > allowance(c.table) || c.behind && took > began.Sub(c.boundsAt))
		census.update(func() {
			if census.rewriteBegan, census.rewrite, census.rewriteBytes = (time.Time{}), 0, 0; limits {
				census.rewrite, census.rewriteBytes = took, bytesOf(replaced)
			}
		})
	}
}

// allowance is the part of a table's interval that is left for a cycle; see [job.period].
func allowance(a table.Assignment) time.Duration { return a.Spec.Interval() / 3 }

// survey brings the census up to date with the target, as far as that is due. Its errors leave the
// last figures in place.
func (t *target) survey(ctx context.Context) {
	if t.metadata == nil || t.dir.Store == nil || t.stored().Owner != t.owner() {
		return
	}
	c := &t.status.census
	var counted, listed bool
	c.update(func() {
		c.unlisted -= listedPerCycle
		counted, listed = c.snapshot == t.metadata.CurrentSnapshotID, c.unlisted > 0
	})
	err := t.pacer.compute(ctx, func() (err error) {
		if !counted {
			err = t.recount(ctx)
		}
		if !listed {
			err = errors.Join(err, t.measure(ctx))
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		t.logger.Debug("cannot count the rows or bytes of table", "error", err)
	}
}

// recount reads the manifests of the current snapshot.
func (t *target) recount(ctx context.Context) error {
	schema, err := t.metadata.Schema()
	if err != nil || t.keyed() && schema.Index(rows.ExtraColumn) < 0 {
		return err
	}
	var n rowCounts
	for f, err := range format.Files(ctx, t.dir, t.metadata) {
		if err != nil {
			return err
		}
		n.add(t.countRows(schema, f))
	}
	c := &t.status.census
	c.update(func() { c.counts, c.snapshot = n, t.metadata.CurrentSnapshotID })
	return nil
}

// measure lists the table's location.
func (t *target) measure(ctx context.Context) error {
	files, bytes := 0, int64(0)
	for object, err := range t.dir.Store.List(ctx, t.dir.ListPrefix()) {
		if err != nil && object.Name == "" {
			return err
		}
		files, bytes = files+1, bytes+object.Size
	}
	c := &t.status.census
	c.update(func() { c.unlisted, c.storedBytes = files, bytes })
	return nil
}
