package segment

import (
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
	any atomic.Bool // whether there are ranges or checks, so that readers of fresh bytes take no lock
	mu  struct {
		sync.Mutex
		ranges []byteRange // in order; no two touch
		checks []*runningCheck
		sealed *unverifiedBytes // see passTo
	}
}

// A runningCheck is a check that has begun. Its bytes count as unverified until it ends, and no
// other check has any of them.
type runningCheck struct {
	byteRange
	ended chan struct{}
}

// add notes that bytes [from, to) are unverified.
func (u *unverifiedBytes) add(from, to int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.addLocked(from, to)
}

func (u *unverifiedBytes) addLocked(from, to int64) {
	if from >= to {
		return
	}
	if u.mu.sealed != nil {
		u.mu.sealed.add(from, to)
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
		to = max(from, u.mu.ranges[i].from)
	}
	for _, c := range u.mu.checks {
		if c.from < to && from < c.to {
			to = max(from, c.from)
		}
	}
	return to
}

// beginCheck begins a check of bytes [from, to), which endCheck has to end. If another check has
// some of them, it returns that one instead, and false.
func (u *unverifiedBytes) beginCheck(from, to int64) (c *runningCheck, begun bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.IndexFunc(u.mu.checks, func(c *runningCheck) bool { return c.from < to && from < c.to }); i >= 0 {
		return u.mu.checks[i], false
	}
	c = &runningCheck{byteRange{from, to}, make(chan struct{})}
	u.mu.checks = append(u.mu.checks, c)
	u.any.Store(true)
	return c, true
}

// beginReading is called before a check reads its first byte. Bytes that are added after it stay
// unverified, since the check may have seen an earlier read of them.
func (u *unverifiedBytes) beginReading(c *runningCheck) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i, j := u.overlappingLocked(c.from, c.to); i < j {
		rest := []byteRange{{u.mu.ranges[i].from, c.from}, {c.to, u.mu.ranges[j-1].to}}
		u.replaceLocked(i, j, slices.DeleteFunc(rest, func(r byteRange) bool { return r.from >= r.to })...)
	}
}

// endCheck ends a check that has verified its bytes before upTo.
func (u *unverifiedBytes) endCheck(c *runningCheck, upTo int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.addLocked(max(c.from, upTo), c.to)
	u.mu.checks = slices.DeleteFunc(u.mu.checks, func(other *runningCheck) bool { return other == c })
	u.any.Store(len(u.mu.ranges)+len(u.mu.checks) > 0)
	close(c.ended)
}

// passTo gives all unverified bytes, also later ones, to the segment that a seal has made of this
// one. Readers of both share the page cache.
func (u *unverifiedBytes) passTo(sealed *unverifiedBytes) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.sealed = sealed
	for _, r := range u.mu.ranges {
		sealed.add(r.from, r.to)
	}
	for _, c := range u.mu.checks {
		sealed.add(c.from, c.to)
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
	u.any.Store(len(all)+len(u.mu.checks) > 0)
}
