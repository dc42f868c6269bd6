package memnet

// A name is the state of a host's name in DNS.
type name struct {
	stale   int // calls of Release whose new address is not published yet
	version int // counts the addresses that the name has had
}

// leadsTo reports whether an attempt to connect, which resolved the name when it was as in
// resolved, reaches the host now.
func (now name) leadsTo(resolved name) bool { return resolved.stale == 0 && now == resolved }

// Release takes a host's address away, as the deletion of a pod does. The host has a new one at
// once, with which it can listen and dial.
//
// Until publish is called, its name resolves to the old address, as from a DNS cache. An attempt to
// connect there is not refused, and does not succeed after publish: it hangs until its context
// ends. The host's connections on links that are cut now stay silent when those heal, until reset
// is called, which stands for TCP's keep-alive. Each of the two functions may be called once.
func (n *Network) Release(host string) (publish, reset func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[host] = name{n.names[host].stale + 1, n.names[host].version + 1}
	var silenced []*pipe
	for p := range n.pipes {
		if (p.way.from == host || p.way.to == host) && n.links[p.way].cut && !p.silent {
			p.silent, silenced = true, append(silenced, p)
		}
	}
	publish = func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.names[host] = name{n.names[host].stale - 1, n.names[host].version}
	}
	reset = func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, p := range silenced {
			p.silent = false
			p.relinkLocked(n.links[p.way], !p.isCutLocked())
		}
	}
	return publish, reset
}

// isCutLocked reports whether what is written to the pipe now does not arrive.
func (p *pipe) isCutLocked() bool { return p.silent || p.network.links[p.way].cut }
