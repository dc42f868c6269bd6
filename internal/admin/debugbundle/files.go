package debugbundle

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ottla/internal/config"
)

// fileSources are what can be known from the files of a node that does not run: a server.properties
// with the log directories that it names, or one log directory.
func fileSources(folder, path string) []source {
	if info, err := os.Stat(path); err != nil || info.IsDir() {
		return []source{{folder + "/files.txt", func(ctx context.Context) ([]byte, error) { return layout(ctx, path) }}}
	}
	sources := []source{{folder + "/settings.json", func(context.Context) ([]byte, error) { return checked(path) }}}
	c, err := config.Parse(config.Sources{File: path})
	if err != nil {
		return sources // settings.json says what is wrong
	}
	for i, dir := range c.LogDirs() {
		sources = append(sources, source{fmt.Sprintf("%s/files-%d.txt", folder, i+1), func(ctx context.Context) ([]byte, error) { return layout(ctx, dir) }})
	}
	return sources
}

// checked returns what a server.properties sets, and what `ottla config check` says about it.
func checked(path string) ([]byte, error) {
	report, err := config.Check(config.Sources{File: path})
	if err != nil {
		return nil, err
	}
	for i := range report.Findings {
		if f := &report.Findings[i]; private(f.Key) {
			f.Value = hidden
			if f.Verdict == "unknown" && !strings.Contains(f.Key, ".") { // it may be a stray line of a secret
				f.Key = hidden
			}
		}
	}
	return json.MarshalIndent(report, "", "  ")
}

// layout lists the files below a directory, with their sizes in bytes and the times of their last
// change. It opens none of them.
func layout(ctx context.Context, dir string) ([]byte, error) {
	var text bytes.Buffer
	fmt.Fprintln(&text, dir)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil && path == dir {
			return err
		}
		if err == nil {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil && !d.IsDir() {
				name, _ := filepath.Rel(dir, path) // which is below it
				fmt.Fprintf(&text, "%12d  %s  %s\n", info.Size(), info.ModTime().UTC().Format(time.RFC3339), name)
			}
		}
		if err != nil && !os.IsNotExist(err) { // a running node deletes files meanwhile
			fmt.Fprintln(&text, err)
		}
		if text.Len() > maxPartBytes {
			return fs.SkipAll
		}
		return ctx.Err()
	})
	return text.Bytes(), err
}
