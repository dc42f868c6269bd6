package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
)

const (
	publishedSuffix = ".metadata.json"
	stagedSuffix    = ".staged"
)

// A Pointer is the durable location of a table's current metadata file.
type Pointer interface {
	// Load returns the location, or "" before the first swap.
	Load(ctx context.Context) (location string, err error)
	// Swap sets the location to next if it is old. An error that does not wrap [ErrConflict]
	// leaves the outcome unknown.
	Swap(ctx context.Context, old, next string) error
}

// Builtin is a [Table] of ottla's own catalog. A commit has three steps:
//
//  1. Stage the new version V as metadata/V-UNIQUE.staged.
//  2. Swap the pointer to metadata/V-UNIQUE.metadata.json. This decides the commit.
//  3. Publish the version under that name. After a crash, the next Load does so.
//
// So each .metadata.json file in the store was committed, and no two have the same V. Without the
// pointer, the table is the one with the highest V. A lost race leaves only a staged file.
//
// The staged file stays until the next commit, so Load can also replace a corrupt published file.
type Builtin struct {
	Dir     datafile.Dir
	Pointer Pointer
}

// Create implements [Table]. The table's location is that of Dir.
func (b Builtin) Create(ctx context.Context, d format.Definition) (*format.Metadata, error) {
	d.Location = b.Dir.Location
	m, err := format.New(d, time.Now())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err := b.install(ctx, "", 0, m); err != nil {
		return nil, err
	}
	return m, nil
}

// Commit implements [Table]. It conflicts unless base is the current version.
func (b Builtin) Commit(ctx context.Context, base *format.Metadata, c format.Commit) (*format.Metadata, error) {
	version, ok := format.FileVersion(base.File)
	if !ok {
		return nil, fmt.Errorf("%w: %q is no metadata file of the built-in catalog", ErrRefused, base.File)
	}
	next, err := base.Apply(c, time.Now())
	if err != nil {
		return nil, err
	}
	if err := b.install(ctx, base.File, version+1, next); err != nil {
		return nil, err
	}
	// If a deletion fails, upkeep finds the file as an orphan.
	_ = b.Dir.Delete(ctx, staged(base.File))
	if len(base.MetadataLog) > 0 && base.MetadataLog[0] != next.MetadataLog[0] {
		_ = b.Dir.Delete(ctx, base.MetadataLog[0].File)
	}
	return next, nil
}

// install makes m the successor of the metadata file old, and sets m.File.
func (b Builtin) install(ctx context.Context, old string, version int64, m *format.Metadata) error {
	data, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode the table metadata: %w", err)
	}
	if len(data) > format.MaxFileBytes {
		return fmt.Errorf("%w: the table metadata would have more than %d MiB", ErrRefused, format.MaxFileBytes>>20)
	}
	m.File = b.Dir.NewCheckedLocation(fmt.Sprintf("metadata/%05d-", version), publishedSuffix, data)
	if err := b.Dir.Put(ctx, staged(m.File), data); err != nil {
		return fmt.Errorf("write %q: %w", staged(m.File), err)
	}
	if err = b.Pointer.Swap(ctx, old, m.File); err == nil {
		err = b.publish(ctx, m.File, data)
	}
	if err != nil && !errors.Is(err, ErrConflict) {
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return err
}

func (b Builtin) publish(ctx context.Context, location string, data []byte) error {
	if err := b.Dir.Put(ctx, location, data); err != nil {
		return fmt.Errorf("write %q: %w", location, err)
	}
	return nil
}

func staged(location string) string {
	return strings.TrimSuffix(location, publishedSuffix) + stagedSuffix
}

// Load implements [Table]. It completes an interrupted commit, so it may write to the store. A
// missing metadata file is not [ErrNotFound].
func (b Builtin) Load(ctx context.Context) (*format.Metadata, error) {
	v, err := b.current(ctx)
	if err == nil && v.onlyStaged {
		err = b.publish(ctx, v.metadata.File, v.data)
	}
	if err != nil {
		return nil, err
	}
	return v.metadata, nil
}

// A storedVersion is a metadata file that was read.
type storedVersion struct {
	metadata   *format.Metadata
	data       []byte
	onlyStaged bool
}

// published returns the newest version that readers can open in the store. It writes nothing.
func (b Builtin) published(ctx context.Context) (storedVersion, error) {
	v, err := b.current(ctx)
	if err != nil || !v.onlyStaged {
		return v, err
	}
	log := v.metadata.MetadataLog
	if len(log) == 0 {
		return storedVersion{}, ErrNotFound
	}
	return b.read(ctx, log[len(log)-1].File)
}

func (b Builtin) current(ctx context.Context) (storedVersion, error) {
	location, err := b.Pointer.Load(ctx)
	if err != nil {
		return storedVersion{}, err
	}
	if location == "" {
		return storedVersion{}, ErrNotFound
	}
	v, err := b.read(ctx, location)
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, format.ErrCorrupt) {
		return v, err
	}
	if v, err = b.read(ctx, staged(location)); errors.Is(err, fs.ErrNotExist) {
		return b.read(ctx, location) // the next commit may have come in between
	}
	if err == nil {
		v.metadata.File, v.onlyStaged = location, true
	}
	return v, err
}

func (b Builtin) read(ctx context.Context, location string) (storedVersion, error) {
	data, err := format.ReadFile(ctx, b.Dir, location)
	if err != nil {
		return storedVersion{}, err
	}
	m, err := format.Parse(location, data)
	return storedVersion{metadata: m, data: data}, err
}
