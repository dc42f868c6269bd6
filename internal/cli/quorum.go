package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

func (a *app) quorum() *cobra.Command {
	return group("quorum", "The controller quorum (KRaft metadata quorum): status, add, remove, recover, forget-vote.",
		a.quorumStatus(), a.quorumAdd(), a.quorumRemove(), a.quorumRecover(), a.quorumForgetVote())
}

var quorumListing = listing[admin.QuorumReplica]{
	columns: []column[admin.QuorumReplica]{
		{title: "ID", right: true, cell: func(r admin.QuorumReplica) string { return number(r.ID) }},
		{title: "ROLE", cell: quorumRole},
		{title: "LOG END", right: true, cell: func(r admin.QuorumReplica) string { return offset(r.LogEndOffset) }},
		{title: "LAG", right: true, cell: func(r admin.QuorumReplica) string { return humanize.Count(r.Lag) }},
		{title: "LAST FETCH", wide: true, cell: func(r admin.QuorumReplica) string { return moment(r.LastFetch) }},
		{title: "CAUGHT UP", wide: true, cell: func(r admin.QuorumReplica) string { return moment(r.LastCaughtUp) }},
		{title: "DIRECTORY", wide: true, cell: func(r admin.QuorumReplica) string { return r.DirectoryID }},
	},
}

func quorumRole(r admin.QuorumReplica) string {
	if r.Replaced {
		return r.Role + " (replaced)"
	}
	return r.Role
}

// writeQuorum prints the status. If a node is listed with two directories, the table names them.
func writeQuorum(w io.Writer, s admin.QuorumStatus, wide bool) {
	fmt.Fprintf(w, "leader %d, epoch %d, high watermark %s\n", s.Leader, s.Epoch, humanize.Count(s.HighWatermark))
	twice := slices.ContainsFunc(s.Replicas, func(r admin.QuorumReplica) bool { return r.Replaced })
	quorumListing.table(w, s.Replicas, wide || twice)
	for _, r := range s.Replicas {
		if r.Replaced && r.Role != "observer" {
			fmt.Fprintf(w, "controller %[1]d has a new directory, but the voter set still has its old one (next: ottla quorum remove %[1]d, then ottla quorum add %[1]d)\n", r.ID)
		}
	}
}

func (a *app) quorumStatus() *cobra.Command {
	return a.leaf(leaf{
		use: "status", short: "Describe the metadata quorum: leader, voters, observers and their lag.",
		example: "ottla quorum status\nottla quorum status -o wide", result: admin.QuorumStatus{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			s, err := a.ask(client).Quorum(ctx)
			if err != nil {
				return err
			}
			return a.showOne(s, number(s.Leader), func(w io.Writer) { writeQuorum(w, s, a.format == "wide") })
		}),
	})
}

func voterLine(c admin.VoterChange) (name, line string) {
	if c.Votes {
		return number(c.ID), fmt.Sprintf("controller %d is now a voter", c.ID)
	}
	return number(c.ID), fmt.Sprintf("controller %d is no longer a voter", c.ID)
}

func (a *app) quorumAdd() *cobra.Command {
	return a.leaf(leaf{
		use: "add ID", short: "Add a controller to the quorum as a voter. Start the controller first.",
		example: "ottla quorum add 4",
		args:    cobra.ExactArgs(1), result: []admin.VoterChange{},
		run: a.withNode(a.addVoter),
	})
}

func (a *app) addVoter(ctx context.Context, client *kgo.Client, id int32) error {
	change, err := admin.AddVoter(ctx, a.ask(client), id, func(reason string) { a.note("%s", reason) })
	if err != nil {
		return err
	}
	return lines(a, []admin.VoterChange{change}, voterLine)
}

func (a *app) quorumRemove() *cobra.Command {
	return a.leaf(leaf{
		use: "remove ID", short: "Remove a controller from the quorum: after it was lost, after a disk replacement, or to decommission it.",
		example: "ottla quorum remove 4",
		args:    cobra.ExactArgs(1), result: []admin.VoterChange{},
		flags: a.changes,
		run: a.withNode(func(ctx context.Context, client *kgo.Client, id int32) error {
			c := a.ask(client)
			plan, err := admin.PlanVoterRemoval(ctx, c, id)
			if err != nil {
				return err
			}
			a.note("the quorum has %s, and will have %s without controller %d", humanize.Plural(plan.Voters, "voter"), number(plan.Voters-1), id)
			agreed, err := a.confirm(fmt.Sprintf("remove controller %d from the quorum", id))
			if err != nil || !agreed {
				return err
			}
			change, err := admin.RemoveVoter(ctx, c, plan)
			if err != nil {
				return err
			}
			return lines(a, []admin.VoterChange{change}, voterLine)
		}),
	})
}
