package storage

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// A LockedDir is a formatted log directory that a tool holds while its node is stopped. Close
// releases the lock.
type LockedDir struct {
	io.Closer
	ClusterID string
	ID        uuid.UUID // directory.id
}

// LockDir locks the log directory of a node and reads its meta.properties. Unlike OpenDir it
// changes nothing else, so the next start still knows whether the last stop was clean. If the node
// runs, the error wraps vfs.ErrLocked.
func LockDir(fsys vfs.FS, path string, nodeID int32) (LockedDir, error) {
	file := filepath.Join(path, metaPropertiesFile)
	if _, err := fsys.Stat(file); err != nil {
		return LockedDir{}, fmt.Errorf("%s is not a formatted log directory (check log.dirs and metadata.log.dir): %w", path, err)
	}
	lock, err := fsys.Lock(filepath.Join(path, lockFile))
	if err != nil {
		return LockedDir{}, fmt.Errorf("log directory %s is in use (stop the node): %w", path, err)
	}
	b, err := vfs.ReadFile(fsys, file)
	if err != nil {
		return LockedDir{}, errors.Join(err, lock.Close())
	}
	meta, err := parseMetaProperties(b)
	if err == nil && meta.nodeID != nodeID {
		err = fmt.Errorf("it belongs to node %d, not to %d (check node.id and log.dirs)", meta.nodeID, nodeID)
	}
	if err != nil {
		return LockedDir{}, errors.Join(fmt.Errorf("%s: %w", file, err), lock.Close())
	}
	return LockedDir{lock, meta.clusterID, meta.directory}, nil
}
