package journal

import (
	"cmp"

	"ottla/internal/base/invariant"
)

// A checker holds a journal to its invariants each time that Journal.mu is unlocked. Only tests
// have one, see package invariant.
type checker struct {
	j    *Journal
	last progress // at the previous check
	// extents is space.next as of the previous check.
	extents []uint64
}

// progress is a copy of the fields of Journal.mu and of its space that have the same names.
type progress struct {
	oldest, durable, ended, next uint64
	size, head, left, consumed   int64
	failed                       bool
}

func newChecker(j *Journal) *checker {
	return &checker{j: j, extents: make([]uint64, len(j.mu.space.next))}
}

func (c *checker) check() {
	m, s := &c.j.mu, c.j.mu.space
	now := progress{m.oldest, m.durable, m.ended, m.next, m.size, s.head, s.left, s.consumed, m.failed != nil}
	if broken := cmp.Or(c.checkOrder(now), c.checkSteps(now), c.checkFile(now), c.checkPlace(now)); broken != "" {
		invariant.Violated("journal: %s: it is %+v, and was %+v", broken, now, c.last)
	}
	c.last = now
}

// checkOrder checks the sequence numbers. Like the following methods, it returns the rule that is
// broken, or "".
func (c *checker) checkOrder(now progress) string {
	last, inFlight := c.j.mu.last, now.next-now.ended
	switch {
	case now.durable > now.ended || now.ended > now.next:
		return "a commit begins before it ends, and ends before it counts as durable"
	case now.oldest > now.next:
		return "only commits that have begun are released"
	case inFlight > maxInFlight:
		return "no more commits overlap than their headers can count"
	case (last != nil) != (inFlight > 0) || last != nil && last.sequence != now.next-1:
		return "the next commit waits for the last one in flight"
	}
	return ""
}

// checkSteps checks how the journal has changed. A replay stops at the first commit that is
// missing, so a later one must not count as durable.
func (c *checker) checkSteps(now progress) string {
	was := c.last
	switch {
	case now.oldest < was.oldest || now.durable < was.durable || now.ended < was.ended || now.next < was.next:
		return "no sequence number goes back"
	case now.next > was.next+1 || now.ended > was.ended+1:
		return "commits begin and end one by one, in order"
	case was.failed && (!now.failed || now.durable > was.durable):
		return "a failure is final"
	case now.durable > was.durable && (now.durable != now.ended || max(was.durable, was.oldest) < was.ended):
		return "a commit is durable only if each earlier one is durable or released"
	}
	return ""
}

// checkFile checks the file's length, and the position for the next commit.
func (c *checker) checkFile(now progress) string {
	s := c.j.mu.space
	switch {
	case now.size < max(c.last.size, firstCommit) || now.size > s.end():
		return "the file only grows, and not beyond its limit"
	case now.size%blockBytes != 0 || now.head%blockBytes != 0:
		return "the file is written in whole blocks"
	case now.head > now.size:
		return "each commit lies within the file's durable length"
	case now.left < 0 || now.head > 0 && (now.head+now.left-firstCommit)%s.extentBytes != 0:
		return "each commit lies within one extent"
	}
	return ""
}

// checkPlace checks the position of the commit that has just begun, if one has.
func (c *checker) checkPlace(now progress) string {
	if now.next == c.last.next {
		return ""
	}
	s := c.j.mu.space
	pos := now.head - s.lastBytes
	extent, beginsExtent := (pos-firstCommit)/s.extentBytes, (pos-firstCommit)%s.extentBytes == 0
	overwrittenTo := c.extents[extent]
	c.extents[extent] = now.next
	switch {
	case !beginsExtent && pos != c.last.head:
		return "a commit follows the previous one, or begins an extent"
	case beginsExtent && overwrittenTo > min(now.oldest, now.ended):
		return "a commit is overwritten only once it is released and has ended"
	}
	return ""
}
