package format

import (
	"fmt"
	"time"

	"ottla/internal/table/datafile"
)

// The horizon is what makes it safe to delete an unreferenced file. It is a time in the table's
// properties, and three rules hold for it:
//
//  1. A commit adds no file whose name has a time before the horizon of its base.
//  2. The horizon changes only together with the main branch or the stage, which fails all commits
//     in flight: they require the branch's old snapshot, or have the same sequence number.
//  3. The horizon does not decrease.
//
// So a file from before the horizon of some version, which that version does not reference, is in
// no later version either. It does not matter how stale the version is, or how late a commit
// arrives.
//
// Rule 3 has one exception, so that a clock which was once far ahead does not stop the table for
// good: see maxClockSkew. Only the grace time of upkeep protects the files of that one commit.
const (
	horizonKey = "ottla.horizon-ms"
	createdKey = "ottla.created-ms"

	// horizonLag lets a broker whose clock is a little behind take over at once.
	horizonLag = time.Minute
	// maxClockSkew is how far in the future a horizon may be before a commit resets it.
	maxClockSkew = time.Hour
)

// Settled reports whether ottla wrote the named file for this table, and no later commit can add
// it. That holds for files created more than a minute before ottla's last snapshot. It does not
// hold for files older than the table: they can belong to a renamed table at the same location.
func (m *Metadata) Settled(name string) bool {
	at, ours := datafile.Created(name)
	created, hasCreated := number(m.Properties, createdKey)
	horizon, hasHorizon := number(m.Properties, horizonKey)
	return ours && hasCreated && hasHorizon && created <= at.UnixMilli() && at.UnixMilli() < horizon
}

// nextHorizon returns the horizon, in milliseconds since 1970, of a commit that adds the files and
// writes its manifests now.
func (m *Metadata) nextHorizon(added []datafile.File, now time.Time) (int64, error) {
	next := now.Add(-horizonLag).UnixMilli()
	horizon, ok := number(m.Properties, horizonKey)
	if !ok || horizon > now.Add(maxClockSkew).UnixMilli() {
		return next, nil
	}
	if behind := time.UnixMilli(horizon).Sub(now); behind > 0 {
		return 0, fmt.Errorf("the table's last commit is %v in the future: synchronize the brokers' clocks, or wait", (behind + horizonLag).Round(time.Second))
	}
	for _, f := range added {
		if at, ours := datafile.Created(f.Location); ours && at.UnixMilli() < horizon {
			return 0, fmt.Errorf("%w: %q is older than the last commit, and may be deleted as an orphan", ErrConflict, f.Location)
		}
	}
	return max(horizon, next), nil
}
