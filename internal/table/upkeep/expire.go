// Package upkeep keeps an Apache Iceberg table from growing with its history. The table's writer
// calls [Expired] for each commit, [SmallFiles] every few commits, and [Sweep] about once an hour.
// [OldDays] applies a retention. Only Sweep and [Reclaim] delete files. Manifests are merged by
// [format.Prepare].
//
// The table property gc.enabled=false switches expiry and deletion off, as in other engines. The
// package starts no goroutines.
package upkeep

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"

	"ottla/internal/table/format"
)

// Table properties that Iceberg defines.
const (
	gcEnabledKey    = "gc.enabled"
	maxAgeKey       = "history.expire.max-snapshot-age-ms"
	minSnapshotsKey = "history.expire.min-snapshots-to-keep"

	icebergMaxAge = 5 * 24 * time.Hour // the default of maxAgeKey
)

// Retention says how long the main branch keeps a snapshot after its successor was committed. It
// applies unless the table or the branch has a maximum age of its own. Zero fields mean defaults.
type Retention struct {
	MaxAge time.Duration // 1 hour by default
	// MaxSnapshots bounds the size of the table metadata, and so the cost of a commit. It is 100
	// by default.
	MaxSnapshots int
	// MinAge overrides MaxSnapshots, so that running queries keep their files. It is 10 minutes by
	// default.
	MinAge time.Duration
}

// Expired returns the ids of the snapshots to remove, for [format.Change] or [format.Expire].
//
// It keeps all that the specification's retention policy keeps: the snapshot of each branch and
// tag, and the recent ancestors of each branch. It also keeps the main branch back to ottla's last
// snapshot, and recent snapshots on no branch, which may be staged. It expires no branch or tag.
func Expired(m *format.Metadata, r Retention, now time.Time) []int64 {
	if !GCEnabled(m) {
		return nil
	}
	keep := map[int64]bool{} // has all snapshots that a branch or tag reaches
	for name, ref := range m.Refs {
		keep[ref.SnapshotID] = true
		if ref.Type == format.Branch {
			r.ofBranch(m, name).mark(keep, m, ref.SnapshotID, now)
		}
	}
	for s := range m.Ancestors(m.CurrentSnapshotID) {
		if keep[s.ID] = true; s.Progress() != "" {
			break
		}
	}
	maxAgeMs := cmp.Or(limit(m, maxAgeKey), icebergMaxAge.Milliseconds())
	var expired []int64
	for _, s := range m.Snapshots {
		if kept, reached := keep[s.ID]; !kept && (reached || now.UnixMilli()-s.TimestampMs > maxAgeMs) {
			expired = append(expired, s.ID)
		}
	}
	return expired
}

// branchRetention has milliseconds, because users write ages that overflow a time.Duration.
type branchRetention struct{ minAgeMs, maxAgeMs, minSnapshots, maxSnapshots int64 }

func (r Retention) ofBranch(m *format.Metadata, name string) branchRetention {
	ref := m.Refs[name]
	b := branchRetention{
		maxAgeMs:     cmp.Or(ref.MaxSnapshotAgeMs, limit(m, maxAgeKey)),
		minSnapshots: cmp.Or(ref.MinSnapshotsToKeep, limit(m, minSnapshotsKey)),
		maxSnapshots: math.MaxInt64,
	}
	if b.maxAgeMs == 0 && name == format.Main {
		b.maxAgeMs = cmp.Or(r.MaxAge, time.Hour).Milliseconds()
		b.minAgeMs = cmp.Or(r.MinAge, 10*time.Minute).Milliseconds()
		b.maxSnapshots = int64(cmp.Or(r.MaxSnapshots, 100))
	} else if b.maxAgeMs == 0 {
		b.maxAgeMs = icebergMaxAge.Milliseconds()
	}
	return b
}

// mark enters the ancestors of head into keep.
func (b branchRetention) mark(keep map[int64]bool, m *format.Metadata, head int64, now time.Time) {
	var newer, ageMs int64 // the age counts from when a snapshot ceased to be the head
	for s := range m.Ancestors(head) {
		// Timestamps never decrease, so they stay in the future after a clock was far ahead.
		inUse := -b.minAgeMs < ageMs && ageMs < b.minAgeMs
		recent := ageMs <= b.maxAgeMs && (newer < b.maxSnapshots || inUse)
		keep[s.ID] = keep[s.ID] || recent || newer < b.minSnapshots
		newer, ageMs = newer+1, now.UnixMilli()-s.TimestampMs
	}
}

// limit returns a retention property, or 0 if it is not set. An invalid one keeps everything.
func limit(m *format.Metadata, key string) int64 {
	text, ok := m.Properties[key]
	if !ok {
		return 0
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return math.MaxInt64
	}
	return max(n, 1)
}

// GCEnabled reports whether the table lets snapshots expire, and files be deleted.
func GCEnabled(m *format.Metadata) bool {
	text, ok := m.Properties[gcEnabledKey]
	return !ok || strings.EqualFold(text, "true")
}
