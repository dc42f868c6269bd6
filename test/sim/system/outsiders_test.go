package system

import (
	"context"
	"fmt"

	"ottla/internal/base/vfs"
)

// These operations leave replicas running outside the ISR.

// stallSyncs blocks the fsyncs of a node's current process in its last log directory. Unlike under
// stallDisk, writes still reach the page cache, so a follower's log gets far ahead of its disk.
func stallSyncs(r *run, s step) {
	m := r.target(s)
	stall, end := context.WithCancel(r.ctx)
	defer end()
	m.update(func() {
		p, disk, dirs := m.process, m.disk, m.logDirs()
		if p == nil {
			return
		}
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && isIn(op.Path, dirs[len(dirs)-1]) {
				select {
				case <-stall.Done():
				case <-p.ctx.Done():
				}
			}
			return m.beforeDiskOp(p, disk, op)
		})
	})
	r.sleep(s.duration("for"))
}

func drawCutLeader(d *draw) string {
	return d.drawOnce("cut-leader", when(d.brokers >= 3 && !d.combined && d.minISR == 2, fmt.Sprint("older=", pick(d, 1, 5))))
}

// cutLeader cuts the leader of a partition with "older" records off from both followers, until the
// partition has taken writes again. The controllers and the clients still reach all three.
func cutLeader(r *run, s step) {
	withReplicatedTopic(r, s, oneSegment, func(w *producer, p *partition) {
		w.sendSingly(p, s.int("older"))
		leader := r.machine(1).host
		for _, follower := range r.machines[1:3] {
			defer r.net.cut([]link{{leader, follower.host}, {follower.host, leader}})()
		}
		w.sendSingly(p, 5) // no fault counts now, so the run fails unless this succeeds
	})
}
