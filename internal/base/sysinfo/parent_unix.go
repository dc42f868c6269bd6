//go:build !windows

package sysinfo

import (
	"context"
	"os"
	"time"

	"ottla/internal/base/sleep"
)

// UntilParentEnds returns a context that ends with the process that has started this one.
//
// It polls. Linux's PR_SET_PDEATHSIG fires already when the parent's starting thread ends, which
// those of a JVM's test runner do.
func UntilParentEnds(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	parent := os.Getppid()
	go func() {
		defer cancel()
		for os.Getppid() == parent && sleep.For(ctx, 100*time.Millisecond) == nil {
		}
	}()
	return ctx, cancel
}
