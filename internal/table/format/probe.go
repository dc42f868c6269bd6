package format

import (
	"math"
	"math/rand/v2"
	"time"
)

// These commits find out what an external catalog can do. They change no rows, whatever it does
// with them.

// probeBranch exists only between [AddProbeBranch] and [RemoveProbeBranch].
const probeBranch = "ottla-probe"

// StaleCommit returns one that a catalog must refuse, since the main branch is not where it says.
func StaleCommit(base *Metadata) Commit {
	c := newCommit(base)
	c.refs[Main], c.properties = new(1+rand.Int64N(math.MaxInt64)), map[string]string{createdKey: base.Properties[createdKey]}
	return c
}

// AddProbeBranch returns a commit of a second branch at the current snapshot, which base must have.
// A running writer does not make it conflict.
func AddProbeBranch(base *Metadata) Commit {
	c := newCommit(base)
	c.refs, c.probe = nil, setRef{"set-snapshot-ref", probeBranch, Ref{SnapshotID: base.CurrentSnapshotID, Type: Branch, MaxRefAgeMs: time.Hour.Milliseconds()}}
	return c
}

// RemoveProbeBranch returns the commit that undoes [AddProbeBranch]; false if base lacks the
// branch.
func RemoveProbeBranch(base *Metadata) (_ Commit, ok bool) {
	c := newCommit(base)
	c.refs, c.probe = nil, removeRef(probeBranch)
	_, ok = base.Refs[probeBranch]
	return c, ok
}
