package objstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"time"

	"ottla/internal/base/uuid"
)

const (
	checkBytes     = 20 << 20         // of the large object: several parts, and the last one is short
	cleanupTimeout = 10 * time.Second // for deleting the objects of a check that failed
)

// A CheckResult describes a store that passed [Check].
type CheckResult struct {
	Steps     []CheckStep
	Versioned bool // the service is known to keep old versions of deleted objects
}

// A CheckStep is one kind of operation that [Check] performed.
type CheckStep struct {
	Name     string
	Bytes    int64 // written or read
	Duration time.Duration
}

// Check performs every kind of operation that a broker needs, and verifies the results. It touches
// only its own objects, below ottla-check-ID/, and tries to delete them after a failure too. The
// error begins with the name of the step that failed.
func Check(ctx context.Context, store Store) (CheckResult, error) {
	c := checker{store: store, folder: "ottla-check-" + uuid.Random().String() + "/", written: map[string][]byte{}}
	const large, small, empty = "0/segment.log", "0/segment.indexes", "claim"
	data := make([]byte, checkBytes)
	rand.Read(data)
	var result CheckResult
	for _, step := range []struct {
		name  string
		bytes int64
		run   func() error
	}{
		{"write", checkBytes, func() error { return c.write(ctx, large, data) }},
		{"write empty", 0, func() error { return c.write(ctx, empty, nil) }},
		{"write small", 1000, func() error { return c.writeAndRead(ctx, small, data[:1000]) }},
		{"overwrite", 500, func() error { return c.writeAndRead(ctx, small, data[1000:1500]) }},
		{"read", checkBytes, func() error { return c.read(ctx, large, 0, checkBytes) }},
		{"read a part", 1 << 10, func() error { return c.read(ctx, large, 17<<20, 1<<10) }},
		{"read past the end", 500, func() error { return c.read(ctx, small, 0, 1<<20) }},
		{"read missing", 0, func() error { return c.readMissing(ctx, "missing") }},
		{"list", 0, func() error { return c.list(ctx, "", large, small, empty) }},
		{"find", 0, func() error { return c.list(ctx, "0/segment.l", large) }},
		{"versioning", 0, func() error { result.Versioned = c.versioned(ctx, small); return nil }},
		{"delete", 0, func() error { return c.deleteAndList(ctx) }},
		{"delete missing", 0, func() error { return store.Delete(ctx, c.folder+large) }},
	} {
		began := time.Now()
		if err := step.run(); err != nil {
			c.cleanUp(ctx)
			return CheckResult{}, fmt.Errorf("%s: %w", step.name, err)
		}
		result.Steps = append(result.Steps, CheckStep{Name: step.name, Bytes: step.bytes, Duration: time.Since(began)})
	}
	return result, nil
}

// A checker is one run of [Check]. Its methods take names relative to folder.
type checker struct {
	store   Store
	folder  string
	written map[string][]byte // includes failed writes, which may have taken effect
}

func (c *checker) write(ctx context.Context, name string, data []byte) error {
	c.written[name] = data
	return c.store.Put(ctx, c.folder+name, bytes.NewReader(data), int64(len(data)))
}

func (c *checker) writeAndRead(ctx context.Context, name string, data []byte) error {
	if err := c.write(ctx, name, data); err != nil {
		return err
	}
	return c.read(ctx, name, 0, int64(len(data)))
}

// read verifies n bytes from off, or the rest of the object if that is shorter.
func (c *checker) read(ctx context.Context, name string, off, n int64) error {
	r, err := c.store.Get(ctx, c.folder+name, off, n)
	if err != nil {
		return err
	}
	defer r.Close()
	want := c.written[name][off:]
	want = want[:min(n, int64(len(want)))]
	got, err := io.ReadAll(r)
	if pastEnd := int64(len(want)) < n && errors.Is(err, io.ErrUnexpectedEOF); err != nil && !pastEnd {
		return err
	}
	if !bytes.Equal(got, want) {
		return errors.New("the store returned different bytes than were written")
	}
	return nil
}

func (c *checker) readMissing(ctx context.Context, name string) error {
	r, err := c.store.Get(ctx, c.folder+name, 0, 1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("the store does not report the object as missing: %w", err)
	}
	defer r.Close()
	return errors.New("the store returned an object that was never written")
}

// list verifies that exactly the named objects are listed for a prefix, with their sizes.
func (c *checker) list(ctx context.Context, prefix string, names ...string) error {
	got, want := map[string]int64{}, map[string]int64{}
	for _, name := range names {
		want[c.folder+name] = int64(len(c.written[name]))
	}
	for o, err := range c.store.List(ctx, c.folder+prefix) {
		if err != nil {
			return err
		}
		if _, ok := want[o.Name]; !ok {
			return fmt.Errorf("the store lists %s, which was deleted, was never written, or lacks the prefix %s", o.Name, c.folder+prefix)
		}
		got[o.Name] = o.Size
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("the store does not list the objects that were written: names and sizes are %v instead of %v", got, want)
	}
	return nil
}

// versioned ignores errors, because a broker never sends these requests.
func (c *checker) versioned(ctx context.Context, name string) bool {
	store, ok := c.store.(Versioner)
	if !ok {
		return false
	}
	versioned, err := store.Versioned(ctx, c.folder+name)
	return versioned && err == nil
}

func (c *checker) deleteAndList(ctx context.Context) error {
	for name := range c.written {
		if err := c.store.Delete(ctx, c.folder+name); err != nil {
			return err
		}
	}
	return c.list(ctx, "")
}

func (c *checker) cleanUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	for name := range c.written {
		_ = c.store.Delete(ctx, c.folder+name) // the failed step's error is the one to report
	}
}
