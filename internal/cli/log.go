package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"ottla/internal/base/humanize"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// The log commands work on files, not on brokers.

func (a *app) logs() *cobra.Command {
	return group("log", "Offline tools for log directories: dump, verify, repair, adopt, discard, free, quarantine, and the remedies for lost data.",
		a.logDump(), a.logVerify(), a.logRepair(), a.logAdopt(), a.logDiscard(), a.logFree(), a.logQuarantine(),
		a.logAcceptLoss(), a.logResetStart(), a.logForgetStore(), a.logRestoreMeta())
}

// A VerifyReport counts what was read in log directories, and lists what is wrong there.
type VerifyReport struct {
	Partitions int             `json:"partitions"`
	Segments   int             `json:"segments" doc:"and snapshots of the metadata log"`
	Batches    int             `json:"batches"`
	Records    int             `json:"records"`
	Bytes      int64           `json:"bytes"`
	Findings   []VerifyFinding `json:"findings"`
}

// A VerifyFinding is something in a file that no correct broker can have written.
type VerifyFinding struct {
	Path     string `json:"path"`
	Position *int64 `json:"position,omitempty" doc:"bytes from the start of the file"`
	Offset   *int64 `json:"offset,omitempty" doc:"the offset that was expected there"`
	Reason   string `json:"reason"`
	Loss     bool   `json:"loss" doc:"records are unreadable or missing; a broker repairs other findings at startup"`
}

func (f VerifyFinding) String() string {
	s := f.Path
	if f.Position != nil {
		s += fmt.Sprintf(" at byte %d", *f.Position)
	}
	if f.Offset != nil {
		s += fmt.Sprintf(", offset %d", *f.Offset)
	}
	if f.Loss {
		return s + ": LOSS: " + f.Reason
	}
	return s + ": " + f.Reason
}

func (r *VerifyReport) add(f storage.Finding) {
	finding := VerifyFinding{Path: f.Path, Reason: f.Reason, Loss: f.Loss}
	if f.Pos >= 0 {
		finding.Position = &f.Pos
	}
	if f.Offset >= 0 {
		finding.Offset = &f.Offset
	}
	r.Findings = append(r.Findings, finding)
}

func (r *VerifyReport) count(v storage.Verified) {
	r.Partitions += v.Partitions
	r.Segments += v.Segments
	r.Batches += v.Batches
	r.Records += v.Records
	r.Bytes += v.Bytes
}

// name returns what -o name prints. Scripts compare it with "sound".
func (r *VerifyReport) name() string {
	if len(r.Findings) == 0 {
		return "sound"
	}
	return r.verdict()
}

func (r *VerifyReport) verdict() string {
	if len(r.Findings) == 0 {
		return "no corruption found"
	}
	losses := 0
	for _, f := range r.Findings {
		if f.Loss {
			losses++
		}
	}
	if losses == 0 {
		return humanize.Plural(len(r.Findings), "finding") + ", no records lost"
	}
	return fmt.Sprintf("%s, records lost in %d of them", humanize.Plural(len(r.Findings), "finding"), losses)
}

// nextStep says, after a blank, what to do about lost records. It is empty if there are none.
func (r *VerifyReport) nextStep() string {
	switch {
	case slices.ContainsFunc(r.Findings, VerifyFinding.losesMetadata):
		return " (" + corruptMetadataHint + ")"
	case slices.ContainsFunc(r.Findings, func(f VerifyFinding) bool { return f.Loss }):
		return " (a running broker fetches them from another replica; see: ottla help disks)"
	}
	return ""
}

func (a *app) logVerify() *cobra.Command {
	return a.leaf(leaf{
		use: "verify DIR…", short: "Check log directories for corruption in batches, indexes, snapshots and checkpoints; exit 10 if there is any.",
		example: "ottla log verify ottla-data\nottla log verify /var/lib/kafka/hello-0 -o json\nottla log verify ottla-data/hello-0/00000000000000000000.log",
		args:    cobra.MinimumNArgs(1), result: VerifyReport{},
		run: func(ctx context.Context, args []string) error {
			for _, path := range args {
				a.warnIfInUse(path)
			}
			r, err := verifyAll(ctx, args)
			if err != nil {
				return err
			}
			err = a.showOne(r, r.name(), r.write)
			if err == nil && len(r.Findings) > 0 {
				err = &conditionError{"log verify: " + r.verdict() + r.nextStep()}
			}
			return err
		},
	})
}

func (r *VerifyReport) write(w io.Writer) {
	for _, f := range r.Findings {
		fmt.Fprintln(w, f)
	}
	fmt.Fprintf(w, "%s, %s, %s, %s, %s: %s\n", humanize.Plural(r.Partitions, "partition"), humanize.Plural(r.Segments, "segment"),
		humanize.PluralOf(r.Batches, "batch", "batches"), humanize.Plural(r.Records, "record"), humanize.Bytes(r.Bytes), r.verdict())
}

// warnIfInUse prints a warning if a broker runs on a log directory: its files change meanwhile.
func (a *app) warnIfInUse(dir string) {
	file := filepath.Join(dir, ".lock")
	if _, err := vfs.OS.Stat(file); err != nil {
		return
	}
	lock, err := vfs.OS.Lock(file)
	if errors.Is(err, vfs.ErrLocked) {
		a.note("a broker is running on %s: files that it is writing may be reported as corrupt", dir)
	}
	if err == nil {
		_ = lock.Close() // nothing was written
	}
}
