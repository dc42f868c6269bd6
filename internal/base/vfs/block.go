package vfs

import (
	"fmt"
	"unsafe"
)

// BlockBytes is the unit of [File.Overwrite].
const BlockBytes = 4 << 10

// MakeBlocks returns n bytes of zeros whose address suits [File.Overwrite].
func MakeBlocks(n int) []byte { return aligned(make([]byte, n+BlockBytes)) }

// zeros is never written to, so it takes no memory.
var zeros [512<<10 + BlockBytes]byte

// ZeroBlocks returns 512 KiB of zeros whose address suits [File.Overwrite]. All callers share them,
// and must not change them.
func ZeroBlocks() []byte { return aligned(zeros[:]) }

// aligned returns all but [BlockBytes] bytes of b, from the first address of a block on.
func aligned(b []byte) []byte {
	skip := -int(uintptr(unsafe.Pointer(&b[0]))) & (BlockBytes - 1)
	end := skip + len(b) - BlockBytes
	return b[skip:end:end]
}

// writeAndSyncAt implements Overwrite through the page cache.
func writeAndSyncAt(f File, b []byte, off int64) error {
	if _, err := f.WriteAt(b, off); err != nil {
		return err
	}
	return hideFull(f.Sync())
}

// hideFull keeps [Full] from matching the error of a sync, which is never to be tried again.
func hideFull(err error) error {
	if Full(err) {
		return fmt.Errorf("%v", err) //nolint:errorlint // see above
	}
	return err
}
