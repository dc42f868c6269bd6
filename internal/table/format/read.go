package format

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/apache/iceberg-go"

	"ottla/internal/table/datafile"
)

// MaxFileBytes limits a metadata file, a manifest list or a manifest. Each is read as a whole.
const MaxFileBytes = 64 << 20

// ReadFile returns the contents of a file whose size is unknown. A store reports the end of such a
// file and a download that was cut off alike, so the caller must check that they are complete. For
// a missing file the error wraps io/fs.ErrNotExist, and for a wrong checksum [ErrCorrupt].
func ReadFile(ctx context.Context, dir datafile.Dir, location string) ([]byte, error) {
	name, err := dir.Name(location)
	if err != nil {
		return nil, err
	}
	r, err := dir.Store.Get(ctx, name, 0, MaxFileBytes+1)
	if err != nil {
		return nil, fmt.Errorf("read %q: %w", location, err)
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fmt.Errorf("read %q: %w", location, err)
	}
	if len(data) > MaxFileBytes {
		return nil, fmt.Errorf("%w: %q has more than %d MiB: expire snapshots and rewrite manifests", ErrUnsupported, location, MaxFileBytes>>20)
	}
	if err := datafile.Verify(location, data); err != nil {
		return nil, corrupt(location, err)
	}
	return data, nil
}

// readList returns the manifests of a snapshot, which may be nil. An Avro file that ends after any
// block is valid, so the list is checked against the snapshot's totals, or else its stored size.
func readList(ctx context.Context, dir datafile.Dir, s *Snapshot) ([]iceberg.ManifestFile, error) {
	if s == nil {
		return nil, nil
	}
	data, err := ReadFile(ctx, dir, s.ManifestList)
	if err != nil {
		return nil, err
	}
	list, err := iceberg.ReadManifestList(bytes.NewReader(data))
	if err != nil {
		return nil, corrupt(s.ManifestList, err)
	}
	dataFiles, ok := number(s.Summary, totalDataFiles)
	if !ok {
		return list, checkSize(ctx, dir, s.ManifestList, int64(len(data)))
	}
	deleteFiles, _ := number(s.Summary, totalDeleteFiles)
	if got := count(list); got.dataFiles < dataFiles || got.deleteFiles < deleteFiles {
		return nil, corrupt(s.ManifestList, fmt.Errorf("it has %d files, but its snapshot has %d", got.dataFiles+got.deleteFiles, dataFiles+deleteFiles))
	}
	return list, nil
}

func checkSize(ctx context.Context, dir datafile.Dir, location string, size int64) error {
	name, err := dir.Name(location)
	if err != nil {
		return err
	}
	for object, err := range dir.Store.List(ctx, name) {
		if err != nil || object.Name == name && object.Size == size {
			return err
		}
	}
	return corrupt(location, io.ErrUnexpectedEOF)
}

// liveEntries yields the entries of a manifest that are not deleted. It ends with an error if the
// manifest has another number of them than the manifest list says.
func liveEntries(ctx context.Context, dir datafile.Dir, manifest iceberg.ManifestFile) iter.Seq2[iceberg.ManifestEntry, error] {
	return func(yield func(iceberg.ManifestEntry, error) bool) {
		data, err := ReadFile(ctx, dir, manifest.FilePath())
		if err != nil {
			yield(nil, err)
			return
		}
		if err := decodeEntries(manifest, data, func(e iceberg.ManifestEntry) bool { return yield(e, nil) }); err != nil {
			yield(nil, corrupt(manifest.FilePath(), err))
		}
	}
}

func decodeEntries(manifest iceberg.ManifestFile, data []byte, yield func(iceberg.ManifestEntry) bool) error {
	r, err := iceberg.NewManifestReader(manifest, bytes.NewReader(data))
	if err != nil {
		return err
	}
	defer r.Close()
	var live int64
	for {
		switch entry, err := r.ReadEntry(); {
		case errors.Is(err, io.EOF) && live == liveFiles(manifest):
			return nil
		case errors.Is(err, io.EOF):
			return fmt.Errorf("it has %d files, but the manifest list says %d", live, liveFiles(manifest))
		case err != nil:
			return err
		case entry.Status() != iceberg.EntryStatusDELETED:
			if live++; !yield(entry) {
				return nil
			}
		}
	}
}

func liveFiles(m iceberg.ManifestFile) int64 {
	return int64(m.AddedDataFiles()) + int64(m.ExistingDataFiles())
}

// Files yields the data files of the current snapshot, with one of their manifests in memory at a
// time. It yields nothing after an error.
func Files(ctx context.Context, dir datafile.Dir, m *Metadata) iter.Seq2[datafile.File, error] {
	return func(yield func(datafile.File, error) bool) {
		if err := eachFile(ctx, dir, m, func(f datafile.File) bool { return yield(f, nil) }); err != nil {
			yield(datafile.File{}, err)
		}
	}
}

func eachFile(ctx context.Context, dir datafile.Dir, m *Metadata, yield func(datafile.File) bool) error {
	if _, _, err := m.ownSpec(); err != nil {
		return err
	}
	list, err := readList(ctx, dir, m.Current())
	if err != nil {
		return err
	}
	deletes, err := readDeletes(ctx, dir, list)
	if err != nil {
		return err
	}
	for f, err := range liveFilesOf(ctx, dir, list, iceberg.ManifestContentData) {
		if err != nil || !yield(deletes.attach(f)) {
			return err
		}
	}
	return nil
}

// WalkReferences calls visit with the location of each manifest list, manifest, data file and
// delete file of all snapshots, whatever branch or tag they are on. A location may come more than
// once. It stops at the first error, also of visit. The walk is complete only if it returns nil.
func WalkReferences(ctx context.Context, dir datafile.Dir, m *Metadata, visit func(location string) error) error {
	walked := map[string]bool{}
	for _, s := range m.Snapshots {
		if _, ok := number(s.Summary, totalDataFiles); !ok {
			return fmt.Errorf("%w: snapshot %d has no %s to check its manifest list by", ErrUnsupported, s.ID, totalDataFiles)
		}
		list, err := readList(ctx, dir, s)
		if err != nil {
			return err
		}
		for _, manifest := range list {
			if walked[manifest.FilePath()] {
				continue
			}
			walked[manifest.FilePath()] = true
			if err := walkManifest(ctx, dir, manifest, visit); err != nil {
				return err
			}
		}
		if err := visit(s.ManifestList); err != nil {
			return err
		}
	}
	return nil
}

func walkManifest(ctx context.Context, dir datafile.Dir, manifest iceberg.ManifestFile, visit func(string) error) error {
	for entry, err := range liveEntries(ctx, dir, manifest) {
		if err != nil {
			return err
		}
		if err := visit(entry.DataFile().FilePath()); err != nil {
			return err
		}
	}
	return visit(manifest.FilePath())
}
