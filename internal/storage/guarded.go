package storage

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A guarded file is a text file of Kafka's that is replaced as a whole: an offset checkpoint,
// leader-epoch-checkpoint or partition.metadata. Its format has no place for a checksum, so a
// checksummed guard file lies beside it, with the file's checksum and a copy to repair it from.
//
// A guard is of use only if a mismatch means corruption, and not that another broker has rewritten
// the file. Its name sees to that. Apache Kafka and earlier releases of ottla replace NAME by
// writing NAME.tmp and renaming that, and the guard is called NAME.tmp: they destroy it before
// they change the file. Sources: Kafka's CheckpointFile.write and PartitionMetadataFile.maybeFlush.
//
// The payload of a guard, big endian: uint32 CRC-32C of the file, uint32 CRC-32C of the file that
// it replaces, uint8 trust of that one, then the copy. See docs/reference/format/checksums.md.
const (
	guardSuffix     = ".tmp"
	guardHeaderSize = 9
	// stagingSuffix takes the place of .tmp in our own writes. Recovery removes what a crash left.
	stagingSuffix = ".new.tmp"
)

// A trust says what is known of a guarded file's content.
type trust uint8

const (
	absent     trust = iota // there is no such file
	unverified              // it has no intact guard: another broker may have written it
	verified                // it is as we wrote it
	superseded              // it is as we wrote it, and a crash came after the guard of its successor
	repaired                // it is corrupt, and the guard's copy was read in its place
)

// A guardedContent is what readGuarded found.
type guardedContent struct {
	trust trust
	data  []byte
	// vouched is what the guard vouches for; nil if the file is unverified. It differs from data
	// only in the checkpoint of log start offsets.
	vouched []byte
}

// isGuard reports whether name is that of a guard in a partition's directory.
func isGuard(name string) bool {
	name, ok := strings.CutSuffix(name, guardSuffix)
	return ok && (name == epochFile || name == partitionMetadataFile)
}

// readGuarded reads a guarded file. A file that is missing is no error, and is not repaired:
// deleting one is how administrators have a broker rebuild it.
func readGuarded(fsys vfs.FS, path string) (guardedContent, error) {
	data, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return guardedContent{}, nil
	}
	if err != nil {
		return guardedContent{}, err
	}
	guard, err := readChecksummed(fsys, path+guardSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.As(err, new(*CorruptError)) {
		return guardedContent{}, err
	}
	if len(guard) < guardHeaderSize {
		return guardedContent{trust: unverified, data: data}, nil
	}
	sum, vouched, replaced := crc32.Checksum(data, castagnoli), guard[guardHeaderSize:], trust(guard[8])
	switch {
	case sum == binary.BigEndian.Uint32(guard):
		return guardedContent{verified, data, vouched}, nil
	case replaced == absent || sum != binary.BigEndian.Uint32(guard[4:]):
		return guardedContent{repaired, vouched, vouched}, nil
	case replaced == verified:
		return guardedContent{superseded, data, data}, nil
	}
	return guardedContent{trust: unverified, data: data}, nil
}

// writeGuarded replaces a guarded file by data, and has its guard vouch for vouched. The guard is
// renamed first and also names the file that is being replaced, so after a crash at any point the
// file is the old one or the new one, and trusted as that was.
func writeGuarded(fsys vfs.FS, path string, data, vouched []byte) error {
	old, err := readGuarded(fsys, path)
	if segment.Exhausted(err) { // the file may be intact, and a crash would leave it with another's guard
		return err
	}
	if err != nil || old.trust == repaired { // nothing vouches for what is being replaced
		old = guardedContent{}
	}
	if old.trust == superseded {
		old.trust = verified
	}
	if old.trust == verified && string(old.data) != string(old.vouched) {
		old.trust = unverified
	}
	if err := stage(fsys, path+stagingSuffix, path+guardSuffix, encodeGuard(data, vouched, old)); err != nil {
		return err
	}
	if err := stage(fsys, path+stagingSuffix, path, data); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// encodeGuard returns the guard of a file with data, which replaces one that has old.
func encodeGuard(data, vouched []byte, old guardedContent) []byte {
	guard := binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, castagnoli))
	guard = binary.BigEndian.AppendUint32(guard, crc32.Checksum(old.data, castagnoli))
	return encodeChecksummed(append(append(guard, byte(old.trust)), vouched...))
}

// stage writes and syncs the file staging, and renames it to path. The name is not synced.
func stage(fsys vfs.FS, staging, path string, data []byte) error {
	f, err := fsys.Create(staging)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return fsys.Rename(staging, path)
}

// needsGuard reports whether one of the log's guarded files has to be written again, with a guard.
// It logs one that was corrupt.
func (r *recovery) needsGuard(name string, t trust) bool {
	if t == repaired {
		r.l.logger.Error("file is corrupt, using the checksummed copy beside it (check the disk)", "path", filepath.Join(r.l.path, name))
	}
	return t != verified && t != absent
}
