package planner

import (
	"math"
	"slices"
)

// loads has an amount of each resource.
type loads [resources]float64

// A cluster is what a plan works on: who bears how much, and who should.
type cluster struct {
	o        Options
	brokers  []broker
	parts    []part
	unit     loads   // a difference of one unit of a resource counts as much as of another; 0: it does not count
	meanSize float64 // of a partition, bytes
	perByte  float64 // cores that it takes to receive or send a byte a second
}

type broker struct {
	*Broker
	rack        int // the index of the first broker in the same rack
	load, share loads
	weight      loads              // of what it is off: more for a smaller share; 0 if it does not stay
	room        int64              // bytes that may still come onto its disk
	free        float64            // cores that are there for partitions
	parts       []int32            // indexes of the partitions that it has
	gets        int                // replicas that the plan brings it
	gives       int                // replicas that the plan takes from it
	frees       int64              // their bytes
	sorted      [resources][]sized // see byLoad
}

// A part is a partition with the load that one replica is, and that of leading besides.
type part struct {
	*Partition
	on            []int32 // indexes of the brokers that have it, in the order of Replicas; -1 for unknown ones
	leader        int32   // likewise
	replica, lead loads
	moved         bool
}

// Below these amounts for each broker in the mean, a resource is no reason to move anything. For
// CPU and disks it is a part of what there is.
const (
	coldBytes = 1 << 20 // a second
	coldCPU   = 0.1
	coldDisk  = 0.5
)

func newCluster(brokers []Broker, partitions []Partition, o Options) *cluster {
	c := &cluster{o: o, brokers: make([]broker, len(brokers)), parts: make([]part, len(partitions))}
	at, racks := map[int32]int32{}, map[string]int{}
	for i := range brokers {
		b := &brokers[i]
		if _, known := racks[b.Rack]; !known {
			racks[b.Rack] = i
		}
		at[b.ID] = int32(i)
		c.brokers[i] = broker{Broker: b, rack: racks[b.Rack], room: int64(o.FullDisk*float64(b.DiskSize)) - b.DiskUsed}
	}
	c.reckonBytes(partitions, at)
	c.reckonCPU()
	c.reckonShares()
	return c
}

// reckonBytes adds up what the partitions are for each broker. at has the brokers' indexes by id.
func (c *cluster) reckonBytes(partitions []Partition, at map[int32]int32) {
	replicas, size := 0, 0.0
	for i := range partitions {
		replicas += len(partitions[i].Replicas)
	}
	all := make([]int32, 0, replicas)
	for i := range partitions {
		p, q := &partitions[i], &c.parts[i]
		q.Partition, q.leader, q.moved = p, -1, p.Moving
		q.replica[In], q.replica[Disk] = p.In, float64(p.Size)
		q.lead[Out] = p.Out + p.In*float64(len(p.Replicas)-1)
		for _, id := range p.Replicas {
			b, known := at[id]
			if !known {
				all = append(all, -1)
				continue
			}
			if all = append(all, b); id == p.Leader {
				q.leader = b
				c.brokers[b].load.add(&q.lead, 1)
			}
			if p.Leader >= 0 || !c.brokers[b].Gone { // else nobody can take it over, and it is in no share
				c.brokers[b].load.add(&q.replica, 1)
			}
			c.brokers[b].parts = append(c.brokers[b].parts, int32(i))
		}
		q.on = all[len(all)-len(p.Replicas):]
		size += float64(p.Size)
	}
	c.meanSize = max(1, size/float64(len(partitions)))
}

// reckonCPU shares out the CPU time among the partitions, by their bytes. A byte takes as much as
// on the broker that needs least for it. What a broker uses besides, it lacks for partitions.
func (c *cluster) reckonCPU() {
	most := 0.0
	for i := range c.brokers {
		b := &c.brokers[i]
		b.free = b.Cores
		most = max(most, b.load[In]+b.load[Out])
	}
	for i := range c.brokers {
		if b := &c.brokers[i]; !b.Gone && most > 0 && b.load[In]+b.load[Out] >= most/2 { // with less, it says little
			if perByte := b.CPU / (b.load[In] + b.load[Out]); c.perByte == 0 || perByte < c.perByte {
				c.perByte = perByte
			}
		}
	}
	for i := range c.brokers {
		if b := &c.brokers[i]; !b.Gone {
			b.load[CPU] = c.perByte * (b.load[In] + b.load[Out])
			b.free = max(b.Cores-max(0, b.CPU-b.load[CPU]), b.Cores/20)
		}
	}
	for i := range c.parts {
		p := &c.parts[i]
		p.replica[CPU], p.lead[CPU] = c.perByte*p.replica[In], c.perByte*p.lead[Out]
	}
}

// reckonShares says how much each broker that stays should bear: of disks by their size, of
// everything else by the cores that are there for partitions.
func (c *cluster) reckonShares() {
	var all, size loads
	staying := 0.0
	for i := range c.brokers {
		b := &c.brokers[i]
		all.add(&b.load, 1)
		if b.stays() {
			staying++
			size.add(b.size(), 1)
		}
	}
	if staying == 0 {
		return
	}
	for i := range c.brokers {
		if b := &c.brokers[i]; b.stays() {
			for r, part := range b.size() {
				if size[r] > 0 {
					b.share[r] = all[r] * part / size[r]
				}
			}
		}
	}
	cold := loads{coldBytes, coldBytes, coldCPU * size[CPU] / staying, coldDisk * size[Disk] / staying}
	for r := range c.unit {
		if mean := all[r] / staying; mean > 0 && mean >= cold[r] {
			c.unit[r] = mean
		}
	}
	for i := range c.brokers {
		if b := &c.brokers[i]; b.stays() {
			for r, unit := range c.unit {
				b.weight[r] = unit / max(b.share[r], unit/100, math.SmallestNonzeroFloat64)
			}
		}
	}
}

// size returns by what the resources are shared out.
func (b *broker) size() *loads { return &loads{b.free, b.free, b.free, float64(b.DiskSize)} }

func (b *broker) stays() bool { return !b.Gone && !b.Leaves }
func (b *broker) takes() bool { return b.stays() && !b.Closed }

// full reports whether the broker refuses records for want of room, or is about to. By default it
// does so when a hundredth of its disk is left, or less on a large one.
func (b *broker) full() bool { return float64(b.DiskUsed) > 0.98*float64(b.DiskSize) }

func (l *loads) add(other *loads, times float64) {
	for r := range l {
		l[r] += times * other[r]
	}
}

// off returns by how much a broker has more than its share, in units.
func (c *cluster) off(b int, r Resource) float64 {
	if c.unit[r] == 0 {
		return 0
	}
	return (c.brokers[b].load[r] - c.brokers[b].share[r]) / c.unit[r]
}

// gain returns how much more even the brokers are after a load has moved: by how much the sum of
// the weighted squares of what they are off shrinks.
func (c *cluster) gain(moved *loads, from, to int) (gain float64) {
	for r := range Resource(resources) {
		if c.unit[r] == 0 {
			continue
		}
		v := moved[r] / c.unit[r]
		gain -= v * (v + 2*c.off(to, r)) * c.brokers[to].weight[r]
		gain -= v * (v - 2*c.off(from, r)) * c.brokers[from].weight[r]
	}
	return gain
}

// fits reports whether a broker may have a replica of a partition instead of another one: it has
// none, there is room, and the partition is in as many racks as before or more. A broker that is
// gone is in no rack.
func (c *cluster) fits(p *part, from, to int) bool {
	b := &c.brokers[to]
	if !b.takes() || p.Size > b.room || slices.Contains(p.on, int32(to)) {
		return false
	}
	rack := c.brokers[from].rack
	return c.brokers[from].Gone || b.rack == rack || !c.inRack(p, b.rack, from) || c.inRack(p, rack, from)
}

// inRack reports whether a partition has a replica in a rack, besides one that is left out.
func (c *cluster) inRack(p *part, rack, besides int) bool {
	for _, b := range p.on {
		if b >= 0 && int(b) != besides && c.brokers[b].rack == rack && !c.brokers[b].Gone {
			return true
		}
	}
	return false
}
