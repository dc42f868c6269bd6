package planner

import "math"

// An offer is a move that the rules allow, with the load that it shifts.
type offer struct {
	choice
	load loads
}

// leastStep is the part of its share by which an exchange must bring a broker nearer to it.
const leastStep = 0.002

// exchange has a broker give one partition and take another, where neither move helps alone: it may
// have too much of one resource and too little of another, or no room. If the second partition has
// room only once the first is deleted, it is left to the next plan.
func (c *cluster) exchange(b int, r Resource) []Move {
	own := &c.brokers[b]
	off, step := own.load[r]-own.share[r], leastStep*own.share[r]
	// Below its share of the disks, a broker would get any partition for the room that it has
	// freed.
	mayFree := c.off(b, Disk) >= 0
	var give, take offer
	best := leastWorth
	for other := range c.brokers {
		// To shift all that the two differ by would only have them change places.
		most := (c.off(b, r)-c.off(other, r))*math.Copysign(c.unit[r], off) - c.o.Band*own.share[r]
		if most < step || !c.brokers[other].stays() {
			continue
		}
		gives := c.offers(b, other, r, 0)
		if len(gives) == 0 {
			continue
		}
		takes := c.offers(other, b, r, int64(own.load[Disk]))
		for i := range gives {
			for j := range takes {
				x, y := &gives[i], &takes[j]
				shift := x.load[r] - y.load[r]
				if math.Abs(off-shift) > math.Abs(off)-step || math.Abs(shift) > most || x.p == y.p {
					continue
				}
				if lacks := y.bytes() - own.room; !y.leads && lacks > 0 && (!mayFree || lacks > x.bytes()) {
					continue
				}
				net := x.load
				net.add(&y.load, -1)
				if worth := c.gain(&net, b, other) / (c.price(&x.choice) + c.price(&y.choice)); worth > best {
					give, take, best = *x, *y, worth
				}
			}
		}
	}
	if give.p == nil {
		return nil
	}
	after := (own.load[r] - give.load[r] + take.load[r]) / own.share[r]
	why := Reason{Broker: own.ID, Resource: r, Before: c.ofShare(b, r), After: after, Exchange: true}
	moves := []Move{c.move(&give.choice, why)}
	if take.leads || take.bytes() <= own.room {
		moves = append(moves, c.move(&take.choice, why))
	}
	return moves
}

// bytes returns how much a move copies.
func (x *choice) bytes() int64 {
	if x.leads {
		return 0
	}
	return x.p.Size
}

// offers returns some 50 moves from one broker to another, which would fit if that one had freed so
// many bytes. Most are of the largest and of the smallest partitions.
func (c *cluster) offers(from, to int, r Resource, freed int64) (all []offer) {
	c.brokers[to].room += freed
	defer func() { c.brokers[to].room -= freed }()
	parts := c.byLoad(from, r)
	for i := 0; i < len(parts); i += 1 + len(parts)/200 + min(i, len(parts)-i)/10 {
		if x, ok := c.allowed(&c.parts[parts[i].part], from, to); ok {
			all = append(all, offer{x, c.shifted(&x)})
		}
	}
	return all
}
