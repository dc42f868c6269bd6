package replica

import "ottla/internal/storage"

// An AppendGroup holds back what follows from the appends of one request: the syncs of the logs,
// and the wakes of fetches. Otherwise the first append would start a commit of the journal and a
// round of replication by itself, and the others would have to wait for the next.
//
// The zero value is ready, and so is a group after Release. One goroutine at a time may use it.
type AppendGroup struct {
	wakes wakes
	syncs []awaitedSync
}

// An awaitedSync is a log that is to be durable up to an offset at once.
type awaitedSync struct {
	log    *storage.Log
	offset int64
}

// Release starts what the group's appends have made due. It must be called before the caller waits
// for anything.
func (g *AppendGroup) Release() {
	for _, s := range g.syncs {
		s.log.SyncTo(s.offset)
	}
	g.wakes.run()
	clear(g.syncs)
	clear(g.wakes)
	g.syncs, g.wakes = g.syncs[:0], g.wakes[:0]
}
