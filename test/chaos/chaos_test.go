//go:build chaos

// Package chaos breaks a cluster of three real processes while clients use it, and checks that the
// cluster keeps its word. `make chaos` runs the tests, as root on Linux. With AGAINST=apache the
// nodes are Apache Kafka's, which shows what Kafka itself does.
//
// Each node has a network and a disk of its own. The faults are drawn from a seed: nodes are
// killed, stopped, slowed or cut off, links lose packets, and disks are slow, stalled or full. The
// clients are idempotent producers, readers, two consumer groups, and copiers that read, write and
// commit in transactions. They record what they see, and package history says which promises were
// broken.
package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var (
	seedFlag   = flag.Uint64("seed", 1, "decides about the faults")
	forFlag    = flag.Duration("for", 4*time.Minute, "how long faults go on")
	faultsFlag = flag.String("faults", "", "`regexp` for the names of the faults that TestChaos draws")
	ottlaFlag  = flag.String("ottla", "", "absolute path of the `binary` that the nodes run, in place of the source as it is")
)

// TestChaos has faults happen, one or two at a time, and waits for the cluster to recover after
// each. In the end nothing is lost, doubled or out of order, nobody has read what is not there, and
// all replicas are the same.
func TestChaos(t *testing.T) {
	c := startCluster(t, func(n *node) {
		if n.host == nodes { // the others have the default layout
			n.addMetadataDisk()
		}
	})
	menu := c.menu()
	w := startProducers(c, faultTopic)
	w.startConsumers()
	copiers := startCopiers(w)
	rng := rand.New(rand.NewPCG(*seedFlag, 0))
	for began := c.now(); c.now()-began < *forFlag && !t.Failed(); {
		c.balance()
		w.awaitAnswers()
		mishaps := c.draw(rng, menu)
		var what []string
		for _, m := range mishaps {
			what = append(what, fmt.Sprintf("%v (%s)", m, c.roles(m.nodes)))
		}
		w.longestWait()
		from := c.now()
		c.suffer(mishaps)
		to := c.now()
		c.awaitInSync()
		w.awaitAnswers()
		t.Logf("%5.1fs %s; longest without an answer %.2fs, in sync after %.2fs", from.Seconds(), strings.Join(what, ", "), w.longestWait().Seconds(), (c.now() - to).Seconds())
	}
	ends := w.finishProducing()
	w.finishConsuming(ends)
	copiers.finish(ends)
	w.check()
	c.compareReplicas(w.topic)
}
