package sysinfo

import (
	"context"
	"os"
)

// UntilParentEnds returns a context that ends with the process that has started this one. Windows
// lets a process wait for any other, and that wait lasts as long as this process.
func UntilParentEnds(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		if parent, err := os.FindProcess(os.Getppid()); err == nil {
			_, _ = parent.Wait() // only its end matters
		}
	}()
	return ctx, cancel
}
