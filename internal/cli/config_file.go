package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/auth/certs"
	"ottla/internal/auth/kerberos"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/observe/health"
	"ottla/internal/storage"
)

var verdictListing = listing[config.Finding]{
	columns: []column[config.Finding]{
		{title: "KEY", cell: func(f config.Finding) string { return f.Key }},
		{title: "VALUE", cell: func(f config.Finding) string { return f.Value }},
		{title: "VERDICT", cell: func(f config.Finding) string { return f.Verdict }},
		{title: "WHY", cell: func(f config.Finding) string { return f.Why }},
		{title: "DEFAULT", wide: true, cell: func(f config.Finding) string { return f.Default }},
		{title: "FROM", wide: true, cell: func(f config.Finding) string { return f.From }},
	},
	name: func(f config.Finding) string { return f.Key },
}

func (a *app) configCheck() *cobra.Command {
	var from sources
	return a.leaf(leaf{
		use: "check [FILE]", short: "Validate a server.properties and the environment, key by key; exit 1 if ottla would not start.",
		example: "ottla config check server.properties\nottla config check\nottla config check /etc/kafka/server.properties --no-env -o json",
		args:    cobra.MaximumNArgs(1), result: config.Report{}, flags: from.flags,
		run: func(_ context.Context, args []string) error {
			report, err := config.Check(a.sources(from, args))
			if err != nil {
				return err
			}
			if c, err := config.Parse(a.sources(from, args)); err == nil {
				for _, try := range []func(*config.Config) (errs, warnings []string){tryDirs, tryCertificates, tryKeytabs} {
					errs, warnings := try(c)
					report.Errors, report.Warnings = append(report.Errors, errs...), append(report.Warnings, warnings...)
				}
				if !isFormatted(c.MetadataLogDir()) {
					report.Warnings = append(report.Warnings, c.MissingInitialUsers()...)
				}
				report.Costs = costOf(c)
				if why := unaccompanied(c); why != "" {
					report.Errors = append(report.Errors, why)
				}
			}
			if a.format == "json" || a.format == "jsonl" {
				err = writeJSON(a.out, report, a.format == "json")
			} else {
				err = verdictListing.show(a, report.Findings)
			}
			if err != nil {
				return err
			}
			if len(report.Differences) > 0 {
				a.note("These defaults differ from Apache Kafka's; each has the setting that restores it:")
			}
			for _, d := range report.Differences {
				a.note("  %s", d)
			}
			a.note("%s", summary(report))
			for _, warning := range report.Warnings {
				a.note("%s", warning)
			}
			var errs []error
			for _, text := range report.Errors {
				errs = append(errs, errors.New(text))
			}
			return errors.Join(errs...)
		},
	})
}

// unaccompanied returns why a new controller would not start that is to find the others, and is
// told only of itself.
func unaccompanied(c *config.Config) string {
	others := slices.ContainsFunc(c.BootstrapServers(), func(s config.Server) bool { return !c.IsOwn(s) })
	if !c.IsController() || c.LoneVoter() || len(c.Voters()) > 0 || others {
		return ""
	}
	if isFormatted(c.MetadataLogDir()) {
		return "" // it has found them, or was formatted
	}
	return fmt.Sprintf("controller.quorum.bootstrap.servers lists only this controller: list all controllers. For a single controller, set controller.quorum.voters=%d@host:port", c.NodeID())
}

func isFormatted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "meta.properties"))
	return err == nil
}

// tryDirs tries whether this user can write to the directories of the node, or make them, and
// measures those that exist. It returns why the node would not start, and what else to know.
func tryDirs(c *config.Config) (errs, warnings []string) {
	var unusable []string
	dirs, metadata := c.LogDirs(), c.MetadataLogDir()
	canLack := false // a node that has run before starts without a log directory, but not without its metadata
	for _, dir := range dirs {
		if err := tryDir(dir); err != nil {
			unusable = append(unusable, err.Error())
			continue
		}
		if isFormatted(dir) {
			canLack = true
		}
		if !c.Bool("ottla.acks.durable") {
			continue
		}
		took, err := storage.SyncTime(vfs.OS, dir) // an error says that the directory is yet to be made
		if err == nil && took >= storage.SlowSync {
			warnings = append(warnings, fmt.Sprintf("%s: an fsync takes %s, and acks=all waits for it (see docs/explain/durability.md)", dir, took.Round(time.Millisecond)))
		}
	}
	if err := tryDir(metadata); err != nil {
		canLack = false
		if !slices.Contains(dirs, metadata) {
			unusable = append(unusable, err.Error())
		}
	}
	if canLack {
		return errs, append(unusable, warnings...)
	}
	return append(errs, unusable...), warnings
}

// tryDir makes a file in dir and removes it. If there is no such directory, it does so where that
// would be made.
func tryDir(dir string) error {
	for at := dir; ; at = filepath.Dir(at) {
		f, err := os.CreateTemp(at, ".ottla-check-*")
		if err == nil {
			return errors.Join(f.Close(), os.Remove(f.Name()))
		}
		if !errors.Is(err, fs.ErrNotExist) || at == filepath.Dir(at) {
			return &storage.DirFailedError{Path: dir, Err: err}
		}
	}
}

// tryCertificates loads the certificates of the listeners with TLS, as a start would. It returns
// why that would fail, and what else to know.
func tryCertificates(c *config.Config) (errs, warnings []string) {
	for _, l := range c.TLSListeners() {
		keeper, err := certs.Keep(c.TLS(l.Name), l.Own, l.AmongNodes)
		if err != nil {
			errs = append(errs, fmt.Sprintf("TLS of listener %s: %s", l.Name, err))
			continue
		}
		for _, warning := range keeper.Store().Warnings() {
			warnings = append(warnings, fmt.Sprintf("listener %s: %s", l.Name, warning))
		}
		if expires := keeper.Store().Expires(); !expires.IsZero() && time.Until(expires) < health.CertExpirySoon {
			warnings = append(warnings, fmt.Sprintf("listener %s: its certificate expires on %s", l.Name, expires.Format(time.DateOnly)))
		}
	}
	return errs, warnings
}

// tryKeytabs reads the files of the listeners with Kerberos, as a start would.
func tryKeytabs(c *config.Config) (errs, _ []string) {
	if err := kerberos.Check(c); err != nil {
		errs = strings.Split(err.Error(), "\n")
	}
	return errs, nil
}

// summary counts the verdicts, and says whether the node would start: "12 used, 1 unknown; ottla
// starts with this".
func summary(r *config.Report) string {
	counts := map[string]int{}
	for _, f := range r.Findings {
		counts[f.Verdict]++
	}
	var parts []string
	for _, verdict := range []string{"used", "used differently", "not yet", "ignored", "unknown", "refused", "invalid"} {
		if counts[verdict] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[verdict], verdict))
		}
	}
	if len(parts) == 0 {
		parts = []string{"no settings; the defaults apply"}
	}
	if len(r.Errors) > 0 {
		return strings.Join(parts, ", ") + "; ottla does not start with this configuration"
	}
	return strings.Join(parts, ", ") + "; ottla starts with this configuration"
}

// sources are the flags that name a static configuration.
type sources struct {
	set   []string
	noEnv bool
}

func (s *sources) flags(f *pflag.FlagSet) {
	f.StringArrayVar(&s.set, "set", nil, "setting `key=value` that overrides the file and the environment; may be repeated")
	f.BoolVar(&s.noEnv, "no-env", false, "ignore environment variables")
}

func (a *app) sources(s sources, args []string) config.Sources {
	out := config.Sources{Set: s.set, Env: a.Env}
	if len(args) > 0 {
		out.File = args[0]
	}
	if s.noEnv {
		out.Env = nil
	}
	return out
}

func (a *app) configShow() *cobra.Command {
	var from sources
	var origin, all bool
	return a.leaf(leaf{
		use: "show [FILE]", short: "Print the effective configuration that `ottla serve` would start with, and where each value is set.",
		example: "ottla config show\nottla config show server.properties --origin\nottla config show server.properties --set num.partitions=3 --all -o json",
		args:    cobra.MaximumNArgs(1), result: []config.Line{},
		flags: func(f *pflag.FlagSet) {
			from.flags(f)
			f.BoolVar(&origin, "origin", false, "show where each value is set")
			f.BoolVar(&all, "all", false, "include default values")
		},
		run: func(_ context.Context, args []string) error {
			c, err := config.Parse(a.sources(from, args))
			if err != nil {
				return err
			}
			rows := c.Show()
			if !all {
				rows = slices.DeleteFunc(rows, func(l config.Line) bool { return !l.Set })
			}
			if (a.format == "table" || a.format == "wide") && !origin && len(rows) > 0 {
				for _, l := range rows {
					fmt.Fprintf(a.text(), "%s=%s\n", l.Key, l.Value)
				}
				return nil
			}
			return lineListing.show(a, rows)
		},
	})
}

var lineListing = listing[config.Line]{
	columns: []column[config.Line]{
		{title: "KEY", cell: func(l config.Line) string { return l.Key }},
		{title: "VALUE", cell: func(l config.Line) string { return l.Value }},
		{title: "ORIGIN", cell: func(l config.Line) string { return l.Origin }},
	},
	name:  func(l config.Line) string { return l.Key },
	empty: "nothing is set by file, environment or --set; --all shows the defaults, and ottla config get broker ID shows a running broker's configuration",
}
