package planner

import (
	"cmp"
	"math"
	"slices"
)

// Options are the bounds of a plan.
type Options struct {
	Begin    float64 // a broker must be so far off its share before that is a reason to move anything; 0.1 is ten per cent
	Band     float64 // then all are brought so near to theirs; less than Begin, or each small change would move something
	FullDisk float64 // the part of a disk that replicas which move may fill
	Moves    int     // most of them in one plan
}

// Plan returns the moves that make a cluster even, those that must be first. It returns none if all
// brokers are within the band, or no move would help. Brokers in a partition's Replicas that are
// not among brokers stay where they are. Under light load it goes by counts: see counts.go.
func Plan(brokers []Broker, partitions []Partition, o Options) []Move {
	c := newCluster(brokers, partitions, o)
	moves := c.mustMove()
	stuck := make([][resources]bool, len(c.brokers))
	if b, _ := c.worst(o.Begin, stuck); b < 0 {
		if len(moves) == 0 {
			return c.evenCounts()
		}
		return moves
	}
	for len(moves) < o.Moves {
		b, r := c.worst(o.Band, stuck)
		if b < 0 {
			break
		}
		if m := c.relieve(b, r); m != nil {
			moves = append(moves, *m)
			continue
		}
		var both []Move
		if len(moves)+2 <= o.Moves && math.Abs(c.ofShare(b, r)-1) > o.Begin {
			both = c.exchange(b, r)
		}
		moves, stuck[b][r] = append(moves, both...), len(both) < 2
	}
	return moves
}

// mustMove returns the moves that are no matter of evenness, the most urgent first.
func (c *cluster) mustMove() []Move {
	moves := c.moveAll(nil, IsGone)
	for b := range c.brokers {
		before := len(moves)
		if moves = c.makeRoom(moves, b); len(moves) == before {
			moves = c.handOver(moves, b)
		}
	}
	return c.moveAll(c.moveAll(moves, Leaving), OneRack)
}

// moveAll appends the moves of the partitions that must leave a broker for one reason.
func (c *cluster) moveAll(moves []Move, reason Must) []Move {
	for i := 0; i < len(c.parts) && len(moves) < c.o.Moves; i++ {
		p := &c.parts[i]
		for n, from := range p.on {
			if !c.mustLeave(p, n, reason) {
				continue
			}
			if m := c.moveAway(p, int(from), reason); m != nil {
				moves = append(moves, *m)
			}
		}
	}
	return moves
}

// makeRoom appends the moves after which the disk of a broker is not too full any more. The first
// one would do, if there is such a partition. If others fill the disk, nothing would help.
func (c *cluster) makeRoom(moves []Move, b int) []Move {
	over := float64(-c.brokers[b].room)
	if over <= 0 || !c.brokers[b].stays() || over > c.brokers[b].load[Disk] {
		return moves
	}
	parts := c.byLoad(b, Disk)
	larger, _ := slices.BinarySearchFunc(parts, over, func(s sized, least float64) int { return cmp.Compare(least, s.load) })
	for _, s := range parts[max(0, larger-1):] {
		p := &c.parts[s.part]
		if over <= 0 || len(moves) == c.o.Moves || p.moved || p.Rests {
			continue
		}
		if m := c.moveAway(p, b, IsFull); m != nil {
			moves, over = append(moves, *m), over-s.load
		}
	}
	return moves
}

// handOver appends the moves after which a broker with a full disk leads nothing that another
// could. As a leader it would refuse all records. As a follower it only falls out of sync.
func (c *cluster) handOver(moves []Move, b int) []Move {
	if !c.brokers[b].full() || !c.brokers[b].stays() {
		return moves
	}
	for _, i := range c.brokers[b].parts {
		p := &c.parts[i]
		if int(p.leader) != b || p.moved || p.Rests || len(moves) == c.o.Moves {
			continue
		}
		to, best := -1, 0.0
		for _, at := range p.on {
			if at < 0 || c.brokers[at].full() || !c.brokers[at].stays() {
				continue
			}
			if gain := c.gain(&p.lead, b, int(at)); to < 0 || gain > best {
				to, best = int(at), gain
			}
		}
		if to >= 0 {
			why := Reason{Must: Refuses, Broker: c.brokers[b].ID}
			moves = append(moves, c.move(&choice{p: p, from: b, to: to, leads: true}, why))
		}
	}
	return moves
}

// moveAway moves a partition away from a broker that must not have it. It returns nil if no other
// broker may.
func (c *cluster) moveAway(p *part, from int, why Must) *Move {
	load := c.loadOn(p, from)
	to, best := -1, place{}
	for i := range c.brokers {
		b := &c.brokers[i]
		far := !c.inRack(p, b.rack, from)
		if !c.fits(p, from, i) || !far && why == OneRack {
			continue
		}
		if x := (place{b.Stalled, far, c.gain(&load, from, i), len(b.parts) + b.gets}); to < 0 || x.beats(best) {
			to, best = i, x
		}
	}
	if to < 0 {
		return nil
	}
	m := c.move(&choice{p: p, from: from, to: to}, c.forced(p, from, why))
	return &m
}

// forced returns the reason for a move that must be, with what it brings.
func (c *cluster) forced(p *part, from int, why Must) Reason {
	b := &c.brokers[from]
	replicas, racks := 0.0, map[int]bool{} // of the partition, besides on brokers that are gone
	for _, at := range p.on {
		if at >= 0 && !c.brokers[at].Gone {
			replicas, racks[c.brokers[at].rack] = replicas+1, true
		}
	}
	r := Reason{Must: why, Broker: b.ID}
	switch has, used := len(b.parts)-b.gives, b.DiskUsed-b.frees; why {
	case IsGone:
		r.Before, r.After = replicas, replicas+1
	case Leaving:
		r.Before, r.After = float64(has), float64(has-1)
	case OneRack:
		r.Before, r.After = float64(len(racks)), float64(len(racks)+1)
	case IsFull:
		r.Before, r.After = float64(used)/float64(b.DiskSize), float64(used-p.Size)/float64(b.DiskSize)
	}
	return r
}

// A place says how good a broker is for a replica that must move; what matters most comes first.
type place struct {
	stalled  bool
	far      bool // in a rack where the partition has no other replica
	gain     float64
	replicas int // that the broker has
}

func (x place) beats(y place) bool {
	switch {
	case x.stalled != y.stalled:
		return y.stalled
	case x.far != y.far:
		return x.far
	case x.gain != y.gain:
		return x.gain > y.gain
	}
	return x.replicas < y.replicas
}

// mustLeave reports whether the nth replica of a partition has to leave its broker for a reason.
// Without a leader there is nobody to copy from.
func (c *cluster) mustLeave(p *part, n int, why Must) bool {
	at := int(p.on[n])
	if p.leader < 0 || p.moved || at < 0 {
		return false
	}
	switch b := &c.brokers[at]; {
	case b.Gone:
		return why == IsGone
	case b.Leaves:
		return why == Leaving
	default:
		return why == OneRack && n > 0 && !p.Rests && c.inRack(p, b.rack, at)
	}
}

// worst returns the broker that is furthest outside of a band, and by which resource; -1 if none
// is, besides those that nothing helps.
func (c *cluster) worst(band float64, stuck [][resources]bool) (b int, r Resource) {
	b = -1
	most := 0.0
	for i := range c.brokers {
		if !c.brokers[i].stays() {
			continue
		}
		for k := range Resource(resources) {
			if off := math.Abs(c.off(i, k)); off > most && off*c.unit[k] > band*c.brokers[i].share[k] && !stuck[i][k] {
				b, r, most = i, k, off
			}
		}
	}
	return b, r
}

// A choice is a move that would help.
type choice struct {
	p        *part
	from, to int
	leads    bool // only the leader changes
	worth    float64
}

// relieve brings a broker nearer to its share of a resource, by the move that is worth most. It
// returns nil if none helps.
func (c *cluster) relieve(b int, r Resource) *Move {
	var best choice
	if c.off(b, r) > 0 {
		for to := range c.brokers {
			c.consider(&best, b, to, r)
		}
	} else {
		for _, from := range c.givers(r) {
			c.consider(&best, from, b, r)
		}
	}
	if best.p == nil {
		return nil
	}
	why := Reason{Broker: c.brokers[b].ID, Resource: r, Before: c.ofShare(b, r)}
	m := c.move(&best, why)
	m.Why.After = c.ofShare(b, r)
	return &m
}

// givers returns the brokers that have most of a resource above their share.
func (c *cluster) givers(r Resource) []int {
	all := make([]int, len(c.brokers))
	for i := range all {
		all[i] = i
	}
	slices.SortStableFunc(all, func(a, b int) int { return cmp.Compare(c.off(b, r), c.off(a, r)) })
	return all[:min(len(all), 4)]
}

func (c *cluster) ofShare(b int, r Resource) float64 {
	return c.brokers[b].load[r] / c.brokers[b].share[r]
}

// Of the partitions of a broker, so many are looked at for each other broker, and so many of them
// weighed.
const looked, weighed = 500, 32

// consider looks for a better move from one broker to another. The best would take half of the
// difference between the two, and one that takes more than all of it does not help.
func (c *cluster) consider(best *choice, from, to int, r Resource) {
	difference := (c.off(from, r) - c.off(to, r)) * c.unit[r]
	near := c.o.Band * min(c.brokers[from].share[r], c.brokers[to].share[r]) // noise would move partitions to and fro
	if difference <= near || !c.brokers[from].stays() || !c.brokers[to].stays() {
		return
	}
	parts := c.byLoad(from, r)
	first, _ := slices.BinarySearchFunc(parts, difference, func(s sized, most float64) int {
		return cmp.Compare(most, s.load) // the largest comes first
	})
	left := weighed
	for _, s := range parts[first:min(first+looked, len(parts))] {
		x, ok := c.allowed(&c.parts[s.part], from, to)
		if !ok {
			continue
		}
		load := c.shifted(&x)
		if x.worth = c.gain(&load, from, to) / c.price(&x); x.worth > max(best.worth, leastWorth) {
			*best = x
		}
		if left--; left == 0 {
			return
		}
	}
}

// allowed returns the move of a partition's lead or replica from one broker to another, and whether
// it may be made for evenness.
func (c *cluster) allowed(p *part, from, to int) (choice, bool) {
	leads := int(p.leader) == from && slices.Contains(p.on, int32(to))
	takes := leads && !c.brokers[to].full() || !leads && c.fits(p, from, to)
	return choice{p: p, from: from, to: to, leads: leads}, takes && !p.moved && !p.Rests && p.leader >= 0
}

// leastWorth keeps away moves that help by a rounding error.
const leastWorth = 1e-9

// price returns what a move costs: 1 if only the leader changes, and more the more is to be copied.
func (c *cluster) price(x *choice) float64 {
	if x.leads {
		return 1
	}
	return 4 + float64(x.p.Size)/c.meanSize
}

// A sized is a partition with what it brings a broker of one resource.
type sized struct {
	load float64
	part int32
}

// byLoad returns the partitions on a broker, those first that bring it most of a resource.
func (c *cluster) byLoad(b int, r Resource) []sized {
	sorted := &c.brokers[b].sorted[r]
	if *sorted == nil {
		*sorted = make([]sized, len(c.brokers[b].parts))
		for n, i := range c.brokers[b].parts {
			(*sorted)[n] = sized{c.loadOn(&c.parts[i], b)[r], i}
		}
		slices.SortFunc(*sorted, largestFirst)
	}
	return *sorted
}

func largestFirst(x, y sized) int {
	return cmp.Or(cmp.Compare(y.load, x.load), int(x.part-y.part))
}

// loadOn returns what a partition is for a broker that has a replica.
func (c *cluster) loadOn(p *part, b int) loads {
	l := p.replica
	if int(p.leader) == b {
		l.add(&p.lead, 1)
	}
	return l
}

// shifted returns the load that a move takes from one broker to the other.
func (c *cluster) shifted(x *choice) loads {
	if x.leads {
		return x.p.lead
	}
	return c.loadOn(x.p, x.from)
}

// move reckons with a move, and returns it.
func (c *cluster) move(x *choice, why Reason) Move {
	p, from, to := x.p, &c.brokers[x.from], &c.brokers[x.to]
	m := Move{Topic: p.Topic, Partition: p.ID, From: from.ID, To: to.ID, Replicas: slices.Clone(p.Replicas), Why: why}
	load := c.shifted(x)
	if x.leads {
		m.Replicas = append([]int32{to.ID}, slices.DeleteFunc(m.Replicas, func(id int32) bool { return id == to.ID })...)
	} else {
		m.Replicas[slices.Index(m.Replicas, from.ID)] = to.ID
		m.Bytes = p.Size
		to.gets++
		from.gives, from.frees = from.gives+1, from.frees+p.Size
		to.room -= p.Size // that of from grows once the files are deleted
	}
	m.Leads = m.Replicas[0] == to.ID
	from.load.add(&load, -1)
	to.load.add(&load, 1)
	p.moved = true
	return m
}
