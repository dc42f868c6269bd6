package testenv

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// CutPower has every operation of the ext4 or XFS file system at a mount point fail from now on. It
// loses what was written and not synced, as a power failure does. The file system works again once
// it is mounted again. It takes root.
func CutPower(mountPoint string) error {
	dir, err := os.Open(mountPoint)
	if err != nil {
		return err
	}
	const shutdown, withoutLog = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	return errors.Join(unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, withoutLog), dir.Close())
}
