package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// A StateBatch is a range of records as the share coordinator stores it. Where two overlap, the
// one with the higher count holds, and of equal counts the one with the higher state.
type StateBatch struct {
	First, Next   int64
	State         State
	DeliveryCount int16
}

// Restore returns the partition that the share coordinator has stored. Records that no batch names
// count as never delivered. It is an error if the batches overlap, are out of order, or have an
// unknown state.
func Restore(startOffset int64, batches []StateBatch, l Limits) (*Partition, error) {
	p := &Partition{spans: []span{{startOffset, endless, delivery{state: unread}}}, due: Never, affordable: math.MaxInt64, storedStart: startOffset}
	behind := int64(0)
	for _, b := range batches {
		if b.First < behind || b.Next <= b.First || b.State < Available || b.State > Archived || b.DeliveryCount < 0 {
			return nil, fmt.Errorf("the stored state is not valid: %+v follows offset %d", b, behind-1)
		}
		behind = b.Next
		d := delivery{state: b.State, count: b.DeliveryCount, company: int32(min(b.Next-b.First, maxInFlight))}
		switch b.State {
		case Acquired:
			d.state = Available
		case Archiving:
			d.rejected = b.DeliveryCount < l.Deliveries // the cause is not stored
		}
		p.update(b.First, b.Next, func(s *span) { s.delivery = d })
	}
	p.SetLimits(l)
	return p, nil
}

// store puts records into a state of which the share coordinator has to know.
func (p *Partition) store(s *span, to State) {
	s.state, s.member, s.until = to, "", 0
	b := StateBatch{s.first, s.next, to, s.count}
	// Any number of records may be finished behind one that is delayed or slow. They are all stored
	// alike, so that the coordinator joins them, and its state stays small.
	if to.finished() && s.first-p.StartOffset() >= p.limits.InFlight {
		b.State, b.DeliveryCount = Archived, math.MaxInt16
	}
	p.changes = appendJoined(p.changes, b)
}

func appendJoined(batches []StateBatch, b StateBatch) []StateBatch {
	if len(batches) > 0 {
		if last := &batches[len(batches)-1]; last.Next == b.First && last.State == b.State && last.DeliveryCount == b.DeliveryCount {
			last.Next = b.Next
			return batches
		}
	}
	return append(batches, b)
}

// Changes is the content of a WriteShareGroupState.
type Changes struct {
	StartOffset int64
	// DeliveryCompleteCount is how many records from StartOffset on are finished (KIP-1226).
	DeliveryCompleteCount int32
	Batches               []StateBatch // by first offset, none below StartOffset
}

// Changed reports whether there is something for the share coordinator to store.
func (p *Partition) Changed() bool { return len(p.changes) > 0 || p.storedStart != p.StartOffset() }

// TakeChanges returns what has changed since the last call. The machine has no way back: if the
// changes cannot be stored, the caller drops it and restores another.
func (p *Partition) TakeChanges() Changes {
	start := p.StartOffset()
	finished := p.endOffset() - start - p.inFlight() - p.counts[unread] - p.counts[delayed]
	c := Changes{StartOffset: start, DeliveryCompleteCount: int32(min(finished, math.MaxInt32))}
	slices.SortStableFunc(p.changes, func(a, b StateBatch) int { return cmp.Compare(a.First, b.First) })
	for _, b := range p.changes {
		if b.First = max(b.First, start); b.First < b.Next {
			c.Batches = appendJoined(c.Batches, b)
		}
	}
	p.changes, p.storedStart = p.changes[:0], start
	return c
}
