//go:build !linux

package vfs

import "errors"

// Only on Linux does ottla control the page cache. Elsewhere the system decides when it reads ahead
// and writes back.

// WriteOut implements [File].
func (*osFile) WriteOut(_, _ int64) error { return nil }

// StartWriteOut implements [File].
func (*osFile) StartWriteOut(_, _ int64) error { return nil }

// AwaitWriteOut implements [File].
func (*osFile) AwaitWriteOut(_, _ int64) error { return nil }

// DisableReadAhead implements [File].
func (*osFile) DisableReadAhead() {}

// Forget implements [File].
func (*osFile) Forget(_, _ int64) {}

// Cached implements [File].
func (*osFile) Cached(_, _ int64) bool { return true }

// Prefetch implements [File].
func (o *osFile) Prefetch(off, _ int64) {
	_, _ = o.f.ReadAt(make([]byte, 1), off) // so that a probe reaches the file system
}

func (*osFile) overwriteDirectly([]byte, int64) error { return errors.ErrUnsupported }
