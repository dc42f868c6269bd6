//go:build slow

package system

import (
	"fmt"
	"slices"
	"time"
)

// littleMemoryChance is the percentage of suitable plans whose nodes have little memory.
const littleMemoryChance = 15

// drawLittleMemory gives the nodes 64 MiB and a page cache that they keep losing. One topic gets
// batches that are loaded while they are sent, and consumers that begin late. A throttle or a
// mirror's rate would not keep up with those.
func (d *draw) drawLittleMemory() {
	if d.hasAny("mirror", "throttle") || !d.chance(littleMemoryChance) && !*coldFlag {
		return
	}
	d.cluster = append(d.cluster, fmt.Sprint("ottla.memory.limit=", 64<<20))
	for id := 1; id <= d.brokers; id++ {
		d.addStep(0, "cold-reads", fmt.Sprintf("node=%d delay=1ms for=%v", id, d.length))
	}
	if d.topic = d.topics[0]; d.topic.int("segment") == 0 {
		d.topics[0] = append(slices.Clone(d.topic), "segment=1000000")
	}
	d.addStep(0, "write", fmt.Sprintf("topic=%s for=%v every=1s bytes=40000", d.topicName(), d.length))
	for range 2 {
		d.addStep(d.between(d.length/2, d.length), "consume", fmt.Sprintf("topic=%s for=%v", d.topicName(), 3*time.Second))
	}
}
