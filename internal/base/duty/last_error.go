package duty

import "sync/atomic"

// A LastError keeps the outcome of the last attempt at something, for [Work.Err]. The zero value is
// a success, and is ready for many goroutines.
type LastError struct{ err atomic.Pointer[error] }

// Set takes an attempt's error, or nil. A success that follows a success only reads.
func (e *LastError) Set(err error) {
	if err != nil {
		e.err.Store(new(err))
	} else if e.err.Load() != nil {
		e.err.Store(nil)
	}
}

// Get returns what was last set.
func (e *LastError) Get() error {
	if err := e.err.Load(); err != nil {
		return *err
	}
	return nil
}
