package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/declare"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

func (a *app) export() *cobra.Command {
	return a.leaf(leaf{
		use: "export [KIND…]", short: "Print topics, policies, settings, schemas, ACLs, quotas, mirrors, tables and users, without secrets, as YAML for `ottla apply`.",
		example: "ottla export > cluster.yaml\nottla export topics acls",
		args:    cobra.ArbitraryArgs, complete: func(context.Context, string) []string { return declare.Kinds() },
		run: func(ctx context.Context, args []string) error {
			if a.format != "table" {
				return usagef("export prints only YAML; leave out -o")
			}
			for _, kind := range args {
				if err := oneOf("export", kind, declare.Kinds()); err != nil {
					return err
				}
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			text, notes, err := declare.Export(ctx, declare.NewCluster(client, a.timeout), args)
			if len(args) == 0 && (errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed)) {
				return fmt.Errorf("%w; to export only what you may see, name the kinds, as in: ottla export topics", err)
			}
			for _, note := range notes {
				a.note("%s", note)
			}
			if err == nil {
				_, err = a.out.Write(text)
			}
			return err
		},
	})
}

func (a *app) apply() *cobra.Command {
	var paths []string
	var opts declare.Options
	var rate string
	var maxDeletions *pflag.Flag
	return a.leaf(leaf{
		use: "apply -f FILE|DIR", short: "Make the cluster as YAML files declare it, after showing the difference. Strimzi's KafkaTopic and KafkaUser work too.",
		example: "ottla apply -f cluster.yaml\nottla apply -f kafka/ --dry-run     # exit code 10 if the cluster differs\nottla apply -f kafka/ --prune --yes",
		result:  []declare.Step{},
		flags: func(f *pflag.FlagSet) {
			f.StringArrayVarP(&paths, "file", "f", nil, "a file, a directory with its subdirectories, or - for stdin; this `path` may be repeated")
			f.BoolVar(&opts.Prune, "prune", false, "delete the resources and settings that the files do not declare, of the kinds that they do declare")
			f.IntVar(&opts.MaxDeletions, "max-deletions", 0, "with --prune, allow this `number` of deletions (default: half of each kind, of which 5 may lose data)")
			f.StringVar(&opts.SecretsDir, "secrets", "", "a `directory` with passwords, as USER/password or as SECRET/KEY of a KafkaUser")
			f.BoolVar(&opts.ResetSecrets, "reset-secrets", false, "also set the secrets that cannot be compared with the cluster's")
			f.StringVar(&rate, "throttle", "", "replication throttle while a replication factor changes, in bytes per second and broker, such as 50M")
			a.changes(f)
			maxDeletions = f.Lookup("max-deletions")
		},
		run: func(ctx context.Context, _ []string) error {
			switch {
			case len(paths) == 0:
				return usagef("apply: specify the files with -f FILE or -f DIR")
			case maxDeletions.Changed && (!opts.Prune || opts.MaxDeletions < 1):
				return usagef("apply: --max-deletions requires --prune, and at least 1")
			}
			var err error
			if opts.Reassign.Throttle, err = parseThrottle(rate); err != nil {
				return err
			}
			if _, err := os.Stat(opts.SecretsDir); err != nil && opts.SecretsDir != "" {
				return fmt.Errorf("--secrets: %w", err)
			}
			files, err := declare.Load(paths, a.In)
			if err != nil {
				return err
			}
			apply := a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
				return a.applyFiles(ctx, client, files, opts)
			})
			return a.untilCurrent(func() error { return apply(ctx, nil) })
		},
	})
}

func (a *app) applyFiles(ctx context.Context, client *kgo.Client, files *declare.Files, opts declare.Options) error {
	opts.Env, opts.Reassign = a.Env, a.withMoveNotes(opts.Reassign)
	if user, _, err := a.client.Credentials(); err == nil { // without SASL there is none
		opts.User = user
	}
	plan, err := declare.NewPlan(ctx, declare.NewCluster(client, a.timeout), files, opts)
	if err != nil {
		return err
	}
	// People see the steps before the question. Programs get them afterwards, with their outcome.
	forPeople := a.format == "table" || a.format == "wide"
	if forPeople {
		writeSteps(a.text(), plan.Steps)
	} else if !a.yes && !a.dryRun {
		writeSteps(quote.Lines(a.err), plan.Steps)
	}
	for _, note := range append(files.Notes, plan.Notes...) {
		a.note("%s", note)
	}
	if plan.Undeclared > 0 {
		a.note("resources and settings that the files do not declare: %d (--prune --dry-run lists them)", plan.Undeclared)
	}
	err = a.confirmAndApply(ctx, plan, func() (string, error) {
		client, err := a.dial(ctx) // the first keeps metadata for some seconds
		if err != nil {
			return "", err
		}
		defer client.Close()
		again, err := declare.NewPlan(ctx, declare.NewCluster(client, a.timeout), files, opts)
		if err != nil {
			return "", err
		}
		return again.Basis.Digest(), nil
	})
	if forPeople || errors.Is(err, admin.ErrStale) {
		return err
	}
	return errors.Join(err, printList(a, plan.Steps, func(s declare.Step) string { return s.Resource }, nil))
}

func (a *app) confirmAndApply(ctx context.Context, plan *declare.Plan, digest func() (string, error)) error {
	if len(plan.Steps) == 0 {
		a.note("nothing to change")
		return nil
	}
	summary := summarize(plan.Steps)
	if a.dryRun {
		return &conditionError{"the cluster differs from the files: " + summary}
	}
	if err := a.out.Flush(); err != nil { // nobody has seen the steps; Run would take a closed pipe for success
		return errors.New("nothing changed, because the changes could not be printed: " + err.Error())
	}
	if plan.NeedsConfirmation() {
		if agreed, err := a.confirmPlan("apply "+summary, &plan.Basis, digest); err != nil || !agreed {
			return err
		}
	}
	err := plan.Apply(ctx)
	done := 0
	for _, s := range plan.Steps {
		if s.Done {
			done++
		}
	}
	if err != nil {
		a.note("applied %d of %s; apply again for the rest", done, humanize.Plural(len(plan.Steps), "change"))
		return err
	}
	a.note("applied %s", humanize.Plural(done, "change"))
	return nil
}

// summarize returns a phrase such as "3 changes (1 with data loss)".
func summarize(steps []declare.Step) string {
	lossy := 0
	for _, s := range steps {
		if len(s.Losses) > 0 {
			lossy++
		}
	}
	summary := humanize.Plural(len(steps), "change")
	if lossy > 0 {
		summary += fmt.Sprintf(" (%d with data loss)", lossy)
	}
	return summary
}

// writeSteps prints steps, with one heading for neighbours that do the same to one resource.
func writeSteps(w io.Writer, steps []declare.Step) {
	signs := map[string]string{declare.Create: "+", declare.Update: "~", declare.Delete: "-"}
	last := ""
	for _, s := range steps {
		if heading := strings.Join([]string{signs[s.Action], s.Action, s.Resource}, " "); heading != last {
			fmt.Fprintln(w, heading)
			last = heading
		}
		for _, detail := range s.Details {
			fmt.Fprintf(w, "    %s\n", detail)
		}
		for _, loss := range s.Losses {
			fmt.Fprintf(w, "    DATA LOSS: %s\n", loss)
		}
		for _, warning := range s.Warnings {
			fmt.Fprintf(w, "    warning: %s\n", warning)
		}
	}
}
