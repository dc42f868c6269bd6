package quorum

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// How ottla's controllers continue from the metadata log that several controllers of Apache Kafka
// left. No log has all for certain: its controller may have been behind, or have an end that was
// never committed. But what was committed is in the logs of more than half, and of those the best
// has it all: the one with the highest last epoch, and among these the longest. That is how raft
// and KRaft elect a leader, too.
//
// So each controller offers its log, and waits until all others have. Then the one with the best
// log begins a new quorum after its end, alone. The others give theirs up, join, and vote as soon
// as they have caught up. Until then all logs stay as they are, and Apache Kafka could continue
// with them.

// An offer is the log that Apache Kafka left to one of several controllers.
type offer struct {
	epoch       int32 // of its last batch
	end         int64
	known       uint64  // the newest epoch of which the controller has heard
	index       uint64  // the newest raft entry, if ottla had the directory before
	controllers []int32 // node ids of the controllers whose logs count, in ascending order
}

// An inheritance collects the offers while this voter waits with a log of Apache Kafka. It is empty
// at any other time.
//
// Its rule: at most one controller finds that it has the best log. For that, all must compare the
// same offers in the same order.
type inheritance struct {
	o       *VoterOptions
	offers  map[int32]offer // by node id
	awaited []int32         // the node ids whose offer is missing, as they were last logged
}

// own returns the offer of this voter; nil if it has no log to inherit.
func (h *inheritance) own() *offer {
	if own, ok := h.offers[h.o.NodeID]; ok {
		return &own
	}
	return nil
}

// note records the offer of another controller, which may be nil, if this voter waits for offers.
func (h *inheritance) note(node int32, o *offer) {
	if len(h.offers) > 0 && o != nil {
		h.offers[node] = *o
	}
}

// end forgets the offers, because this voter has a group.
func (h *inheritance) end() { clear(h.offers) }

func (o *offer) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(o.epoch))
	for _, n := range []uint64{uint64(o.end), o.known, o.index} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(o.controllers)))
	for _, id := range o.controllers {
		b = binary.BigEndian.AppendUint32(b, uint32(id))
	}
	return b
}

// takeOffer reads what append wrote, and returns what follows it. It returns false if b does not
// begin so.
func takeOffer(b []byte) (o *offer, rest []byte, ok bool) {
	const fixed = 4 + 3*8 + 4
	if len(b) < fixed {
		return nil, nil, false
	}
	o = &offer{
		epoch: int32(binary.BigEndian.Uint32(b)), end: int64(binary.BigEndian.Uint64(b[4:])),
		known: binary.BigEndian.Uint64(b[12:]), index: binary.BigEndian.Uint64(b[20:]),
	}
	count := int(binary.BigEndian.Uint32(b[28:]))
	if b = b[fixed:]; count > maxMembers || len(b) < 4*count {
		return nil, nil, false
	}
	for ; count > 0; count-- {
		o.controllers = append(o.controllers, int32(binary.BigEndian.Uint32(b)))
		b = b[4:]
	}
	return o, b, true
}

// offerLog has this voter offer the metadata log, which writers wrote. epoch is the newest one that
// Apache Kafka knew here.
func (vs *voterStore) offerLog(epoch int32, writers []Replica) error {
	controllers, err := vs.countedControllers(writers)
	if err != nil {
		return err
	}
	view := vs.log.view()
	own := offer{epoch: vs.log.lastEpoch(&view), end: vs.log.log.End().Offset, index: max(vs.state.mark.index, vs.state.commit, vs.state.changed), controllers: controllers}
	own.known = max(vs.state.term, uint64(max(0, epoch)), uint64(own.epoch))
	vs.inheritance.offers[vs.self.nodeID] = own
	return nil
}

// countedControllers returns the node ids of the controllers whose logs count. They are all that
// wrote the log. Where that does not say with which disks, controller.quorum.voters decided who
// votes, and may leave some out that are gone.
func (vs *voterStore) countedControllers(writers []Replica) (ids []int32, err error) {
	for _, w := range writers {
		configured := slices.ContainsFunc(vs.o.Voters, func(r Replica) bool { return r.NodeID == w.NodeID })
		if configured || !w.DirectoryID.IsZero() {
			ids = append(ids, w.NodeID)
		}
	}
	slices.Sort(ids)
	if len(ids) <= len(writers)/2 {
		return nil, fmt.Errorf("the metadata log in %s is that of %d controllers, and controller.quorum.voters names %d of them: what was committed is certain to be in the logs of more than half, so name those",
			vs.log.dir, len(writers), len(ids))
	}
	return ids, nil
}

// decide reports whether all logs are offered, and that of this voter is the best. known and index
// are then the highest of all offers.
func (h *inheritance) decide() (known, index uint64, isBest bool) {
	own, best := h.own(), h.o.NodeID
	if own == nil { // the log is a broker's copy
		return 0, 0, false
	}
	known, index = own.known, own.index
	var awaited []int32
	for _, id := range own.controllers {
		// An offer that names other controllers is treated as missing. Two controllers that compare
		// different sets of logs could each find its own the best, and begin two quorums.
		o, ok := h.offers[id]
		if !ok || !slices.Equal(o.controllers, own.controllers) {
			awaited = append(awaited, id)
			continue
		}
		known, index = max(known, o.known), max(index, o.index)
		// Of equal logs, the one with the lowest node id wins.
		if b := h.offers[best]; cmp.Or(cmp.Compare(o.epoch, b.epoch), cmp.Compare(o.end, b.end), cmp.Compare(best, id)) > 0 {
			best = id
		}
	}
	if len(awaited) > 0 && !slices.Equal(awaited, h.awaited) {
		h.o.Logger.Warn("the metadata log is that of several controllers of Apache Kafka: stop all of them, and start ottla in their place. The one with the newest log begins the new quorum",
			"waitingFor", awaited)
	}
	h.awaited = awaited
	return known, index, len(awaited) == 0 && best == h.o.NodeID
}

// inherit begins a new quorum after the end of the log that this voter has offered. known and index
// are as for seed.
func (vs *voterStore) inherit(known, index uint64) error {
	snapshots, err := listSnapshots(vs.o.FS, vs.log.dir)
	if err != nil {
		return err
	}
	vs.log.update(func(view *view) { view.snapshots = snapshots })
	if err := vs.seed(known, index); err != nil {
		return err
	}
	if err := vs.raft.restart(); err != nil {
		return err
	}
	vs.applied, vs.copied = vs.state.mark, false
	vs.inheritance.end()
	return vs.showRecovered()
}
