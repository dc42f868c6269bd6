package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/uuid"
)

func (a *app) quorum() *cobra.Command {
	return group("quorum", "The controllers that decide about the metadata: show, add, remove, recover.", a.quorumStatus(), a.quorumAdd(), a.quorumRemove(), a.quorumRecover())
}

var quorumListing = listing[admin.QuorumReplica]{
	columns: []column[admin.QuorumReplica]{
		{title: "ID", right: true, cell: func(r admin.QuorumReplica) string { return number(r.ID) }},
		{title: "ROLE", cell: quorumRole},
		{title: "LOG END", right: true, cell: func(r admin.QuorumReplica) string { return offset(r.LogEndOffset) }},
		{title: "LAG", right: true, cell: func(r admin.QuorumReplica) string { return count(r.Lag) }},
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
	fmt.Fprintf(w, "leader %d, epoch %d, high watermark %s\n", s.Leader, s.Epoch, count(s.HighWatermark))
	twice := slices.ContainsFunc(s.Replicas, func(r admin.QuorumReplica) bool { return r.Replaced })
	quorumListing.table(w, s.Replicas, wide || twice)
	for _, r := range s.Replicas {
		if r.Replaced && r.Role != "observer" {
			fmt.Fprintf(w, "controller %[1]d has a new directory, and its vote is still that of the old one (next: ottla quorum remove %[1]d, then ottla quorum add %[1]d)\n", r.ID)
		}
	}
}

func (a *app) quorumStatus() *cobra.Command {
	return a.leaf(leaf{
		use: "status", short: "Show the controllers that decide, and who follows the metadata log.",
		example: "ottla quorum status\nottla quorum status -o wide", result: admin.QuorumStatus{},
		run: func(ctx context.Context, _ []string) error {
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			s, err := a.ask(client).Quorum(ctx)
			if err != nil {
				return err
			}
			return a.showOne(s, number(s.Leader), func(w io.Writer) { writeQuorum(w, s, a.format == "wide") })
		},
	})
}

// A VoterChange says whether a controller votes now.
type VoterChange struct {
	ID          int32  `json:"id"`
	DirectoryID string `json:"directory_id" doc:"the directory with which it follows the metadata log"`
	Votes       bool   `json:"votes"`
}

func (c VoterChange) line() (name, line string) {
	if c.Votes {
		return number(c.ID), fmt.Sprintf("controller %d votes", c.ID)
	}
	return number(c.ID), fmt.Sprintf("controller %d no longer votes", c.ID)
}

func (a *app) quorumAdd() *cobra.Command {
	return a.leaf(leaf{
		use: "add ID", short: "Let a controller vote that follows the metadata log. Start it first.",
		example: "ottla quorum add 4",
		args:    cobra.ExactArgs(1), result: []VoterChange{},
		run: a.withNode(a.addVoter),
	})
}

// addPatience is how long the leader waits in one request until the controller has caught up. Then
// it is looked up again: it may have followed with another directory before.
const addPatience = 2 * time.Second

// addVoter lets a controller vote. It waits until the controller has caught up.
func (a *app) addVoter(ctx context.Context, client *kgo.Client, id int32) error {
	what := fmt.Sprintf("let controller %d vote", id)
	for told := false; ; told = true {
		s, err := a.ask(client).Quorum(ctx)
		if err != nil {
			return err
		}
		directory, err := s.Follower(id)
		if err != nil {
			return admin.Failed(what, err, "", "is it running, with process.roles=controller or broker,controller, and with controller.quorum.bootstrap.servers naming the others?")
		}
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.VoterID, req.VoterDirectoryID, req.TimeoutMillis = id, directory, int32(min(a.timeout, addPatience)/time.Millisecond)
		req.Listeners = []kmsg.AddRaftVoterRequestListener{}
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return admin.Failed(what, err, "", "")
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			return lines(a, []VoterChange{{id, directory.String(), true}}, VoterChange.line)
		}
		if errors.Is(err, kerr.InvalidRequest) { // Apache's leader does not know where a follower listens
			return admin.Failed(what, err, deref(resp.ErrorMessage), "if the controllers are Apache Kafka's, use: kafka-metadata-quorum.sh add-controller")
		}
		if !errors.Is(err, kerr.RequestTimedOut) || ctx.Err() != nil {
			return admin.Failed(what, err, deref(resp.ErrorMessage), "")
		}
		if !told {
			a.note("%s", deref(resp.ErrorMessage))
		}
	}
}

func (a *app) quorumRemove() *cobra.Command {
	return a.leaf(leaf{
		use: "remove ID", short: "Take the vote from a controller: it is gone, its disk was replaced, or it is to go.",
		example: "ottla quorum remove 4",
		args:    cobra.ExactArgs(1), result: []VoterChange{},
		flags: a.changes,
		run: a.withNode(func(ctx context.Context, client *kgo.Client, id int32) error {
			s, err := a.ask(client).Quorum(ctx)
			if err != nil {
				return err
			}
			what := fmt.Sprintf("take the vote from controller %d", id)
			voters := slices.DeleteFunc(slices.Clone(s.Replicas), func(r admin.QuorumReplica) bool { return r.Role == "observer" })
			i := slices.IndexFunc(voters, func(r admin.QuorumReplica) bool { return r.ID == id })
			if i < 0 {
				return admin.Failed(what, errors.New("it does not vote"), "", "see: ottla quorum status")
			}
			a.note("of %s, %s decide without controller %d", plenty(len(voters), "voter"), number(len(voters)-1), id)
			agreed, err := a.confirm(what)
			if err != nil || !agreed {
				return err
			}
			req := kmsg.NewPtrRemoveRaftVoterRequest()
			req.VoterID = id
			if req.VoterDirectoryID, err = uuid.Parse(voters[i].DirectoryID); err != nil {
				return err
			}
			resp, err := req.RequestWith(ctx, client)
			if err != nil {
				return admin.Failed(what, err, "", "")
			}
			if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
				return admin.Failed(what, err, deref(resp.ErrorMessage), "")
			}
			return lines(a, []VoterChange{{id, voters[i].DirectoryID, false}}, VoterChange.line)
		}),
	})
}
