// Package memlog is a partition of an internal topic in memory, for tests of what a runner runs.
package memlog

import (
	"context"
	"errors"
	"slices"
	"sync"

	"ottla/internal/coordinator/runner"
	"ottla/internal/record"
)

// A Log is a [runner.Log] that a test can hold up and break. Change its fields in a function given
// to Set.
type Log struct {
	mu    sync.Mutex
	wake  func()
	armed bool

	Opened   chan struct{} // Ready returns when it is closed; nil: at once
	Hang     chan struct{} // Append returns when it is closed; nil: at once
	Fail     error         // of Append
	ReadOnly bool          // not Writable
	Replicas chan error    // Confirm returns what it receives; nil: it succeeds at once
	HoldHW   bool          // the high watermark does not follow the log end
	HW       int64
	Start    int64 // the log start offset
	Batches  []Batch
	Reads    int // calls of Read
}

// A Batch is a record batch and the offset after it.
type Batch struct {
	Bytes []byte
	End   int64
}

// Set changes the log, and wakes the subscriber.
func (l *Log) Set(change func()) {
	l.mu.Lock()
	change()
	wake := l.wake
	if !l.armed {
		wake = nil
	}
	l.armed = false
	l.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// Ready implements [runner.Log].
func (l *Log) Ready(ctx context.Context) error {
	if l.Opened == nil {
		return nil
	}
	select {
	case <-l.Opened:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Append implements [runner.Log].
func (l *Log) Append(batch []byte, leaderEpoch int32) (int64, error) {
	l.mu.Lock()
	hang := l.Hang
	l.mu.Unlock()
	if hang != nil {
		<-hang
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Fail != nil {
		return 0, l.Fail
	}
	if l.ReadOnly {
		return 0, errors.New("not writable")
	}
	h, err := record.ParseHeader(batch)
	if err != nil {
		return 0, err
	}
	record.SetBaseOffset(batch, l.end())
	record.SetLeaderEpoch(batch, leaderEpoch)
	l.Batches = append(l.Batches, Batch{slices.Clone(batch), l.end() + int64(h.LastOffsetDelta) + 1})
	if !l.HoldHW {
		l.HW = l.end()
	}
	return l.end(), nil
}

func (l *Log) end() int64 {
	if len(l.Batches) == 0 {
		return 0
	}
	return l.Batches[len(l.Batches)-1].End
}

// Confirm implements [runner.Log].
func (l *Log) Confirm(ctx context.Context, _ int32) error {
	l.mu.Lock()
	replicas := l.Replicas
	l.mu.Unlock()
	if replicas == nil {
		return nil
	}
	select {
	case err := <-replicas:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Writable implements [runner.Log].
func (l *Log) Writable() bool { l.mu.Lock(); defer l.mu.Unlock(); return !l.ReadOnly }

// Acknowledged implements [runner.Log].
func (l *Log) Acknowledged() int64 { l.mu.Lock(); defer l.mu.Unlock(); return l.HW }

// Bounds implements [runner.Log].
func (l *Log) Bounds() (start, end int64) { l.mu.Lock(); defer l.mu.Unlock(); return l.Start, l.end() }

// DeleteBefore implements [runner.Log].
func (l *Log) DeleteBefore(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Start = max(l.Start, offset)
	return nil
}

// Read implements [runner.Log].
func (l *Log) Read(offset int64, maxBytes int, buf []byte) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Reads++
	buf = buf[:0]
	for _, b := range l.Batches {
		switch {
		case b.End <= offset:
		case len(buf) == 0:
			buf = append(buf, b.Bytes...)
		default:
			buf = append(buf, b.Bytes[:min(len(b.Bytes), max(maxBytes-len(buf), 0))]...)
		}
	}
	return buf, nil
}

// Subscribe implements [runner.Log].
func (l *Log) Subscribe(wake func()) runner.Subscription {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wake, l.armed = wake, true
	return l
}

// Arm implements [runner.Subscription].
func (l *Log) Arm() { l.mu.Lock(); l.armed = true; l.mu.Unlock() }

// Close implements [runner.Subscription].
func (l *Log) Close() { l.mu.Lock(); l.wake = nil; l.mu.Unlock() }
