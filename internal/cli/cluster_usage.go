package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/history"
)

// usageOrders are the values of --sort.
var usageOrders = map[string]func(admin.ClientRates) float64{
	"load":      admin.ClientRates.Weight,
	"produced":  func(r admin.ClientRates) float64 { return r.Produced },
	"fetched":   func(r admin.ClientRates) float64 { return r.Fetched },
	"requests":  func(r admin.ClientRates) float64 { return r.Requests },
	"throttled": func(r admin.ClientRates) float64 { return r.Throttled },
}

const usageOrderNames = "load, produced, fetched, requests or throttled"

// A usageFilter has the flags that choose the rows of `cluster usage`.
type usageFilter struct {
	user, order string
	top         int
}

func (f usageFilter) hides(user string) bool {
	return f.user != "" && user != strings.TrimPrefix(f.user, "User:")
}

func (f usageFilter) apply(rows []admin.ClientRates) []admin.ClientRates {
	rows = slices.DeleteFunc(rows, func(r admin.ClientRates) bool { return f.hides(r.User) })
	by := usageOrders[f.order]
	slices.SortStableFunc(rows, func(a, b admin.ClientRates) int { return cmp.Compare(by(b), by(a)) })
	return topRows(rows, f.top)
}

// topRows returns the first n rows, or all if n is 0.
func topRows[T any](rows []T, n int) []T { return rows[:min(len(rows), cmp.Or(n, len(rows)))] }

func (a *app) clusterUsage() *cobra.Command {
	var filter usageFilter
	var prefixes []string
	var last string
	return a.leaf(leaf{
		use: "usage", short: "Show who loads the cluster: traffic by user, client id and rack, and bytes by topic prefix, now or over the last day or week.",
		example: "ottla cluster usage\nottla cluster usage --user shop --sort requests\nottla cluster usage --last week\nottla cluster usage --prefix shop.eu.,shop.us. --top 0 -o json", result: admin.Usage{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&filter.user, "user", "", "list only this `user` and its clients")
			f.StringVar(&filter.order, "sort", "load", "`order` of users and clients: "+usageOrderNames)
			f.IntVar(&filter.top, "top", 10, "`number` of rows in each list; 0 shows all")
			f.StringVar(&last, "last", "", "`period` to sum over: hour, day or week (default: the present rates)")
			f.StringSliceVar(&prefixes, "prefix", nil, "`prefixes` to sum topics by, instead of the first part of their names")
		},
		run: func(ctx context.Context, _ []string) error {
			_, isSpan := history.ParseSpan(last)
			switch {
			case last != "" && !isSpan:
				return usagef("--last %s: choose hour, day or week", last)
			case usageOrders[filter.order] == nil:
				return usagef("--sort %s: choose %s", filter.order, usageOrderNames)
			case filter.top < 0:
				return usagef("--top %d: specify a number of rows, or 0 for all", filter.top)
			}
			u, err := a.askUsage(ctx, prefixes, last)
			if err != nil {
				return err
			}
			for _, id := range u.Missing {
				a.note("the load of broker %d is missing: it does not respond, or runs Apache Kafka", id)
			}
			if u.OnlyUser != "" {
				a.note("this is the load of %s; that of others, and sizes, need the permission DESCRIBE on the cluster", u.OnlyUser)
			}
			u.Users, u.Clients, u.Prefixes = filter.apply(u.Users), filter.apply(u.Clients), topRows(u.Prefixes, filter.top)
			u.Legacy = slices.DeleteFunc(u.Legacy, func(l admin.LegacyUse) bool { return filter.hides(l.User) })
			if a.format == "name" {
				return lines(a, u.Users, func(r admin.ClientRates) (string, string) { return r.User, r.User })
			}
			return a.showOne(u, "", func(w io.Writer) { writeUsage(w, u) })
		},
	})
}

func (a *app) askUsage(ctx context.Context, prefixes []string, last string) (u admin.Usage, err error) {
	client, err := a.dial(ctx)
	if err != nil {
		return u, err
	}
	defer client.Close()
	if span, ok := history.ParseSpan(last); ok {
		u, err = a.ask(client).UsageOver(ctx, span)
	} else {
		u, err = a.ask(client).Usage(ctx)
	}
	if err != nil {
		return u, err
	}
	details, err := a.matchTopics(ctx, a.adminOf(client), nil, false, true)
	if err != nil {
		return u, err
	}
	topics := admin.TopicsWithoutSizes(details)
	if u.OnlyUser == "" {
		topics, err = a.ask(client).Topics(ctx, details)
	}
	return u.WithPrefixes(topics, prefixes, func(string) bool { return true }), err // the brokers have left out the rest
}

// writeLegacyUses lists all uses, whatever --top says: each would stop a migration to Apache Kafka.
func writeLegacyUses(w io.Writer, uses []admin.LegacyUse) {
	if len(uses) == 0 {
		return
	}
	cells := [][]string{{"USER", "CLIENT ID", "USES WHAT KAFKA 4 LACKS", "REQUESTS", "LAST"}}
	for _, l := range uses {
		cells = append(cells, []string{l.User, orDash(l.ClientID), l.Uses, humanize.Count(l.Requests), humanize.Duration(max(0, time.Since(l.Last))) + " ago"})
	}
	fmt.Fprintln(w)
	writeTable(w, cells, []bool{false, false, false, true, true})
}

func writeUsage(w io.Writer, u admin.Usage) {
	rate := func(bytes float64) string { return humanize.Bytes(bytes) + "/s" }
	load := func(r admin.ClientRates) []string {
		return []string{fmt.Sprintf("%.1f/s", r.Requests), fmt.Sprintf("%.0f ms/s", 1000*r.Throttled)}
	}
	if u.Seconds > 0 {
		duration := func(seconds float64) string { return humanize.Duration(time.Duration(seconds * float64(time.Second))) }
		fmt.Fprintf(w, "totals of the last %s; sizes are those of now\n", duration(u.Seconds))
		fmt.Fprintln(w)
		rate = func(bytes float64) string { return humanize.Bytes(bytes * u.Seconds) }
		load = func(r admin.ClientRates) []string {
			return []string{humanize.Count(int64(math.Round(r.Requests * u.Seconds))), duration(r.Throttled * u.Seconds)}
		}
	}
	figures := func(r admin.ClientRates, names ...string) []string {
		return slices.Concat(names, []string{rate(r.Produced), rate(r.Fetched), rate(r.OtherRack)}, load(r))
	}
	titles := []string{"PRODUCED", "FETCHED", "CROSS-RACK", "REQUESTS", "THROTTLED"}
	right := []bool{false, false, true, true, true, true, true}

	cells := [][]string{append([]string{"USER"}, titles...)}
	for _, r := range u.Users {
		cells = append(cells, figures(r, r.User))
	}
	writeTable(w, cells, right[1:])

	cells = [][]string{append([]string{"USER", "CLIENT ID"}, titles...)}
	for _, r := range u.Clients {
		cells = append(cells, figures(r, r.User, orDash(r.ClientID)))
	}
	if u.Seconds == 0 { // the history has no client ids
		fmt.Fprintln(w)
		writeTable(w, cells, right)
	}

	writeLegacyUses(w, u.Legacy)

	cells = [][]string{{"PREFIX", "TOPICS", "PARTITIONS", "ON DISK", "REMOTE", "PRODUCED", "FETCHED"}}
	for _, p := range u.Prefixes {
		onDisk, remote, produced, fetched := humanize.Bytes(p.Bytes), humanize.Bytes(p.RemoteBytes), rate(p.Produced), rate(p.Fetched)
		if u.OnlyUser != "" {
			onDisk, remote = "-", "-"
		}
		if u.OnlyUser != "" && u.Seconds == 0 {
			produced, fetched = "-", "-"
		}
		cells = append(cells, []string{p.Prefix, number(p.Topics), number(p.Partitions), onDisk, remote, produced, fetched})
	}
	fmt.Fprintln(w)
	writeTable(w, cells, append(right[1:], true))

	if u.OnlyUser != "" {
		return
	}
	fmt.Fprintln(w)
	writeTable(w, [][]string{
		{"FETCHED BY", "SAME RACK", "OTHER RACK", "UNKNOWN"},
		{"consumers", rate(u.Consumers.Same), rate(u.Consumers.Other), rate(u.Consumers.Unknown)},
		{"followers", rate(u.Followers.Same), rate(u.Followers.Other), rate(u.Followers.Unknown)},
	}, right[1:])
}
