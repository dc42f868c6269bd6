// Package cli is the command line: the tree of commands, their flags, confirmations, output and
// exit codes. [Main] is the entry point. Nothing that it starts outlives it, except the nodes of
// `ottla cluster start`.
//
// A command reads its flags, calls another package, and prints a typed result. Algorithms that
// decide over a cluster's data belong in package admin, where the console can use them too. The
// commands for log files call package storage, and those for a cluster on this machine call package
// localcluster. `produce` and `consume` are Kafka clients of their own.
//
// Some rules hold for every command:
//
//   - The result goes to stdout, everything else to stderr.
//   - -o json prints the result as JSON, and --schema the schema of that.
//   - An error is one line with Kafka's name for it and a next step.
//   - Text for people has no control characters: output.go quotes them. On a terminal, screen.go
//     quotes those of records, JSON and files too. A suggested command is built by [quote.Command].
//   - The exit code tells the kind of error: see [ExitUsage] and its neighbours.
package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"ottla/internal/base/errno"
	"ottla/internal/base/quote"
	"ottla/internal/clientconfig"
)

// IO is what a command gets from the process that runs it.
type IO struct {
	Args          []string // without the program's name
	Env           []string // as os.Environ gives it
	In            io.Reader
	Out, Err      io.Writer
	Terminal      bool // In and Out are a person's terminal
	OutIsTerminal bool // Out is a terminal, whatever In is
}

// Main runs the command line of this process and returns its exit code.
func Main() int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // the second signal ends the process at once
	outIsTerminal := term.IsTerminal(int(os.Stdout.Fd()))
	return Run(ctx, IO{
		Args: os.Args[1:], Env: os.Environ(), In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		Terminal: term.IsTerminal(int(os.Stdin.Fd())) && outIsTerminal, OutIsTerminal: outIsTerminal,
	})
}

// Run runs one command and returns its exit code. If ctx is cancelled the command ends and the code
// is [ExitInterrupted].
func Run(ctx context.Context, world IO) int {
	world.In = &stdin{ctx: ctx, in: world.In}
	a := newApp(world)
	root := a.root()
	a.addVersionFlag(root)
	root.SetArgs(world.Args)
	err := root.ExecuteContext(ctx)
	if flushed := a.endOutput(); err == nil && flushed != nil && !errno.Is(flushed, syscall.EPIPE) {
		err = fmt.Errorf("write to stdout: %w", flushed)
	}
	if err == nil || errno.Is(err, syscall.EPIPE) { // the reader is gone, such as `| head`
		return ExitDone
	}
	if ended := new(commandEnded); errors.As(err, &ended) {
		return ended.code
	}
	if ctx.Err() != nil && !errors.As(err, new(*conditionError)) && !errors.As(err, new(*stopError)) {
		return ExitInterrupted
	}
	printError(a.err, err)
	return exitCode(err)
}

// app is what the commands of one run share.
type app struct {
	IO
	out    *bufio.Writer // over IO.Out; flushed at the end, and by followers after each burst
	err    io.Writer
	screen *screen // between out and IO.Out; nil unless that is a terminal

	client   *clientconfig.Config // nil until clientConfig has loaded it
	warnOnce sync.Once            // for the warnings about client

	// flags of all commands
	flags         *pflag.FlagSet
	bootstrap     string
	commandConfig string
	profile       string
	properties    []string
	timeout       time.Duration
	verbose       bool
	quiet         bool
	noColor       bool

	printVersion bool // --version of the root command

	// flags of all leaves
	format string
	schema bool
	// of those that change something
	yes, dryRun bool
	timeoutFlag *pflag.Flag // tells whether --timeout was given
}

func newApp(world IO) *app {
	a, out := &app{IO: world, err: world.Err}, world.Out
	if world.OutIsTerminal {
		a.screen = &screen{terminal: out}
		out = a.screen
	}
	a.out = bufio.NewWriterSize(out, 64<<10)
	return a
}

// env returns a variable of the environment, or "".
func (a *app) env(name string) string {
	value := ""
	for _, e := range a.Env {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			value = v
		}
	}
	return value
}

const defaultBootstrap = clientconfig.DefaultAddress

// shortHelp is what `ottla` prints without arguments. It starts no server: that would leave a data
// directory where somebody only wanted to look.
const shortHelp = `ottla is an event-streaming broker that speaks Apache Kafka's protocol.

  ottla demo                        run a temporary cluster with sample traffic
  ottla serve                       start a broker here, data in ./ottla-data
  ottla topic create hello -p 3     create a topic
  seq 5 | ottla produce hello       produce records
  ottla consume hello -n 5          consume them
  ottla cluster health              check the cluster's health

ottla help lists all commands, and how-to guides, such as: ottla help upgrade
`

func (a *app) root() *cobra.Command {
	root := group("ottla", "An event-streaming broker that speaks Apache Kafka's protocol.",
		offline(a.serve()), offline(a.demo()),
		a.topics(), a.produce(), a.consume(), a.schemaRegistry(), a.groups(), a.txns(),
		a.users(), a.acls(), a.quotas(), a.policies(), a.auditTrail(), offline(a.secure()), a.configs(),
		a.export(), a.apply(), a.mirrors(), a.tables(),
		a.events(), a.cluster(), a.quorum(), a.brokers(), a.partitions(), a.balance(),
		offline(a.logs()), a.tier(),
		a.backup(), a.restore(), a.profiles(),
		a.bench(), offline(a.beside()), offline(a.generate()), a.debug(), offline(a.version()))
	root.SetHelpCommand(a.help())
	groupByTask(root)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetIn(a.In)
	root.SetOut(a.out)
	root.SetErr(a.err)
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if a.printVersion {
			_, err := fmt.Fprintln(a.out, versionInfo())
			return err
		}
		if len(args) > 0 {
			return unknownCommand(cmd, args[0])
		}
		_, err := a.out.WriteString(shortHelp)
		return err
	}
	root.SetFlagErrorFunc(flagError)
	f := root.PersistentFlags()
	a.flags = f
	f.StringVarP(&a.bootstrap, "bootstrap-server", "b", "", "bootstrap brokers, `host:port,…` (default $OTTLA_BOOTSTRAP_SERVER or "+defaultBootstrap+")")
	f.StringVar(&a.commandConfig, "command-config", "", "client properties `file`, in Java or librdkafka format (default $OTTLA_COMMAND_CONFIG)")
	f.StringVar(&a.profile, "profile", "", "`name` of a profile with the address and client properties (default $OTTLA_PROFILE, or the current one)")
	f.StringArrayVarP(&a.properties, "property", "X", nil, "a client property, `key=value`; may be repeated")
	f.DurationVar(&a.timeout, "timeout", 10*time.Second, "request timeout; if it is not given, produce and consume wait 30s for a partition that has no leader")
	a.timeoutFlag = f.Lookup("timeout")
	f.VisitAll(widenDuration)
	f.BoolVarP(&a.verbose, "verbose", "v", false, "log requests to stderr; with serve, enable debug logging")
	f.BoolVarP(&a.quiet, "quiet", "q", false, "print only results and errors")
	f.BoolVar(&a.noColor, "no-color", false, "disable colours, like NO_COLOR")
	root.CompletionOptions.HiddenDefaultCmd = false
	return root
}

// group makes a command that only has subcommands.
func group(use, short string, children ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return unknownCommand(cmd, args[0])
			}
			return cmd.Help()
		},
	}
	cmd.AddCommand(children...)
	return cmd
}

// offline has the help of commands that ask no broker leave out the flags that say how to ask one.
func offline(cmd *cobra.Command) *cobra.Command {
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		for _, name := range []string{"bootstrap-server", "command-config", "profile", "property", "timeout"} {
			cmd.Root().PersistentFlags().Lookup(name).Hidden = true
		}
		cmd.Root().HelpFunc()(cmd, args)
	})
	return cmd
}

// plural lets `ottla topics list` work as well.
func plural(cmd *cobra.Command) *cobra.Command {
	cmd.Aliases = append(cmd.Aliases, cmd.Name()+"s")
	return cmd
}

// A leaf is a command that does something. Its result is the zero value of the type that -o json
// prints.
type leaf struct {
	use, short string
	example    string // lines without indentation
	args       cobra.PositionalArgs
	complete   func(ctx context.Context, toComplete string) []string
	result     any
	formats    []string // of -o beyond the usual ones
	flags      func(f *pflag.FlagSet)
	run        func(ctx context.Context, args []string) error
}

func (a *app) leaf(l leaf) *cobra.Command {
	cmd := &cobra.Command{Use: l.use, Short: l.short, Example: indent(l.example), Args: usageArgs(l.args)}
	formats := append([]string{"table", "wide", "json", "jsonl", "name"}, l.formats...)
	f := cmd.Flags()
	f.StringVarP(&a.format, "output", "o", "table", "output format: "+strings.Join(formats, ", "))
	f.BoolVar(&a.schema, "schema", false, "print the JSON Schema of the output and exit")
	if l.flags != nil {
		l.flags(f)
		f.VisitAll(widenDuration)
	}
	if l.complete != nil {
		cmd.ValidArgsFunction = completion(l.complete)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := oneOf("-o", a.format, formats); err != nil {
			return err
		}
		if a.schema {
			_, err := a.out.WriteString(schemaOf(l.result) + "\n")
			return err
		}
		return l.run(cmd.Context(), args)
	}
	inner := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if a.schema {
			return nil
		}
		return inner(cmd, args)
	}
	return cmd
}

func indent(example string) string {
	return "  " + strings.ReplaceAll(strings.TrimSpace(example), "\n", "\n  ")
}

// note prints a line for people to stderr, behind the part of the result that was written already.
func (a *app) note(format string, args ...any) {
	if !a.quiet {
		_ = a.out.Flush() // the writer keeps an error, and Run reports it
		fmt.Fprintf(quote.Lines(a.err), format+"\n", args...)
	}
}

// changes adds the flags of a command that changes or destroys something.
func (a *app) changes(f *pflag.FlagSet) {
	f.BoolVar(&a.yes, "yes", false, "skip the confirmation prompt")
	f.BoolVar(&a.dryRun, "dry-run", false, "show what would change, and change nothing")
}

// confirm asks whether to go on, and returns the answer. --yes answers yes, and --dry-run no. If
// there is no terminal to ask at, and neither flag is set, it returns a usage error.
func (a *app) confirm(question string) (bool, error) {
	switch {
	case a.dryRun:
		a.note("dry run: nothing changed")
		return false, nil
	case a.yes:
		return true, nil
	case !a.Terminal:
		return false, usagef("%s needs --yes when there is no terminal to confirm on (or --dry-run to preview)", question)
	}
	if a.client != nil && a.client.Profile() != "" { // the command line may not show which cluster it is
		question = "profile " + a.client.Profile() + ": " + question
	}
	fmt.Fprintf(quote.Lines(a.err), "%s? [y/N] ", question)
	answer, err := bufio.NewReader(a.In).ReadString('\n')
	if err != nil && err != io.EOF {
		return false, fmt.Errorf("read the confirmation: %w", err)
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return true, nil
	}
	a.note("nothing changed")
	return false, nil
}
