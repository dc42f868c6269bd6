package invariant

import "sync"

// A Mutex is a sync.Mutex that checks the invariants of the state that it guards before each
// unlock, so that no change of that state can omit the check. The zero value checks nothing.
type Mutex struct {
	sync.Mutex
	check func()
}

// CheckOnUnlock sets the check, which runs with the mutex held. Call it only if [Enabled], and
// before other goroutines use the mutex.
func (m *Mutex) CheckOnUnlock(check func()) { m.check = check }

// Unlock runs the check, and unlocks the mutex.
func (m *Mutex) Unlock() {
	if m.check != nil {
		m.checkAndUnlock()
		return
	}
	m.Mutex.Unlock()
}

func (m *Mutex) checkAndUnlock() {
	defer m.Mutex.Unlock() // after a violation too, or a deferred call could hang and hide the panic
	m.check()
}
