package objstore

import (
	"testing"
	"time"
)

// SetMaxSilence sets maxSilence for the stores that a test opens.
func SetMaxSilence(t *testing.T, d time.Duration) {
	was := maxSilence
	maxSilence = d
	t.Cleanup(func() { maxSilence = was })
}
