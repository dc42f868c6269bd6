//go:build slow

package system

import (
	"context"
	"fmt"
	"strings"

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
	arguments := fmt.Sprint("older=", pick(d, 1, 5), when(d.chance(70), " followers="+pick(d, "stop", "kill")+when(d.disks > 1 && d.chance(50), " by=disk")))
	return d.drawOnce("cut-leader", when(d.brokers >= 3 && !d.combined && d.minISR == 2, arguments))
}

// cutLeader cuts the leader of a partition with "older" records off from both followers, until the
// partition has taken writes again. The controllers and the clients still reach all three.
//
// With "followers", these are down when the fault begins, after a stop or a kill. With by=disk, the
// leader's second disk stalls instead, and has the partition.
func cutLeader(r *run, s step) {
	withReplicatedTopic(r, s, oneSegment, func(w *producer, p *partition) {
		leader, followers := r.machine(1), r.machines[1:3]
		w.sendSingly(p, s.int("older"))
		if s.text("by") == "disk" {
			moveDir(r, step{args: strings.Fields(fmt.Sprintf("node=1 topic=%s dir=%s", p.topicName, leader.logDirs()[1]))})
			r.sleep(longAbsence)
		}
		var restarts []func()
		if end := map[string]func(*machine){"stop": (*machine).stop, "kill": (*machine).kill}[s.text("followers")]; end != nil {
			for _, m := range followers {
				restarts = append(restarts, m.count(&m.faults.down))
				end(m)
			}
			r.sleep(longAbsence)
		}
		if s.text("by") == "disk" {
			// A follower has to read these records before it joins in the leader's next epoch.
			loose := r.newProducer(s)
			defer loose.close()
			_, _ = loose.sendOnce(loose.newBatch(p, nil), nil, 1) // the history has the outcome
			leader.stop()
			r.sleep(longAbsence)
			defer leader.count(&leader.faults.stalledReads)()
			defer leader.count(&leader.faults.stalledDisk)()
		} else {
			defer r.sever(leader, followers...)()
		}
		for _, restart := range restarts {
			restart()
		}
		w.sendSingly(p, 5) // no fault counts now, so the run fails unless this succeeds
	})
}
