package compaction

import "time"

// RetentionSince returns the DeleteRetention of a [Filter] whose Now is the earlier time at which
// its round was chosen. Tombstones then expire as of that time, and a new delete horizon still
// lies a whole delete.retention.ms ahead.
func RetentionSince(chosen, now time.Time, retention time.Duration) time.Duration {
	return max(retention, retention+now.Sub(chosen)) // the sum may overflow
}
