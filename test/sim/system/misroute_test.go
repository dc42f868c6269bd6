//go:build slow

package system

import (
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A misrouting has the other nodes' new connections to an address end at another cluster.
type misrouting struct {
	to  string
	tap func(kmsg.Key) error // sees each request there
}

// harmlessKeys are the APIs by which a node finds out where a connection has led.
var harmlessKeys = []kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata}

// misroute lets the address of a broker lead to the first broker of the cluster "to", as a wrong
// advertised.listeners would. The nodes must send that no other request than the harmless ones.
// Existing connections stay, so a script restarts the broker meanwhile.
func misroute(r *run, s step) {
	defer r.beginFault()()
	m := r.machines[s.int("node")-1]
	address := m.host + ":9092"
	var requests atomic.Int64
	r.net.misrouted.Store(address, misrouting{r.runOf(s.text("to")).machines[0].host + ":9092", func(key kmsg.Key) error {
		if requests.Add(1); !slices.Contains(harmlessKeys, key) {
			r.fail("other-cluster", "a node sends %s to another cluster, which has the address of broker %d", key.Name(), m.id)
		}
		return nil
	}})
	r.sleep(s.duration("for"))
	r.net.misrouted.Delete(address)
	if requests.Load() == 0 {
		r.fail("stuck", "no node has tried to reach broker %d", m.id)
	}
}
