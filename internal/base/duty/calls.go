package duty

import "sync/atomic"

// Calls are the calls in flight to a disk or a store. Each is work of its own, so one that hangs
// shows however many others return. Calls take no lock and allocate nothing. The zero value is
// ready for many goroutines.
type Calls struct {
	// A call that finds no free slot is not watched. If it hangs, so will others that are.
	slots [64]Call
}

// A Call is the slot of one call in flight.
type Call struct {
	subject atomic.Pointer[string] // nil while the slot is free
	ended   atomic.Int64           // how many calls have left the slot
}

// Begin notes a call. The string must not change before [Call.End].
func (c *Calls) Begin(subject *string) *Call {
	for i := range c.slots {
		if slot := &c.slots[i]; slot.subject.Load() == nil && slot.subject.CompareAndSwap(nil, subject) {
			return slot
		}
	}
	return nil
}

// End notes that the call has returned.
func (c *Call) End() {
	if c != nil {
		c.subject.Store(nil)
		c.ended.Add(1)
	}
}

// Due returns the calls in flight, as work that clients wait for.
func (c *Calls) Due(duty Name) (due []Work) {
	for i := range c.slots {
		slot := &c.slots[i]
		ended := slot.ended.Load() // first, so that it never dates a later call
		if subject := slot.subject.Load(); subject != nil {
			due = append(due, Work{Duty: duty, Subject: *subject, ID: slot, Progress: ended, Awaited: true})
		}
	}
	return due
}
