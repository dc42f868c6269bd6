package planner

// A Load is what one broker bears.
type Load struct {
	ID      int32
	Amounts [resources]float64 // by Resource: bytes a second, cores, bytes
	// Shares are the amounts as parts of what the broker should bear: 1 is just that. It is 0 where
	// there is too little in the whole cluster to matter.
	Shares [resources]float64
}

// Loads returns what each broker bears, in their order. Those that are gone or leave have no share.
func Loads(brokers []Broker, partitions []Partition) []Load {
	c := newCluster(brokers, partitions, Options{})
	all := make([]Load, len(c.brokers))
	for i := range c.brokers {
		b := &c.brokers[i]
		all[i] = Load{ID: b.ID, Amounts: b.load}
		for r := range b.share {
			if c.unit[r] > 0 && b.share[r] > 0 {
				all[i].Shares[r] = b.load[r] / b.share[r]
			}
		}
	}
	return all
}

// busy is the part of its cores that a broker may use while replicas are copied.
const busy = 0.8

// leastSpare is how many bytes a second are copied even if there is no CPU time to spare, as the
// load would never even out.
const leastSpare = 1 << 20

// Spare returns how many bytes a second any broker can copy without being too busy for its clients;
// 0 if there is no load by which that could be reckoned, and so no need to be careful.
func Spare(brokers []Broker, partitions []Partition) int64 {
	c := newCluster(brokers, partitions, Options{})
	if c.unit[CPU] == 0 || c.perByte == 0 {
		return 0
	}
	cores := 0.0
	for i := range c.brokers {
		if b := &c.brokers[i]; b.stays() && (cores == 0 || busy*b.Cores-b.CPU < cores) {
			cores = max(busy*b.Cores-b.CPU, leastSpare*c.perByte)
		}
	}
	return int64(cores / c.perByte)
}
