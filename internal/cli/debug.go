package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin/debugbundle"
	"ottla/internal/base/humanize"
)

func (a *app) debug() *cobra.Command {
	return group("debug", "Diagnostics: collect a support bundle.", a.debugBundle())
}

// A DebugBundle is the file that `ottla debug bundle` writes.
type DebugBundle struct {
	File    string               `json:"file"`
	Bytes   int                  `json:"bytes"`
	Parts   []debugbundle.Part   `json:"parts"`
	LeftOut []debugbundle.Absent `json:"left_out"`
}

func (a *app) debugBundle() *cobra.Command {
	var to string
	var consoles []string
	return a.leaf(leaf{
		use: "bundle [FILE|DIR…]", short: "Collect diagnostics into a support bundle, without records or passwords.",
		example: "ottla debug bundle\nottla debug bundle --console controller-0:9644 --console controller-1:9644\n" +
			"ottla debug bundle /etc/ottla/server.properties   # also list the files of its log directories\nkubectl exec ottla-broker-0 -- ottla debug bundle --to - > ottla-debug.tar.gz",
		args: cobra.ArbitraryArgs, result: DebugBundle{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&to, "to", "", "`file` to write, or - for stdout (default ottla-debug-TIME.tar.gz)")
			f.StringArrayVar(&consoles, "console", nil, "`host:port` of the console of a node that is not a broker, or is down; may be repeated")
		},
		run: func(ctx context.Context, paths []string) error {
			for _, path := range paths {
				if _, err := os.Stat(path); err != nil {
					return usagef("specify a server.properties or a log directory: %s", err)
				}
			}
			if to == "-" && a.Terminal {
				return usagef("cannot write an archive to a terminal: specify a file with --to")
			}
			client, unreached := a.dial(ctx)
			if unreached == nil {
				defer client.Close()
			} else if errors.As(unreached, new(*usageError)) || ctx.Err() != nil {
				return unreached
			}
			door, err := a.consoles()
			if err != nil {
				return err
			}
			a.note("collecting diagnostics; this takes a few seconds, at most a minute")
			b := debugbundle.Collect(ctx, debugbundle.Options{Version: versionInfo().String(), Client: client, NoClient: unreached, Consoles: consoles, Door: door, Paths: paths})
			if err := ctx.Err(); err != nil {
				return err
			}
			if len(b.Parts) == 1 { // the version
				return unreached
			}
			return a.writeBundle(b, to)
		},
	})
}

// writeBundle writes a bundle, and says what it has.
func (a *app) writeBundle(b *debugbundle.Bundle, to string) error {
	name := "ottla-debug-" + time.Now().UTC().Format("20060102-150405")
	var archive bytes.Buffer
	if err := b.Write(&archive, name); err != nil {
		return err
	}
	if to == "-" {
		a.restrictOutput()
		_, err := a.out.Write(archive.Bytes())
		return err
	}
	to = cmp.Or(to, name+".tar.gz")
	if err := os.WriteFile(to, archive.Bytes(), 0o600); err != nil {
		return err
	}
	return a.showOne(DebugBundle{to, archive.Len(), b.Parts, b.LeftOut}, to, func(w io.Writer) {
		for _, p := range b.Parts {
			fmt.Fprintf(w, "  %10s  %s\n", humanize.Bytes(p.Bytes), p.Name)
		}
		fmt.Fprintln(w, "not included:")
		for _, l := range b.LeftOut {
			fmt.Fprintf(w, "  %s: %s\n", l.Name, l.Why)
		}
		fmt.Fprintf(w, "wrote %s, %s. It contains the names of topics, groups, clients and hosts: review it before you share it\n", to, humanize.Bytes(archive.Len()))
	})
}
