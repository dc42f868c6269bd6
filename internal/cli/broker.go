package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

func (a *app) brokers() *cobra.Command {
	return plural(group("broker", "Brokers: list, describe, check readiness, drain and remove (decommission).", a.brokerList(), a.brokerDescribe(), a.brokerReady(), a.brokerDrain(), a.brokerRemove()))
}

var brokerListing = listing[admin.Broker]{
	columns: []column[admin.Broker]{
		{title: "ID", right: true, cell: func(b admin.Broker) string { return number(b.ID) }},
		{title: "ADDRESS", cell: func(b admin.Broker) string { return fmt.Sprintf("%s:%d", b.Host, b.Port) }},
		{title: "RACK", cell: func(b admin.Broker) string { return orDash(b.Rack) }},
		{title: "STATE", cell: shownState},
		{title: "LEADERS", right: true, cell: func(b admin.Broker) string { return humanize.Count(b.Leaders) }},
		{title: "REPLICAS", right: true, cell: func(b admin.Broker) string { return humanize.Count(b.Replicas) }},
		{title: "OUT OF SYNC", right: true, cell: func(b admin.Broker) string { return humanize.Count(b.OutOfSync) }},
		{title: "LAG", right: true, cell: func(b admin.Broker) string { return offset(b.Lag) }},
		{title: "SIZE", right: true, cell: func(b admin.Broker) string { return sizeOrDash(b.Bytes) }},
		{title: "FREE", right: true, cell: func(b admin.Broker) string { return sizeOrDash(b.FreeBytes) }},
		{title: "VERSION", cell: func(b admin.Broker) string { return orDash(b.Version) }},
		{title: "UPTIME", right: true, cell: uptime},
		{title: "FULL IN", right: true, cell: func(b admin.Broker) string { return fullIn(b.Dirs...) }},
		{title: "CONTROLLER", wide: true, cell: func(b admin.Broker) string { return strconv.FormatBool(b.Controller) }},
	},
	name: func(b admin.Broker) string { return number(b.ID) },
}

// uptime formats a broker's uptime in at most two units, without blanks: 45s, 3m20s, 2d5h.
func uptime(b admin.Broker) string {
	const minute, hour, day = 60, 60 * 60, 24 * 60 * 60
	switch s := b.UptimeSeconds; {
	case s < 0:
		return "-"
	case s < minute:
		return fmt.Sprintf("%ds", s)
	case s < hour:
		return fmt.Sprintf("%dm%ds", s/minute, s%minute)
	case s < day:
		return fmt.Sprintf("%dh%dm", s/hour, s%hour/minute)
	default:
		return fmt.Sprintf("%dd%dh", s/day, s%day/hour)
	}
}

// fullIn formats when the first of some log directories will be full.
func fullIn(dirs ...admin.LogDir) string {
	var seconds []int64
	for _, d := range dirs {
		if d.Outlook == admin.Filling {
			seconds = append(seconds, *d.FullInSeconds)
		}
	}
	switch {
	case len(seconds) > 0:
		return humanize.CompactDuration(time.Duration(slices.Min(seconds)) * time.Second)
	case len(dirs) == 0 || slices.ContainsFunc(dirs, func(d admin.LogDir) bool { return d.Outlook != admin.Stable }):
		return "-"
	}
	return admin.Stable
}

// shownState is the state for people. To them it matters that a broker gets no new replicas.
func shownState(b admin.Broker) string {
	if b.State == "up" && b.Cordoned() {
		return "cordoned"
	}
	return b.State
}

// brokerRows lists the brokers, and tells people if that may be out of date.
func (a *app) brokerRows(ctx context.Context, client *kgo.Client) ([]admin.Broker, error) {
	c := a.ask(client)
	rows, err := c.Brokers(ctx)
	a.noteAge(c)
	return rows, err
}

func (a *app) brokerList() *cobra.Command {
	return a.leaf(leaf{
		use: "list", short: "List brokers with their load, free space, time until a disk is full, version and uptime.",
		example: "ottla broker list\nottla broker list -o json", result: []admin.Broker{},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, _ []string) error {
			rows, err := a.brokerRows(ctx, client)
			if err != nil {
				return err
			}
			return brokerListing.show(a, rows)
		}),
	})
}

var dirListing = listing[admin.LogDir]{
	columns: []column[admin.LogDir]{
		{title: "LOG DIRECTORY", cell: func(d admin.LogDir) string { return d.Path }},
		{title: "PARTITIONS", right: true, cell: func(d admin.LogDir) string { return humanize.Count(d.Partitions) }},
		{title: "SIZE", right: true, cell: func(d admin.LogDir) string { return sizeOrDash(d.Bytes) }},
		{title: "FREE", right: true, cell: func(d admin.LogDir) string { return sizeOrDash(d.FreeBytes) }},
		{title: "FULL IN", right: true, cell: func(d admin.LogDir) string { return fullIn(d) }},
		{title: "STATE", cell: func(d admin.LogDir) string {
			switch {
			case d.Error != "":
				return d.Error
			case d.Cordoned:
				return "cordoned"
			}
			return "ok"
		}},
	},
}

// nodeID reads an argument that is a node id.
func nodeID(arg string) (int32, error) {
	id, err := strconv.ParseInt(arg, 10, 32)
	if err != nil || id < 0 {
		return 0, usagef("%s is not a node id: write a number (see: ottla broker list)", arg)
	}
	return int32(id), nil
}

// withNode makes the run function of a command whose argument is the id of a node.
func (a *app) withNode(run func(ctx context.Context, client *kgo.Client, id int32) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		id, err := nodeID(args[0])
		if err != nil {
			return err
		}
		client, err := a.dial(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		return run(ctx, client, id)
	}
}

func (a *app) brokerDescribe() *cobra.Command {
	return a.leaf(leaf{
		use: "describe ID", short: "Describe a broker and its log directories.",
		example: "ottla broker describe 1\nottla broker describe 1 -o json", args: cobra.ExactArgs(1), complete: a.completeBrokers, result: admin.Broker{},
		run: a.withNode(func(ctx context.Context, client *kgo.Client, id int32) error {
			rows, err := a.brokerRows(ctx, client)
			if err != nil {
				return err
			}
			i := slices.IndexFunc(rows, func(b admin.Broker) bool { return b.ID == id })
			if i < 0 {
				return admin.Failed("broker "+number(id), kerr.ResourceNotFound, "", "see: ottla broker list")
			}
			b := rows[i]
			return a.showOne(b, number(id), func(w io.Writer) {
				fmt.Fprintf(w, "broker %d  %s:%d  rack %s  %s  leads %d of %d replicas, %d out of sync\n", b.ID, b.Host, b.Port, orDash(b.Rack), shownState(b), b.Leaders, b.Replicas, b.OutOfSync)
				if b.Version != "" {
					fmt.Fprintf(w, "version %s  up %s\n", b.Version, uptime(b))
				}
				dirListing.table(w, b.Dirs, a.format == "wide")
			})
		}),
	})
}
