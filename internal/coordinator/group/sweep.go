package group

import "ottla/internal/coordinator/runner"

// sweepPart is how many records and unpacked groups a part of a sweep has, before its last group.
// They take over ten times the memory of packed groups, and all partitions may sweep at once.
const sweepPart = 1024

// sweep calls visit for each index from from up to to, each of which stands for a group, and then
// done, unless that is nil. It leaves what exceeds a part to [runner.Output.Rest], so no other
// operation comes in between. A step has at most one sweep.
func (m *Machine) sweep(from, to int, visit func(i int), done func()) {
	for i := from; i < to; i++ {
		if len(m.out.Records)+len(m.charges.touched) >= sweepPart {
			m.out.Rest = func() runner.Output {
				m.sweep(i, to, visit, done)
				return m.take()
			}
			return
		}
		visit(i)
	}
	if done != nil {
		done()
	}
}
