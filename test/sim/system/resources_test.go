//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"ottla/internal/base/vfs"
)

// These checks look for what nodes do not release. The bubble itself checks goroutines: a run
// panics if one is left at its end.

// checkConnectionsEnd waits until no node keeps a connection to a client. All clients have ended.
func (r *run) checkConnectionsEnd() {
	r.overdue.Wait()
	_ = r.retry("close the connections of clients that are gone", func() error {
		for _, m := range r.machines {
			if n := r.net.OpenConns(m.host)[clientHost]; n > 0 {
				return fmt.Errorf("node %d has %d open", m.id, n)
			}
		}
		return nil
	})
}

// stopAll shuts all nodes down cleanly at once, so that checkReleased sees each of them.
func (r *run) stopAll() {
	var all sync.WaitGroup
	for _, m := range r.machines {
		m.update(func() { m.faults.down++ })
		all.Go(m.stop)
	}
	all.Wait()
}

// checkReleased is called when a process has shut down or has failed to start. A program that
// embeds ottla goes on running then, so no file and no connection may be left open. Only a shutdown
// that has given up on a faulty disk, as ended says, leaves them until that responds.
func (m *machine) checkReleased(p *process, disk *vfs.Mem, ended error) {
	files, conns := disk.OpenFiles(), m.cluster.net.OpenConns(m.host)
	switch {
	case m.isKilled(p): // the connections may be its successor's
	case errors.Is(ended, context.DeadlineExceeded) && m.holdsUpFiles():
	case len(files) > 0:
		m.cluster.fail("leak", "node %d has ended, and left these files open: %v", m.id, files)
	case len(conns) > 0 && m.cluster.net.stray == nil: // a stray request has a connection of its own
		m.cluster.fail("leak", "node %d has ended, and left connections to these hosts open: %v", m.id, conns)
	}
}
