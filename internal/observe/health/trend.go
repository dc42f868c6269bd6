package health

import (
	"math"
	"time"
)

const (
	trendSpan  = time.Hour        // what a Trend goes by
	trendStep  = time.Minute      // between two of its looks
	trendLeast = 10 * time.Minute // it says nothing before
)

// A Trend tells when a file system will be full if that goes on as in the last hour.
type Trend struct{ looks []spaceLook }

type spaceLook struct {
	at   time.Time
	free int64
}

// Add takes in how many bytes are free now, and returns how long it will take until none are. It is
// 0 if the file system does not fill, or if nobody can tell yet.
func (t *Trend) Add(now time.Time, free int64) time.Duration {
	if n := len(t.looks); n == 0 || now.Sub(t.looks[n-1].at) >= trendStep {
		t.looks = append(t.looks, spaceLook{now, free})
	}
	for now.Sub(t.looks[0].at) > trendSpan {
		t.looks = t.looks[1:]
	}
	first := t.looks[0]
	took, filled := now.Sub(first.at), first.free-free
	if took < trendLeast || filled <= 0 {
		return 0
	}
	return time.Duration(min(float64(took)/float64(filled)*float64(free), float64(math.MaxInt64/2)))
}
