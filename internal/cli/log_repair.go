package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

func (a *app) logRepair() *cobra.Command {
	return a.leaf(leaf{
		use: "repair DIR…", short: "Repair corrupt log directories while the broker is stopped. Shows the repairs and asks for confirmation.",
		example: "ottla log repair ottla-data --dry-run\nottla log repair ottla-data\nottla log repair /var/lib/kafka/hello-0 --yes",
		args:    cobra.MinimumNArgs(1), result: VerifyReport{}, flags: a.changes,
		run: func(ctx context.Context, args []string) error {
			before, err := verifyAll(ctx, args)
			if err != nil {
				return err
			}
			if len(before.Findings) == 0 {
				return a.showOne(before, before.name(), before.write)
			}
			for _, f := range before.Findings {
				a.note("%s", f)
				a.note("  → %s", f.remedy())
			}
			agreed, err := a.confirm("apply these repairs")
			if err != nil || !agreed {
				return err
			}
			logger := slog.New(slog.DiscardHandler) // what is left is told below
			for _, path := range args {
				if inMetadataLog(path) && slices.ContainsFunc(before.Findings, VerifyFinding.losesMetadata) {
					continue // as Repair skips it in a whole log directory
				}
				if err := storage.Repair(ctx, vfs.OS, path, logger); err != nil {
					return err
				}
			}
			after, err := verifyAll(ctx, args)
			if err := errors.Join(err, a.showOne(after, after.name(), after.write)); err != nil {
				return err
			}
			if slices.ContainsFunc(after.Findings, VerifyFinding.losesMetadata) {
				return &conditionError{"log repair: the metadata log is still corrupt (" + corruptMetadataHint + ")"}
			}
			return nil
		},
	})
}

const corruptMetadataHint = "a broker fetches its metadata log again; for a controller, see: ottla help disaster"

// inMetadataLog reports whether path is the metadata log's directory, or lies in it.
func inMetadataLog(path string) bool {
	return slices.Contains(strings.Split(filepath.ToSlash(path), "/"), records.MetadataTopic+"-0")
}

// losesMetadata reports whether records of the metadata log are unreadable. Removing them does not
// help: a controller refuses to start with a gap.
func (f VerifyFinding) losesMetadata() bool { return f.Loss && inMetadataLog(f.Path) }

// remedy says what a repair does about a finding.
func (f VerifyFinding) remedy() string {
	switch {
	case f.losesMetadata():
		return "it is left as it is: " + corruptMetadataHint
	case filepath.Ext(f.Path) == ".torn":
		return "it is left as it is"
	case f.Loss:
		return "the corrupt bytes are moved to a .torn or .quarantine file in the same directory; all other records are kept. " +
			"Only another replica can bring the missing ones back"
	}
	return "the file is rebuilt from the records, or truncated where a write was incomplete"
}

// verifyAll verifies log directories.
func verifyAll(ctx context.Context, paths []string) (r VerifyReport, err error) {
	r.Findings = []VerifyFinding{}
	for _, path := range paths {
		v, err := storage.VerifyPath(vfs.OS, path, r.add)
		if err != nil {
			return r, fmt.Errorf("verify %s: %w", path, err)
		}
		r.count(v)
		if err := ctx.Err(); err != nil {
			return r, err
		}
	}
	return r, nil
}
