package planner

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"ottla/test/testenv"
)

var clusters = flag.Int("clusters", 100, "how many random clusters are balanced")

// random makes a cluster: racks, skewed partitions, and replicas anywhere within the racks' rule.
func random(seed uint64) *model {
	rng := rand.New(rand.NewPCG(seed, 0))
	m := &model{}
	racks, each, alike := 1+rng.IntN(4), 1+rng.IntN(5), rng.IntN(2) == 0
	if racks == 1 {
		each = 3 + rng.IntN(12)
	}
	for rack := range racks {
		n := each
		if !alike {
			n = 1 + rng.IntN(2*each)
		}
		for range n {
			m.brokers = append(m.brokers, Broker{ID: int32(len(m.brokers) + 1), Rack: fmt.Sprint("rack-", rack), Cores: 4})
		}
	}
	factor := min(1+rng.IntN(3), len(m.brokers))
	m.fine = alike && racks%factor == 0 || racks == 1
	skew := []float64{0, 0, 0.5, 1}[rng.IntN(4)]
	m.fine = m.fine && skew == 0
	for i := range len(m.brokers) * (20 + rng.IntN(100)) {
		p := Partition{Topic: fmt.Sprint("t", i%7), ID: int32(i / 7), In: 100 * mega / math.Pow(float64(i+1), skew) * (0.5 + rng.Float64())}
		p.Out, p.Size = p.In*3*rng.Float64(), int64(p.In*1000*rng.Float64())
		busy := len(m.brokers) - rng.IntN(len(m.brokers)/2+1) // some brokers have nothing yet
		for len(p.Replicas) < factor {
			b := m.brokers[rng.IntN(max(busy, factor))]
			if !slices.Contains(p.Replicas, b.ID) {
				p.Replicas = append(p.Replicas, b.ID)
			}
		}
		p.Leader = p.Replicas[0]
		m.partitions = append(m.partitions, p)
	}
	m.measure()
	used := int64(0)
	for i := range m.brokers {
		used += m.brokers[i].DiskUsed
	}
	room := []int64{2, 100}[rng.IntN(2)] // the disks are half full, or next to empty
	for i := range m.brokers {
		m.brokers[i].DiskSize = room * used / int64(len(m.brokers))
	}
	return m
}

// harm has something happen to two clusters in three: a rack or a broker dies, a disk is full, a
// broker is cordoned or emptied, or several of these.
func (m *model) harm(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 1))
	one := func() *Broker { return &m.brokers[rng.IntN(len(m.brokers))] }
	for range rng.IntN(3) {
		m.fine = false
		switch b := one(); rng.IntN(6) {
		case 0:
			for i := range m.brokers {
				m.brokers[i].Gone = m.brokers[i].Gone || m.brokers[i].Rack == b.Rack
			}
		case 1:
			b.Gone = true
		case 2: // the disk is smaller than the others
			b.DiskSize = 1 + b.DiskUsed*100/int64(86+rng.IntN(15))
		case 3:
			m.foreign = map[int32]int64{b.ID: max(0, b.DiskSize*int64(80+rng.IntN(21))/100-b.DiskUsed)}
		case 4:
			b.Closed = true
		case 5:
			b.Leaves, b.Closed = true, true
		}
	}
	for i := range m.partitions {
		m.elect(&m.partitions[i])
	}
	m.measure()
}

// settle carries out plans until none has a move, though nothing rests. An hour is three plans.
func (m *model) settle(t *testing.T) (moved int) {
	var hour [3][]Move
	for plan := range 300 {
		moves := m.step(t, usual)
		for i := range moves {
			m.elect(m.partition(&moves[i]))
		}
		m.measure()
		if moved += len(moves); len(moves)+len(hour[0])+len(hour[1])+len(hour[2]) == 0 {
			return moved
		}
		for i := range hour[plan%3] {
			m.partition(&hour[plan%3][i]).Rests = false
		}
		hour[plan%3] = moves
	}
	t.Errorf("after %d moves it goes on", moved)
	return moved
}

// replaced returns the replicas of a partition with another broker in one place; nil if the hard
// rules forbid that.
func (m *model) replaced(p *Partition, place int, to *Broker) []int32 {
	if p.Leader < 0 || to.Gone || to.Leaves || to.Closed || slices.Contains(p.Replicas, to.ID) || p.Size > room(to) {
		return nil
	}
	replicas := slices.Clone(p.Replicas)
	if replicas[place] = to.ID; m.racks(replicas) < m.racks(p.Replicas) {
		return nil
	}
	return replicas
}

func room(b *Broker) int64 { return int64(usual.FullDisk*float64(b.DiskSize)) - b.DiskUsed }

// overdue returns a move that the hard rules ask for and allow; "" if there is none.
func (m *model) overdue() string {
	for i := range m.partitions {
		p := &m.partitions[i]
		racks := m.racks(p.Replicas)
		for place, id := range p.Replicas {
			from := m.broker(id)
			must := from.Gone || from.Leaves || room(from) < 0 && -room(from) <= from.DiskUsed-m.foreign[id]
			for j := 0; j < len(m.brokers) && (must || racks < len(p.Replicas)); j++ {
				if to := m.replaced(p, place, &m.brokers[j]); to != nil && (must || m.racks(to) > racks) {
					return fmt.Sprintf("%s-%d from %v to %v, away from %+v", p.Topic, p.ID, p.Replicas, to, *from)
				}
			}
		}
	}
	return ""
}

// worstSpread returns the spread of the resource that is least even.
func (m *model) worstSpread() float64 {
	return max(m.spread(In), m.spread(Out), m.spread(CPU), m.spread(Disk))
}

// anneal looks for an even layout without the planner: it tries random moves that keep the hard
// rules, and at first also takes some that make things worse. What it finds is possible.
func (m *model) anneal(seed uint64, tries int) {
	rng, c := rand.New(rand.NewPCG(seed, 2)), newCluster(m.brokers, m.partitions, usual)
	badness := func(b *broker) (sum float64) {
		for r := range b.load {
			if c.unit[r] > 0 && b.stays() {
				off := b.load[r]/b.share[r] - 1
				sum += off * off
			}
		}
		return sum
	}
	for try := range tries {
		p, to := &c.parts[rng.IntN(len(c.parts))], &c.brokers[rng.IntN(len(c.brokers))]
		place := rng.IntN(len(p.Replicas))
		from := &c.brokers[p.Replicas[place]-1]
		leads, has := from.ID == p.Leader, slices.Contains(p.Replicas, to.ID)
		if from == to || !to.stays() || has && (!leads || to.full()) {
			continue
		}
		var load loads
		if leads {
			load = p.lead
		}
		if !has {
			load.add(&p.replica, 1)
		}
		before := badness(from) + badness(to)
		from.load.add(&load, -1)
		to.load.add(&load, 1)
		heat := 0.01 * math.Pow(1-float64(try)/float64(tries), 4)
		var replicas []int32
		if badness(from)+badness(to) < before+heat*rng.ExpFloat64() {
			if replicas = p.Replicas; !has {
				replicas = m.replaced(p.Partition, place, to.Broker)
			}
		}
		if replicas == nil {
			from.load.add(&load, 1)
			to.load.add(&load, -1)
			continue
		}
		if p.Replicas = replicas; leads {
			p.Leader = to.ID
		}
		if !has {
			from.DiskUsed, to.DiskUsed = from.DiskUsed-p.Size, to.DiskUsed+p.Size
		}
	}
	m.measure()
}

// hardSeeds make clusters that few others are like: they need an exchange, two brokers of one
// partition leave, a disk is much smaller than the others, or an exchange could go on for ever.
var hardSeeds = []uint64{33, 76, 79, 139, 178, 195, 214, 338, 512, 538, 1072, 1199}

// TestPlans: in random clusters each move keeps the rules, what must move does, and the moves end.
// Then all brokers are within 10 % of their shares if the cluster is fine, or if anneal gets them
// within 5 %. If that only gets them within 10 %, they are within 15 %.
func TestPlans(t *testing.T) {
	var within, missed, moves int
	seeds := slices.DeleteFunc(slices.Clone(hardSeeds), func(seed uint64) bool { return seed < uint64(*clusters) })
	for seed := range uint64(*clusters) {
		seeds = append(seeds, seed)
	}
	if testenv.Sampled() {
		seeds = hardSeeds
	}
	for _, seed := range seeds {
		m := random(seed)
		m.harm(seed)
		moves += m.settle(t)
		if move := m.overdue(); move != "" {
			t.Errorf("it does not move %s", move)
		}
		if off := m.worstSpread(); off <= 0.1 {
			within++
		} else {
			m.anneal(seed, 30_000)
			possible := m.worstSpread()
			if possible <= 0.1 {
				missed++
				t.Logf("cluster %d is %.1f %% off, and %.1f %% is possible", seed, 100*off, 100*possible)
			}
			if m.fine || possible <= 0.05 || possible <= 0.1 && off > 0.15 {
				t.Errorf("brokers are %.0f %% off their shares, and %.0f %% is possible", 100*off, 100*possible)
			}
		}
		if t.Failed() {
			t.Fatalf("that was cluster %d, with %d brokers and %d partitions", seed, len(m.brokers), len(m.partitions))
		}
	}
	t.Logf("after %d moves, %d of %d clusters are within 10 %%, and %d more could be", moves, within, len(seeds), missed)
}
