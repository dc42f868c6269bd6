package cli

import (
	"errors"
	"time"
)

// showPartial prints the rows of an operation that can fail for some of them, and returns its
// error. If the operation failed as a whole, rows is nil and nothing is printed.
func (l listing[T]) showPartial(a *app, rows []T, err error) error {
	if rows == nil && err != nil {
		return err
	}
	return errors.Join(err, l.show(a, rows))
}

// atMostEvery returns a progress callback that calls report once per interval at most, and not
// during the first interval.
func atMostEvery[T any](interval time.Duration, report func(T)) func(T) {
	last := time.Now()
	return func(progress T) {
		if time.Since(last) > interval {
			last = time.Now()
			report(progress)
		}
	}
}
