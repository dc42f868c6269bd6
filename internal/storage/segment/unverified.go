package segment

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// A byteRange is the bytes [from, to) of a segment's file.
type byteRange struct{ from, to int64 }

// maxUnverified bounds the ranges of one segment. Beyond it the closest two are joined, which costs
// only another check of the bytes between them.
const maxUnverified = 32

// unverifiedBytes are the bytes of a segment that have come from the disk, and that no check has
// seen since. Many goroutines may use it. The zero value has none.
type unverifiedBytes struct {
	any atomic.Bool // whether there are ranges, so that readers of fresh bytes take no lock
	mu  struct {
		sync.Mutex
		ranges []byteRange // in order; no two touch
		checks []*runningCheck
		sealed *unverifiedBytes // see passTo
	}
}

// A runningCheck is a check that has begun. unverifiedBytes.mu guards it.
type runningCheck struct {
	// reloaded includes all bytes that others have added since. The check may have seen an earlier
	// read of them.
	reloaded byteRange
}

// add notes that bytes [from, to) are unverified. by is the check that is going to read them, or
// nil.
func (u *unverifiedBytes) add(from, to int64, by *runningCheck) {
	if from >= to {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.mu.checks {
		if c != by {
			c.reloaded = byteRange{min(c.reloaded.from, from), max(c.reloaded.to, to)}
		}
	}
	if u.mu.sealed != nil {
		u.mu.sealed.add(from, to, nil)
	}
	i, j := u.overlappingLocked(from-1, to+1)
	if i < j {
		from, to = min(from, u.mu.ranges[i].from), max(to, u.mu.ranges[j-1].to)
	}
	u.replaceLocked(i, j, byteRange{from, to})
}

// first returns the first unverified byte in [from, to), or to if there is none.
func (u *unverifiedBytes) first(from, to int64) int64 {
	if !u.any.Load() {
		return to
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if i, j := u.overlappingLocked(from, to); i < j {
		return max(from, u.mu.ranges[i].from)
	}
	return to
}

// beginCheck is called before a check reads its first byte. endCheck must follow.
func (u *unverifiedBytes) beginCheck() *runningCheck {
	c := &runningCheck{reloaded: byteRange{from: math.MaxInt64}}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.checks = append(u.mu.checks, c)
	return c
}

// endCheck ends a check that has verified bytes [from, to).
func (u *unverifiedBytes) endCheck(c *runningCheck, from, to int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.checks = slices.DeleteFunc(u.mu.checks, func(other *runningCheck) bool { return other == c })
	u.removeLocked(from, min(to, c.reloaded.from))
	u.removeLocked(max(from, c.reloaded.to), to)
}

// passTo gives all unverified bytes, also later ones, to the segment that a seal has made of this
// one. Readers of both share the page cache.
func (u *unverifiedBytes) passTo(sealed *unverifiedBytes) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.sealed = sealed
	for _, r := range u.mu.ranges {
		sealed.add(r.from, r.to, nil)
	}
}

// overlappingLocked returns the indexes [i, j) of the ranges that have some of bytes [from, to).
func (u *unverifiedBytes) overlappingLocked(from, to int64) (i, j int) {
	all := u.mu.ranges
	for i < len(all) && all[i].to <= from {
		i++
	}
	for j = i; from < to && j < len(all) && all[j].from < to; {
		j++
	}
	return i, j
}

func (u *unverifiedBytes) removeLocked(from, to int64) {
	i, j := u.overlappingLocked(from, to)
	if i == j {
		return
	}
	rest := []byteRange{{u.mu.ranges[i].from, from}, {to, u.mu.ranges[j-1].to}}
	u.replaceLocked(i, j, slices.DeleteFunc(rest, func(r byteRange) bool { return r.from >= r.to })...)
}

// replaceLocked replaces the ranges at the indexes [i, j).
func (u *unverifiedBytes) replaceLocked(i, j int, by ...byteRange) {
	all := slices.Replace(u.mu.ranges, i, j, by...)
	if len(all) > maxUnverified {
		closest := 1
		for k := 2; k < len(all); k++ {
			if all[k].from-all[k-1].to < all[closest].from-all[closest-1].to {
				closest = k
			}
		}
		all[closest-1].to = all[closest].to
		all = slices.Delete(all, closest, closest+1)
	}
	u.mu.ranges = all
	u.any.Store(len(all) > 0)
}
