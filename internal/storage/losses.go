package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
)

// Losses are what the markers of one partition say that it lacks, and what no operator has accepted
// yet.
type Losses struct {
	Path  string // of the partition's directory
	Spans []integrity.Span
}

// ListLosses lists the losses in a partition's directory, or in all those of a log directory,
// sorted by name. A broker may be running.
func ListLosses(fsys vfs.FS, path string) (found []Losses, err error) {
	path = filepath.Clean(path)
	entries, err := fsys.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("list losses (name a log directory, or a partition's directory): %w", err)
	}
	if known, _ := loadIntegrity(entries); len(known.Unaccepted()) > 0 && filepath.Base(path) != metadataDir {
		found = append(found, Losses{path, known.Unaccepted()})
	}
	for _, e := range entries {
		if _, ok := parsePartitionDir(e.Name()); !ok || !e.IsDir() {
			continue
		}
		more, err := ListLosses(fsys, filepath.Join(path, e.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		found = append(found, more...)
	}
	return found, nil
}

// Accept accepts the losses: see [integrity.State].Accepted. It only creates markers. A running
// broker takes them in within seconds, and then moves the corrupt batches out of their segments.
func (l Losses) Accept(fsys vfs.FS) error {
	for _, span := range l.Spans {
		if err := createMarker(fsys, l.Path, integrity.AcceptedName(span)); err != nil {
			return fmt.Errorf("accept a loss: %w", err)
		}
	}
	return nil
}
