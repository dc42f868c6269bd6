package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// A supervisor owns the goroutines of a node, and knows what to close when it stops.
type supervisor struct {
	logger  *slog.Logger
	running context.Context // ends when the node stops
	cancel  context.CancelFunc
	tasks   sync.WaitGroup // the goroutines that end with running
	closers []func() error // only the goroutine that starts the node appends

	failOnce sync.Once
	failed   chan struct{} // closed when err is set
	err      error

	stopOnce sync.Once
	stopErr  error
}

func newSupervisor(logger *slog.Logger) *supervisor {
	s := &supervisor{logger: logger, failed: make(chan struct{})}
	s.running, s.cancel = context.WithCancel(context.Background())
	return s
}

// start runs a task until the node stops. If it returns an error before that, the node fails.
func (s *supervisor) start(what string, task func(context.Context) error) {
	s.tasks.Go(func() {
		if err := task(s.running); err != nil && s.running.Err() == nil {
			s.fail(fmt.Errorf("%s: %w", what, err))
		}
	})
}

// onStop has stop call closer after all tasks have ended, and before the closers added earlier.
func (s *supervisor) onStop(closer func() error) { s.closers = append(s.closers, closer) }

// fail notes that the node cannot do its work any more. The first error counts.
func (s *supervisor) fail(err error) {
	s.failOnce.Do(func() {
		s.logger.Error("this node cannot continue", "error", err)
		s.err = err
		close(s.failed)
	})
}

// failure returns the error of fail, or nil.
func (s *supervisor) failure() error {
	select {
	case <-s.failed:
		return s.err
	default:
		return nil
	}
}

// stop calls handOver while the tasks still run, and disconnect when they are told to end. Then it
// waits for them, and calls the closers. A repeated call returns the first one's error.
func (s *supervisor) stop(handOver, disconnect func()) error {
	s.stopOnce.Do(func() {
		handOver()
		s.cancel()
		errs := []error{
			within("end the connections", disconnect),
			within("stop following the metadata", s.tasks.Wait), // or it would be applied to replicas that are closed
		}
		for _, closer := range slices.Backward(s.closers) {
			errs = append(errs, closer())
		}
		s.stopErr = errors.Join(errs...)
	})
	return s.stopErr
}

// closeWait bounds the wait for each part of the node to end: a disk that hangs must not keep a
// node from stopping.
const closeWait = 10 * time.Second

// within runs f, and waits for closeWait at most. After that f ends by itself, or with the process.
func within(doing string, f func()) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	timer := time.NewTimer(closeWait)
	defer timer.Stop()
	select {
	case <-done:
		return nil
	case <-timer.C:
		return fmt.Errorf("%s within %v: %w", doing, closeWait, context.DeadlineExceeded)
	}
}
