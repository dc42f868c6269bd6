package datafile

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ottla/internal/objstore"
)

// ErrOutside is wrapped by the error for a location that is not below the table's.
var ErrOutside = errors.New("outside the table's location")

// A Dir is the location of a table in an object store.
type Dir struct {
	// Location is the table's URL, as in its metadata: s3://bucket/tables/orders. Iceberg treats
	// locations as plain text, so it has no query and no percent-encoding.
	Location string
	Store    objstore.Store
	// Prefix is the name in Store that corresponds to Location, such as tables/orders. It is empty
	// if the root of Store is the table's location.
	Prefix string
}

// Name returns the name in the store of the file at an absolute location. If the file is not below
// the table's location, the error wraps [ErrOutside].
func (d Dir) Name(location string) (string, error) {
	relative, ok := strings.CutPrefix(canonical(location), canonical(d.root()))
	if !ok || relative == "." || !fs.ValidPath(relative) || strings.Contains(relative, `\`) {
		return "", fmt.Errorf("%q is %w, %q", location, ErrOutside, d.Location)
	}
	return d.ListPrefix() + relative, nil
}

// ListPrefix returns the prefix of the names of all of the table's objects, and of no others.
func (d Dir) ListPrefix() string {
	if d.Prefix == "" {
		return ""
	}
	return strings.TrimSuffix(d.Prefix, "/") + "/"
}

// LocationOf is the inverse of [Dir.Name]. One file can have several locations (file:/x and
// file:///x), so compare names, not locations.
func (d Dir) LocationOf(name string) string {
	return d.root() + strings.TrimPrefix(name, d.ListPrefix())
}

func (d Dir) root() string { return strings.TrimSuffix(d.Location, "/") + "/" }

// canonical undoes the spellings of Hadoop's file systems, which Spark writes into manifests.
func canonical(location string) string {
	switch scheme, rest, _ := strings.Cut(location, ":"); scheme {
	case "s3a", "s3n":
		return "s3:" + rest
	case "file":
		return strings.TrimPrefix(rest, "//")
	}
	return location
}

// NewLocation returns a unique location for a file that is created now. The file's path below the
// table is before, a generated part, and after: NewLocation("metadata/snap-", ".avro"). before must
// end with a slash or a hyphen, and after must begin with a dot or a hyphen.
func (d Dir) NewLocation(before, after string) string {
	var unique [12]byte
	_, _ = rand.Read(unique[:]) // It never fails.
	return fmt.Sprintf("%s%sottla-%013d-%x%s", d.root(), before, time.Now().UnixMilli(), unique, after)
}

var generatedName = regexp.MustCompile(`(?:^|-)ottla-(\d{13})-[0-9a-f]{24}[.-]`)

// Created reports whether a name or location comes from [Dir.NewLocation], and the time of that
// call.
func Created(name string) (at time.Time, ours bool) {
	match := generatedName.FindStringSubmatch(path.Base(name))
	if match == nil {
		return time.Time{}, false
	}
	ms, err := strconv.ParseInt(match[1], 10, 64)
	return time.UnixMilli(ms), err == nil
}

// Put stores a file at an absolute location.
func (d Dir) Put(ctx context.Context, location string, data []byte) error {
	name, err := d.Name(location)
	if err != nil {
		return err
	}
	return d.Store.Put(ctx, name, bytes.NewReader(data), int64(len(data)))
}

// Delete removes the file at an absolute location. A missing file is no error.
func (d Dir) Delete(ctx context.Context, location string) error {
	name, err := d.Name(location)
	if err != nil {
		return err
	}
	return d.Store.Delete(ctx, name)
}
