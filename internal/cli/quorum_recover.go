package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/base/humanize"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/node/bootstrap"
)

// A RecoveredQuorum is the quorum that was founded from one controller.
type RecoveredQuorum struct {
	ClusterID  string    `json:"cluster_id"`
	ID         int32     `json:"id" doc:"the controller that is now the only voter"`
	Removed    []int32   `json:"removed" doc:"the voters that were removed"`
	LastOffset int64     `json:"last_offset" doc:"of the last metadata record that this controller had"`
	LastChange time.Time `json:"last_change" doc:"when that was written; later changes are lost"`
	Epoch      int32     `json:"epoch" doc:"with which the new quorum begins"`
}

func (a *app) quorumRecover() *cobra.Command {
	var from sources
	var force bool
	return a.leaf(leaf{
		use: "recover [server.properties]", short: "Disaster recovery: bootstrap a new quorum from one stopped controller after the majority is lost. Shows what may be lost and asks for confirmation.",
		example: "ottla quorum recover server.properties --dry-run\nottla quorum recover server.properties",
		args:    cobra.MaximumNArgs(1), result: RecoveredQuorum{},
		flags: func(f *pflag.FlagSet) {
			from.flags(f)
			a.changes(f)
			f.BoolVar(&force, "force", false, "continue even if the address of another voter accepts connections")
		},
		run: func(ctx context.Context, args []string) error {
			c, err := config.Parse(a.sources(from, args))
			if err != nil {
				return err
			}
			r, err := bootstrap.OpenQuorumRecovery(vfs.OS, c, slog.New(slog.DiscardHandler))
			if err != nil {
				return err
			}
			return errors.Join(a.recoverQuorum(ctx, r, c.NodeID(), force), r.Close())
		},
	})
}

func (a *app) recoverQuorum(ctx context.Context, r *bootstrap.QuorumRecovery, id int32, force bool) error {
	q := RecoveredQuorum{ClusterID: r.ClusterID, ID: id, Removed: []int32{}, LastOffset: r.Image.Offset, LastChange: time.UnixMilli(r.Image.Timestamp).UTC()}
	for _, v := range r.Others {
		q.Removed = append(q.Removed, v.NodeID)
	}
	a.note("controller %d of cluster %s has the metadata up to offset %s (epoch %d), written at %s", id, q.ClusterID, humanize.Count(q.LastOffset), r.Image.Epoch, moment(&q.LastChange))
	if len(q.Removed) > 0 {
		a.note("it becomes the only voter; these voters are removed permanently: %s", ids(q.Removed))
	}
	a.note("changes after that time are lost: topics, settings, ACLs, users, reassignments")
	a.note("  → partitions of a lost topic are marked as stray, and kept; if a retention increase is lost, records may expire")
	a.note("every partition elects a new leader; records that were only on the lost disks are lost")
	a.note("stop all nodes first; if another one has newer metadata, recover from that (see: ottla help disaster)")
	if !force {
		if running := r.Running(ctx, new(net.Dialer).DialContext); len(running) > 0 {
			return fmt.Errorf("other voters are still running (%s): if a majority of the voters still have their disks, start them instead. Otherwise stop them. If only a proxy listens at that address, add --force", ids(running))
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	agreed, err := a.confirm("bootstrap a new quorum")
	if err != nil || !agreed {
		return err
	}
	first, err := r.Recover()
	if err != nil {
		return fmt.Errorf("bootstrap a new quorum (the command can be repeated): %w", err)
	}
	q.Epoch = first.Epoch
	return a.showOne(q, number(id), func(w io.Writer) {
		fmt.Fprintf(w, "controller %d is the only voter (next: start it and the brokers; start each new controller, then: ottla quorum add ID)\n", id)
	})
}
