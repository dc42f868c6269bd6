package sysinfo

import (
	"slices"
	"time"
)

const (
	quarter  = 15 * time.Minute
	quarters = int(24 * time.Hour / quarter) // of a day
	days     = 7
)

// A curve remembers how many cores were in use at each time of the day, over a week. For each
// quarter of an hour it keeps one number, which 95 % of the samples did not exceed.
type curve struct {
	highs   [days * quarters]float64 // by quarters since 1970, in turn; 0 if not seen yet
	now     int                      // the quarter that samples are of
	samples []float64
}

// add adds a sample. Each must be later than the one before.
func (c *curve) add(at time.Time, cores float64) {
	if now := int(at.Unix() / int64(quarter/time.Second)); now != c.now {
		c.now, c.samples = now, c.samples[:0]
	}
	c.samples = append(c.samples, cores)
	sorted := slices.Sorted(slices.Values(c.samples))
	c.highs[c.now%len(c.highs)] = sorted[(len(sorted)*95-1)/100]
}

// high returns how many cores were in use at this time of the day, and in the quarter of an hour
// that follows, on the busiest day of the last week. A quarter that was not seen yet counts like
// the busiest one of all.
func (c *curve) high() (cores float64) {
	for _, q := range []int{c.now, c.now + 1} {
		busiest := 0.0
		for day := range days {
			busiest = max(busiest, c.highs[(q+day*quarters)%len(c.highs)])
		}
		if busiest == 0 {
			return slices.Max(c.highs[:])
		}
		cores = max(cores, busiest)
	}
	return cores
}
