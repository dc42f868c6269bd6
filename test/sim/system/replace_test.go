//go:build slow

package system

import "sync"

// replace gives the id of a broker that is cut off to a process on another host, with an empty
// disk. After the time "back" the old process, which has kept running, reaches the cluster again,
// and the new one loses its links to the other brokers for the time "cut". The time "for" after
// that, the new host is switched off and the old one restarts.
//
// The node must not be a controller. Clients never reach the new process.
func replace(r *run, s step) {
	old := r.target(s)
	reconnect := r.isolate(old)
	successor := newMachine(r.cluster, old.id)
	successor.host, successor.newDisks = old.host+"-new", successor.logDirs()
	var links []link
	for _, other := range r.machines {
		r.net.addDelay(successor.host, other.host, r.rtt/2)
		if other.isBroker() {
			links = append(links, link{successor.host, other.host}, link{other.host, successor.host})
		}
	}
	var supervisor sync.WaitGroup
	supervisor.Go(successor.supervise)
	r.sleep(s.duration("back"))

	heal := r.net.cut(links)
	reconnect()
	r.logf("the replaced process of node %d is back", old.id)
	r.sleep(s.duration("cut"))
	heal()
	r.sleep(s.duration("for"))

	successor.switchOff()
	supervisor.Wait()
	old.update(func() {
		old.killLocked(1, nil)
		old.newDisks = old.logDirs() // the metadata has the replicas on the other disk
	})
}
