package replica

import (
	"time"

	"ottla/internal/storage"
)

// An AppendGroup holds back what follows from the appends of one request: the syncs of the logs,
// and the wakes of followers. Otherwise the first append would start a commit of the journal and a
// round of replication by itself, and the others would have to wait for the next.
//
// A group has the appends to one log directory at a time, so that a stalled disk holds back nothing
// of another. The zero value is ready, and so is a group after Release. One goroutine at a time may
// use it.
type AppendGroup struct {
	dir      *directory
	syncs    storage.CommitGroup
	appended []*Partition
	wakes    wakes // only to reuse its memory
}

// enter is called before an append to a log directory, and returns the group of its syncs. A nil
// AppendGroup has none.
func (g *AppendGroup) enter(dir *directory) *storage.CommitGroup {
	if g == nil {
		return nil
	}
	if g.dir != dir {
		g.Release()
		g.dir = dir
	}
	return &g.syncs
}

// now returns the time of the group's appends, or the present one if g is nil.
func (g *AppendGroup) now() time.Time {
	if g == nil {
		return time.Now()
	}
	return g.syncs.Now()
}

// Release starts what the group's appends have made due. It must be called before the caller waits
// for anything. It then waits while one of the logs is far ahead of its disk.
func (g *AppendGroup) Release() {
	g.syncs.Start()
	for _, p := range g.appended {
		p.mu.Lock()
		p.watermarks.subs.fire(&g.wakes, LogEnd)
		p.mu.Unlock()
	}
	g.wakes.run()
	for _, p := range g.appended {
		p.awaitWriteback()
	}
	clear(g.appended)
	g.dir, g.appended = nil, g.appended[:0]
}

// awaitWriteback is [storage.Log.AwaitWriteback].
func (p *partitionCore) awaitWriteback() {
	if log := p.view.Load().log; log != nil {
		log.AwaitWriteback()
	}
}
