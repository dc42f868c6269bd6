package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// A ChangedDir is a directory that a command has changed while its broker was stopped.
type ChangedDir struct {
	Path   string `json:"path"`
	Effect string `json:"effect" doc:"what follows from the change"`
}

func (a *app) logForgetStore() *cobra.Command {
	return a.leaf(leaf{
		use: "forget-store DIR", short: "Make a tiered partition an ordinary one, if its object store is lost permanently. The broker must be stopped.",
		example: "ottla log forget-store ottla-data/hello-0 --dry-run", args: cobra.ExactArgs(1), result: []ChangedDir{}, flags: a.changes,
		run: a.onStoppedDir("forget the object store of", (*storage.StoppedDir).ForgetStore),
	})
}

func (a *app) logResetStart() *cobra.Command {
	return a.leaf(leaf{
		use: "reset-start DIR", short: "Overrule a partition's unverified log start offset, so that clients can read the records it hides. The broker must be stopped.",
		example: "ottla log reset-start ottla-data/hello-0 --dry-run", args: cobra.ExactArgs(1), result: []ChangedDir{}, flags: a.changes,
		run: a.onStoppedDir("reset the log start offset of", (*storage.StoppedDir).ResetStart),
	})
}

func (a *app) quorumForgetVote() *cobra.Command {
	return a.leaf(leaf{
		use: "forget-vote DIR", short: "Prepare a stopped controller that must not vote to join as a new member. It keeps its partitions; start it with --format-new DIR.",
		example: "ottla quorum forget-vote ottla-data --dry-run", args: cobra.ExactArgs(1), result: []ChangedDir{}, flags: a.changes,
		run: a.onStoppedDir("forget the vote in", (*storage.StoppedDir).ForgetVote),
	})
}

func (a *app) logRestoreMeta() *cobra.Command {
	var cluster string
	var node int32
	return a.leaf(leaf{
		use: "restore-meta DIR", short: "Write meta.properties again for a log directory that has lost it. The broker must be stopped.",
		example: "ottla log restore-meta ottla-data --cluster-id MkU3OEVBNTcwNTJENDM2Qg --node-id 1", args: cobra.ExactArgs(1), result: []ChangedDir{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&cluster, "cluster-id", "", "`id` of the cluster, as in the meta.properties of any of its nodes")
			f.Int32Var(&node, "node-id", -1, "node.id of the broker that the directory belongs to")
			a.changes(f)
		},
		run: func(_ context.Context, args []string) error {
			if cluster == "" || strings.ContainsAny(cluster, " \t\r\n\\") || node < 0 {
				return usagef("--cluster-id and --node-id are required; the cluster id is one word, and the node id is 0 or more")
			}
			change, err := storage.RestoreMeta(vfs.OS, args[0], cluster, node)
			if err != nil {
				return err
			}
			return a.intervene("write meta.properties in", change)
		},
	})
}

// onStoppedDir returns the run function of a command that makes one change to the directory that it
// is given. doing is the beginning of the question, which the directory completes.
func (a *app) onStoppedDir(doing string, plan func(*storage.StoppedDir) (storage.Intervention, error)) func(context.Context, []string) error {
	return func(_ context.Context, args []string) error {
		dir, err := storage.OpenStopped(vfs.OS, args[0])
		if err != nil {
			return err
		}
		change, err := plan(dir)
		if err == nil {
			err = a.intervene(doing, change)
		}
		return errors.Join(err, dir.Close())
	}
}

// intervene says what follows from a change, asks, and makes it.
func (a *app) intervene(doing string, change storage.Intervention) error {
	a.note("%s", change.Effect)
	if agreed, err := a.confirm(doing + " " + change.Path); err != nil || !agreed {
		return err
	}
	if err := change.Apply(); err != nil {
		return err
	}
	return lines(a, []ChangedDir{{change.Path, change.Effect}}, func(d ChangedDir) (string, string) { return d.Path, "changed " + d.Path })
}
