package storage

import (
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/journal"
)

const (
	// leastCompressed is the smallest commit that is compressed, in bytes.
	leastCompressed = 16 << 10
	// Compression takes at most one part in compressionShare of the time, since commits wait for
	// each other's. It may save up compressionBurst.
	compressionShare, compressionBurst = 3, 30 * time.Millisecond
	// compressionRest is how long none is tried after one that has not paid, as with records that
	// their producers compress.
	compressionRest = 100 * time.Millisecond
)

// compress compresses the batch of a commit if the disk is slow enough for that to pay: a network
// volume's throughput is scarcer than the CPU time. The assembling lock is held.
func (c *committer) compress(b *journal.Batch) {
	if b.Bytes() < leastCompressed || c.d.disk.CommitDepth(iosched.BulkCommit) == 1 {
		return
	}
	j, began := c.journal.Load(), time.Now()
	switch {
	case began.Before(c.compressFrom):
	case !j.AllowsCompression():
		sleep.Wake(c.grow)
		c.compressFrom = began.Add(compressionRest)
	case j.Compress(b):
		c.compressFrom = later(c.compressFrom, began.Add(-compressionBurst)).Add(compressionShare * time.Since(began))
	default:
		c.compressFrom = began.Add(compressionRest)
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
