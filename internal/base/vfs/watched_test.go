package vfs

import (
	"testing"
	"testing/synctest"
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
			before := w.Progress()
			if err := meanwhile(); err != nil {
				t.Fatal(err)
			}
			if got := w.Progress().IsStuckSince(before); got != want {
				t.Errorf("%s: stuck is %t", what, got)
			}
		}
		check("idle", false, func() error { return nil })
		go func() { _ = writeAndSync(w, "/large", []byte("x")) }()
		synctest.Wait()
		check("a sync waits, and a write returns", true, func() error { return w.MkdirAll("/dir", 0o755) })
		check("a sync waits, and a probe returns", false, func() error { return w.Probe("/probe") })
		if _, err := disk.Stat("/probe"); err == nil {
			t.Error("the probe has left its file")
		}
	})
}
