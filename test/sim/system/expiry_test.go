//go:build slow

package system

import "time"

// retainedSince returns the earliest time from which retention by time may count for a record. It
// cannot have arrived before it was sent, in its own cluster or in a mirror.
func (e *entry) retainedSince() time.Time {
	if e.sent.After(e.timestamp) {
		return e.sent
	}
	return e.timestamp
}

// expectExpiry demands that the records which a topic has now are deleted after some time.
func expectExpiry(r *run, s step) {
	c, p := r.newClient(), r.topic(s.text("topic")).partition(0)
	defer c.close()
	list := func(timestamp int64) (offset int64) {
		_ = r.retry("list an offset", func() (err error) { // it fails the run itself
			offset, err = c.listOffset(p, timestamp)
			return err
		})
		return offset
	}
	end := list(latestOffset)
	if start := list(earliestOffset); start >= end {
		r.fail("deleted", "%v has no record left to expire", p)
	}
	r.sleep(s.duration("for"))
	if start := list(earliestOffset); start < end {
		r.fail("kept", "%v starts at offset %d, although all before %d is older than %v", p, start, end, s.duration("for"))
	}
}
