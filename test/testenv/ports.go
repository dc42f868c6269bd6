package testenv

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/rogpeppe/go-internal/lockedfile"
)

// LockPorts waits until no other test of this machine's user has a cluster of `ottla cluster
// start`. Such a cluster takes the first free ports from 9092 on, and two that look for them at the
// same time, or of which one is stopped for a moment, would take the same.
func LockPorts() (unlock func(), err error) {
	return lockedfile.MutexAt(filepath.Join(os.TempDir(), fmt.Sprintf("ottla-ports-%d.lock", os.Getuid()))).Lock()
}
