package cli

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"ottla/internal/cli/colocate"
	"ottla/internal/config"
)

// Exit codes of commands that run others, as of env, nice and timeout.
const (
	exitNotStarted = 126
	exitNoCommand  = 127
)

func (a *app) beside() *cobra.Command {
	var console string
	return a.leaf(leaf{
		use: "beside [flags] -- COMMAND [ARGUMENT…]", short: "Run a batch job on a broker's machine, throttled to its spare capacity; exit with the job's code.",
		example: "ottla beside -- zstd -T0 --rm /backup/*.tar\nottla beside -- sh -c 'make report && mail -s report me <report.txt'\nottla beside --console 127.0.0.1:9645 -- ./train\nottla beside --command-config client.properties -- ./train   # if the cluster requires authentication",
		args:    cobra.MinimumNArgs(1),
		flags: func(f *pflag.FlagSet) {
			f.SetInterspersed(false) // the flags behind COMMAND are its own
			for _, name := range []string{"output", "schema"} {
				f.Lookup(name).Hidden = true // the output is the job's
			}
			f.StringVar(&console, "console", cmp.Or(a.env("OTTLA_CONSOLE_LISTENER"), config.DefaultConsole), "`host:port` of the broker's metrics endpoint (ottla.console.listener)")
		},
		run: func(ctx context.Context, args []string) error {
			door, err := a.consoles()
			if err != nil {
				return err
			}
			o := colocate.Options{Command: args, Stdout: a.Out, Stderr: a.err, Console: console, Door: door, Note: a.note}
			if a.verbose {
				o.Explain = a.note
			}
			in := a.In.(*stdin).in
			// From a terminal the job cannot read, as it is in the background: it would stand
			// still.
			if f, ok := in.(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
				o.Stdin = in
			}
			code, err := colocate.Run(ctx, o)
			switch {
			case err == nil:
			case ctx.Err() != nil:
				return err
			case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
				code = exitNoCommand
			default:
				code = exitNotStarted
			}
			if err != nil {
				printError(a.err, err)
			}
			if code != 0 {
				return &commandEnded{code}
			}
			return nil
		},
	})
}
