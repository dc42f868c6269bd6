package vfs

import (
	"errors"
	"fmt"
	"testing"
)

// TestMemOpenFiles: each handle counts until it is closed, also if its file was removed.
func TestMemOpenFiles(t *testing.T) {
	m := NewMem()
	first, err1 := m.Create("/a")
	second, err2 := m.Open("/a")
	lock, err3 := m.Lock("/lock")
	if err := errors.Join(err1, err2, err3, m.Remove("/a")); err != nil {
		t.Fatal(err)
	}
	if got := m.OpenFiles(); len(got) != 3 {
		t.Errorf("open are %v, want /a twice and the lock", got)
	}
	if err := errors.Join(first.Close(), lock.Close()); err != nil || fmt.Sprint(m.OpenFiles()) != "[/a]" {
		t.Errorf("open are %v, want /a; error %v", m.OpenFiles(), err)
	}
	if err := second.Close(); err != nil || len(m.OpenFiles()) > 0 {
		t.Errorf("open are %v, want none; error %v", m.OpenFiles(), err)
	}
}
