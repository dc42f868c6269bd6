package vfs

import (
	"testing"
	"testing/synctest"

	"ottla/internal/base/duty"
)

func TestWatchedTellsStalledFromBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, resume := NewMem(), make(chan struct{})
		defer close(resume)
		disk.Inject(func(op Op) error {
			if op.Kind == OpSync && op.Path == "/large" {
				<-resume
			}
			return nil
		})
		w := Watch(disk)
		check := func(what string, want bool, meanwhile func() error) {
			t.Helper()
			before := w.Writes()
			if err := meanwhile(); err != nil {
				t.Fatal(err)
			}
			if got := w.Writes().IsStuckSince(before); got != want {
				t.Errorf("%s: stuck is %t", what, got)
			}
		}
		check("idle", false, func() error { return nil })
		go func() { _ = writeAndSync(w, "/large", []byte("x")) }()
		synctest.Wait()
		check("a sync waits, and a write returns", true, func() error { return w.MkdirAll("/dir", 0o755) })
		check("a sync waits, and a probe returns", false, func() error { return w.ProbeWrite("/probe") })
		if _, err := disk.Stat("/probe"); err == nil {
			t.Error("the probe has left its file")
		}
	})
}

func TestWatchedTellsOneHungReadFromAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, resume := NewMem(), make(chan struct{})
		defer close(resume)
		w := Watch(disk)
		for _, name := range []string{"/bad", "/good"} {
			if err := writeAndSync(w, name, []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		disk.Inject(func(op Op) error {
			if op.Kind == OpPrefetch && op.Path == "/bad" {
				<-resume
			}
			return nil
		})
		go func() { _ = w.ProbeRead("/bad") }()
		synctest.Wait()
		if due := w.Due(); len(due) != 1 || due[0].Duty != duty.DiskRead || due[0].Subject != "/bad" {
			t.Errorf("in flight are %+v, want the read of /bad", due)
		}
		before := w.Reads()
		if _, err := ReadFile(w, "/good"); err != nil || !w.Reads().IsStuckSince(before) {
			t.Errorf("a read of the page cache has excused the device; error %v", err)
		}
		if err := w.ProbeRead("/good"); err != nil || w.Reads().IsStuckSince(before) {
			t.Errorf("the reads are stuck although a probe has returned; error %v", err)
		}
	})
}
