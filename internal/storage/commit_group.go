package storage

import "time"

// A CommitGroup holds back the syncs of several appends to one [Dir], so that one commit of the
// journal takes them all. Otherwise the first append would start a commit by itself, and the others
// would wait for the next.
//
// A log in a group is in none of the flusher's queues, so Start or Commit must follow soon. The
// zero value is ready, and so is a group after either of them. One goroutine at a time may use it.
type CommitGroup struct {
	began time.Time // zero until Now is called
	syncs []groupedSync
	due   []dueLog // only to reuse its memory
}

// A groupedSync is a log that is to be durable up to an offset at once. At 0 nobody waits for it.
type groupedSync struct {
	log    *Log
	offset int64
}

// Now returns the time of the group's appends. It reads the clock once for all of them. A nil group
// reads it each time.
func (g *CommitGroup) Now() time.Time {
	if g == nil {
		return time.Now()
	}
	if g.began.IsZero() {
		g.began = time.Now()
	}
	return g.began
}

// SyncTo is [Log.SyncTo], held back.
func (g *CommitGroup) SyncTo(l *Log, offset int64) {
	if last := len(g.syncs) - 1; last >= 0 && g.syncs[last].log == l {
		g.syncs[last].offset = max(g.syncs[last].offset, offset)
		return
	}
	g.syncs = append(g.syncs, groupedSync{l, offset})
}

// Start starts the syncs that somebody waits for, and schedules the others. It does not block.
func (g *CommitGroup) Start() {
	if c := g.schedule(); c != nil {
		c.prompt.add(g.due...)
	}
	g.reset()
}

// Commit is Start for a caller that has nothing to do until the logs are durable. If the disk is
// fast and no commit is in flight, the caller's goroutine makes the commit, which saves two
// wake-ups. If the disk stalls in that commit, so does the caller. Logs that the commit did not
// take may not be durable yet when Commit returns.
func (g *CommitGroup) Commit() {
	switch c := g.schedule(); {
	case c == nil:
	case !c.d.HasFastDisk():
		c.prompt.add(g.due...)
	case c.prompt.join(g.due...):
		c.commitOnce(&c.prompt)
	}
	g.reset()
}

// schedule fills g.due with the logs for the committer's prompt lane, and hands the others to the
// flusher. It returns that committer, or nil if no log is for it.
func (g *CommitGroup) schedule() *committer {
	if len(g.syncs) == 0 {
		return nil
	}
	h := g.syncs[0].log.home
	for _, s := range g.syncs {
		l := s.log
		l.await(s.offset)
		if bytes, ok := l.promptBytes(); ok && l.home == h {
			g.due = append(g.due, dueLog{l, bytes})
		} else {
			l.appended()
		}
	}
	if g.due = h.flusher.takeAtOnce(g.due); len(g.due) == 0 {
		return nil
	}
	for _, due := range g.due {
		due.log.unwritten.schedule()
	}
	return h.committer
}

func (g *CommitGroup) reset() {
	clear(g.syncs)
	clear(g.due)
	*g = CommitGroup{syncs: g.syncs[:0], due: g.due[:0]}
}

// promptBytes returns how many bytes the log has to commit, if they belong in the prompt lane.
func (l *Log) promptBytes() (bytes int64, ok bool) {
	if l.committer == nil || l.committer.kept.Load() || l.awaited.Load() <= l.dir.gate.submitted(&l.durable).Offset {
		return 0, false
	}
	e, _, ok := l.unjournaled()
	return int64(e.Bytes), ok && e.Bytes < bulkBytes
}

// takeAtOnce makes logs due at once. It returns those that the caller has to pass to the committer:
// the others were due already.
func (f *flusher) takeAtOnce(logs []dueLog) []dueLog {
	taken := logs[:0]
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, due := range logs {
		if f.scheduleLocked(due.log, atOnce) {
			taken = append(taken, due)
		}
	}
	return taken
}
