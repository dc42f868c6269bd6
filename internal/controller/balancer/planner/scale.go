package planner

import (
	"fmt"
	"math"
	"time"
)

// A Scaler works out how many brokers the load wants. It asks for more soon and at once for as many
// as are needed, and for fewer late and one by one. The caller empties a broker before it tells
// anybody that there may be one less.
//
// It heeds what brokers have of CPU time and disks. Nobody knows what their networks can bear.
type Scaler struct {
	busy, idle time.Time // since when there is too much load, or too little
}

// When a Scaler acts. The loads are parts of what all brokers have.
const (
	busyLoad = 0.70
	busyFor  = 3 * time.Minute
	goodLoad = 0.55 // what is aimed at
	idleLoad = 0.40
)

// A Wish is how many brokers there should be.
type Wish struct {
	Brokers int
	Why     string // a sentence without its full stop
}

// Step takes in how the brokers are at a time. Those that are gone or leave count for nothing. The
// wish is never for fewer than least, and for one less than there are at most, once the load has
// been that low for idleFor. The last of the brokers is the one that would go.
func (s *Scaler) Step(brokers []Broker, least int, idleFor time.Duration, now time.Time) Wish {
	n, load, of := 0, 0.0, CPU
	var used, there, butLast loads
	for i := range brokers {
		if b := &brokers[i]; !b.Gone && !b.Leaves {
			n, butLast = n+1, there
			used[CPU], there[CPU] = used[CPU]+b.CPU, there[CPU]+b.Cores
			used[Disk], there[Disk] = used[Disk]+float64(b.DiskUsed), there[Disk]+float64(b.DiskSize)
		}
	}
	for _, r := range []Resource{CPU, Disk} {
		if there[r] > 0 && used[r]/there[r] > load {
			load, of = used[r]/there[r], r
		}
	}
	since(&s.busy, load > busyLoad, now)
	lastIsSpare := n > 1 && used[CPU] <= goodLoad*butLast[CPU] && used[Disk] <= goodLoad*butLast[Disk]
	since(&s.idle, load < idleLoad && lastIsSpare, now)
	is := fmt.Sprintf("the brokers use %.0f %% of their %s", 100*load, map[Resource]string{CPU: "CPU time", Disk: "disks"}[of])
	switch {
	case n < least:
		return Wish{least, fmt.Sprintf("the minimum is %d", least)}
	case !s.busy.IsZero() && now.Sub(s.busy) >= busyFor:
		return Wish{int(math.Ceil(load * float64(n) / goodLoad)), is}
	case !s.idle.IsZero() && now.Sub(s.idle) >= idleFor && n > least:
		return Wish{n - 1, is}
	}
	return Wish{n, is}
}

// since keeps in t since when something holds.
func since(t *time.Time, holds bool, now time.Time) {
	if !holds {
		*t = time.Time{}
	} else if t.IsZero() {
		*t = now
	}
}
