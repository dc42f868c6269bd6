package sysinfo

import (
	"sync"
	"time"
)

// A Spare is what others may use of the machine without this process missing it.
type Spare struct {
	// Cores were idle lately, as far as this process may use them itself.
	Cores float64 `json:"cores"`
	// ExpectedCores is what is left of them when this process needs as much as it did on the last
	// days at this time.
	ExpectedCores float64 `json:"expected_cores"`
	// Memory is in bytes. It includes files that the kernel has cached and will hardly miss.
	Memory int64 `json:"memory_bytes"`
}

// A Watch finds out what the machine can spare. Its zero value is ready. Somebody has to call Look
// every few seconds.
type Watch struct {
	mu    sync.Mutex
	last  look
	curve curve
	spare Spare
	known bool
}

// A look is what the machine tells at one moment.
type look struct {
	at          time.Time
	used        time.Duration // CPU time of this process since it began
	idle        time.Duration // CPU time that nobody needed since the machine began; see files.idle
	cores       float64       // that this process may use
	spareMemory int64
}

// Look measures what was used since the last call.
func (w *Watch) Look() {
	l := look{at: time.Now(), idle: here.idle()}
	l.used, l.cores = CPU()
	used, limit := Memory()
	l.spareMemory = limit - used
	w.add(l)
}

func (w *Watch) add(l look) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.last
	w.last = l
	took := l.at.Sub(last.at)
	if last.at.IsZero() || took <= 0 {
		return
	}
	used := float64(l.used-last.used) / float64(took)
	free := max(0, l.cores-used)
	if l.idle > 0 { // else the system does not tell
		free = min(free, max(0, float64(l.idle-last.idle)/float64(took)))
	}
	w.curve.add(l.at, used)
	w.spare = Spare{Cores: free, ExpectedCores: max(0, free-max(0, w.curve.high()-used)), Memory: l.spareMemory}
	w.known = true
}

// Spare returns what the last call of Look found. It is not known before the second one.
func (w *Watch) Spare() (s Spare, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.spare, w.known
}
