package group

import (
	"ottla/internal/capacity"
	"ottla/internal/coordinator/runner"
)

// charges keep the node's trackers in step with the groups of a machine. Whatever changes a group
// calls touch, and the end of the step charges the difference.
type charges struct {
	account *capacity.Account
	byGroup map[string]*charge // but for packed groups; outlasts a change of the group's type
	touched []string           // in the running step
	inTxns  map[string]int64   // the sum of footprint.inTxns, by owner; never 0

	// headers name headersOf. Most records have the owner of the record before.
	headers   []runner.Header
	headersOf string
}

// A charge is what the owner of a group was charged for it.
type charge struct {
	// owner is the first authenticated principal that has joined the group or committed for it.
	owner string
	// While the memory for members is scarce, footprint.members falls only when offsets are checked
	// for expiry. So a member that restarts finds its place again, however full the tracker is.
	footprint
	touched bool
}

// touch is [Machine.touch] for a group that is not packed.
func (c *charges) touch(id string) *charge {
	of := c.byGroup[id]
	if of == nil {
		of = new(charge)
		c.byGroup[id] = of
	}
	if !of.touched {
		of.touched, c.touched = true, append(c.touched, id)
	}
	return of
}

func (c *charges) set(of *charge, f footprint) {
	before, after := of.byKind(), f.byKind()
	for i, kind := range Kinds {
		c.account.Charge(kind, of.owner, after[i]-before[i])
	}
	if f.inTxns != of.inTxns {
		if c.inTxns[of.owner] += f.inTxns - of.inTxns; c.inTxns[of.owner] == 0 {
			delete(c.inTxns, of.owner)
		}
	}
	of.footprint = f
}

// transfer moves a charge to an owner.
func (c *charges) transfer(of *charge, owner string) {
	if f := of.footprint; of.owner != owner {
		c.set(of, footprint{})
		of.owner = owner
		c.set(of, f)
	}
}

// ownerHeaders returns the headers for a record of a group. The caller must not change them.
func (c *charges) ownerHeaders(of *charge) []runner.Header {
	if c.headersOf != of.owner {
		c.headers, c.headersOf = runner.OwnerHeaders(of.owner), of.owner
	}
	return c.headers
}

// chargeTouched packs the touched groups that are idle, and charges what all of them take now.
// keepPlaces is false to release the memory of members that have left.
func (m *Machine) chargeTouched(keepPlaces bool) {
	c := &m.charges
	for _, id := range c.touched {
		of, f := c.byGroup[id], m.footprint(id)
		if keepPlaces && f.members < of.members && m.active[id] != nil && c.account.IsScarce(capacity.Members) {
			f.members = of.members
		}
		if f.members == 0 && m.isPackable(id) {
			f.group = m.pack(id, of.owner)
		}
		c.set(of, f)
		if _, packed := m.packed[id]; packed || f == (footprint{}) {
			delete(c.byGroup, id)
		}
		of.touched = false
	}
	clear(c.touched)
	c.touched = c.touched[:0]
}

// chargeAll charges what each group takes now, and keeps no places for members.
func (m *Machine) chargeAll() {
	for id := range m.charges.byGroup {
		m.touch(id)
	}
	m.chargeTouched(false)
	m.charges.touched = nil
}
