package client

import (
	"testing"
	"time"
	"unsafe"
)

// TestUnheardWhenTheClockIsSetBack: for how long the controller has been silent does not depend on
// the system's clock. A leader that was replaced would tell consumers that their offset is out of
// range, and they would begin the partition anew.
func TestUnheardWhenTheClockIsSetBack(t *testing.T) {
	l := NewContact(nil, 2*time.Second, nil)
	l.Note(nil)
	later := time.Now().Add(time.Minute)
	(*struct{ wall uint64 })(unsafe.Pointer(&later)).wall -= 3600 << 30 // the seconds of the wall clock
	if got := l.unheardAt(later); got < time.Minute {
		t.Errorf("after a minute the controller counts as silent for %v", got)
	}
}
