package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"ottla/internal/base/secretfile"
	"ottla/internal/base/textfile"
)

// Version is the version of the format that is written. Version 1 lacks the schema registry.
const Version = 2

const formatName = "ottla-backup"

// An envelope is the outer object of a file. Source: docs/reference/format/backup.md.
type envelope struct {
	Format   string          `json:"format"`
	Version  int             `json:"version"`
	SHA256   string          `json:"sha256"`
	Contents json.RawMessage `json:"contents"`
}

// checksum leaves out the white space between tokens, so that other line endings do no harm.
func checksum(contents []byte) (string, error) {
	var compact bytes.Buffer
	err := json.Compact(&compact, contents)
	return fmt.Sprintf("%x", sha256.Sum256(compact.Bytes())), err
}

// Encode returns the contents of a backup file.
func (b *Backup) Encode() ([]byte, error) {
	contents, err := json.Marshal(b)
	if err != nil {
		return nil, fmt.Errorf("encode the backup: %w", err)
	}
	sum, err := checksum(contents)
	if err != nil {
		return nil, fmt.Errorf("encode the backup: %w", err)
	}
	data, err := json.MarshalIndent(envelope{formatName, Version, sum, contents}, "", " ")
	return append(data, '\n'), err
}

// Decode verifies and reads the contents of a backup file. name is for its errors.
func Decode(name string, data []byte) (*Backup, error) {
	text, err := textfile.Decode(name, data)
	if err != nil {
		return nil, fmt.Errorf("%w (if the backup is compressed or encrypted, unpack it first)", err)
	}
	var e envelope
	if err := json.Unmarshal([]byte(text), &e); err != nil {
		return nil, fmt.Errorf("%s is truncated, corrupt, or not a backup: %w (use another file of ottla backup)", name, err)
	}
	switch sum, err := checksum(e.Contents); {
	case e.Format != formatName:
		return nil, fmt.Errorf("%s is not a backup (use a file of ottla backup)", name)
	case e.Version < 1 || e.Version > Version:
		return nil, fmt.Errorf("%s has format version %d, and this release reads up to %d (restore it with the release that wrote it)", name, e.Version, Version)
	case err != nil || sum != e.SHA256:
		return nil, fmt.Errorf("%s is corrupt, or was edited: its checksum does not match (use another backup)", name)
	}
	b := new(Backup)
	if err := json.Unmarshal(e.Contents, b); err != nil {
		return nil, fmt.Errorf("%s is not a valid backup: %w", name, err)
	}
	return b, nil
}

// WriteFile writes a new file that only its owner can read, and returns its path. If path is a
// directory, the file is named after the cluster and the time. After a crash the file is whole or
// absent.
//
// It never replaces a file, and returns an error that wraps [os.ErrExist] instead. After a disaster
// a scheduled backup of the new, empty cluster would otherwise destroy the only good one.
func (b *Backup) WriteFile(path string) (string, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, fmt.Sprintf("ottla-%s-%s.json", b.Time.UTC().Format("20060102T150405Z"), b.ClusterID))
	}
	data, err := b.Encode()
	if err == nil {
		err = secretfile.Create(path, data)
	}
	if err != nil {
		return "", fmt.Errorf("write %s: %w", path, err)
	}
	return path, nil
}
