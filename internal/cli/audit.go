package cli

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/audit"
)

// auditFlags are the flags of `ottla audit`.
type auditFlags struct {
	filter             audit.Filter
	kind, since, until string
	limit              int
}

func (a *app) auditTrail() *cobra.Command {
	var flags auditFlags
	return a.leaf(leaf{
		use: "audit", short: "Show who has changed what in the cluster, and who has signed in to the console.",
		example: "ottla audit\nottla audit --topic shop.orders -o wide\nottla audit --user vera --since 7d\nottla audit --type acl -n 0 -o jsonl\nottla audit --sign-ins",
		result:  []audit.Entry{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&flags.filter.User, "user", "", "list only the entries of this `user`; a final * matches any rest")
			f.StringVar(&flags.filter.Resource, "resource", "", "list only the resources with this `name`; a final * matches any rest")
			f.StringVar(&flags.filter.Search, "search", "", "list only the resources that have this `text` in their name, in upper or lower case")
			f.StringVar(&flags.filter.Action, "action", "", "list only this `action`, such as create, alter or delete")
			f.StringVar(&flags.filter.Topic, "topic", "", "list only this `topic`, with its ACLs, subjects and tables; a final * matches any rest")
			f.StringVar(&flags.kind, "type", "", "list only resources of this `type`: "+strings.Join(auditTypes(), ", "))
			f.StringVar(&flags.since, "since", "", "list entries from this `time` on, such as 2026-01-02T15:04:05Z, or 7d for seven days ago")
			f.StringVar(&flags.until, "until", "", "list entries before this `time`")
			f.BoolVar(&flags.filter.SignIns, "sign-ins", false, "list sign-ins, their refusals and sign-outs instead of changes")
			f.IntVarP(&flags.limit, "num", "n", 50, "`number` of the newest entries to list; 0 lists all")
		},
		run: func(ctx context.Context, _ []string) error {
			filter, err := flags.parse(time.Now())
			if err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			page, err := a.ask(client).Audit(ctx, filter, flags.limit)
			if err != nil {
				return err
			}
			if page.More {
				a.note("there are older entries; -n 0 lists all")
			}
			slices.Reverse(page.Entries) // as in a log
			return auditListing(a.format == "wide").show(a, page.Entries)
		},
	})
}

func auditTypes() (names []string) {
	for _, t := range audit.Types {
		names = append(names, string(t))
	}
	return names
}

// parse returns the filter that the flags describe.
func (f auditFlags) parse(now time.Time) (_ audit.Filter, err error) {
	if f.limit < 0 {
		return f.filter, usagef("-n %d: specify a number of entries, or 0 for all", f.limit)
	}
	if f.filter.Type = audit.Type(f.kind); f.kind != "" {
		err = oneOf("--type", f.kind, auditTypes())
	}
	if err == nil {
		f.filter.Since, f.filter.Until, err = parseSinceUntil(f.since, f.until, now)
	}
	return f.filter, err
}

// parseSinceUntil returns the times of the flags --since and --until. One that is empty is zero.
func parseSinceUntil(since, until string, now time.Time) (from, to time.Time, err error) {
	moment := func(text string) time.Time {
		if text == "" {
			return time.Time{}
		}
		ms, invalid := parseTime(text, now)
		err = cmp.Or(err, invalid)
		return time.UnixMilli(ms)
	}
	from, to = moment(since), moment(until)
	if err == nil && until != "" && to.Before(from) {
		err = usagef("--until %s is before --since %s", until, since)
	}
	return from, to, err
}

func auditListing(wide bool) listing[audit.Entry] {
	changes := audit.BriefChanges
	if wide {
		changes = math.MaxInt
	}
	return listing[audit.Entry]{
		columns: []column[audit.Entry]{
			{title: "TIME", cell: func(e audit.Entry) string { return e.Time.Local().Format(time.DateTime) }},
			{title: "USER", cell: func(e audit.Entry) string { return orDash(strings.TrimPrefix(e.Principal, "User:")) }},
			{title: "ADDRESS", cell: func(e audit.Entry) string { return orDash(e.Address) }},
			{title: "CLIENT ID", wide: true, cell: func(e audit.Entry) string { return orDash(e.ClientID) }},
			{title: "NODE", wide: true, right: true, cell: func(e audit.Entry) string { return number(e.Node) }},
			{title: "ACTION", cell: func(e audit.Entry) string {
				if e.Unconfirmed {
					return e.Action + " (unconfirmed)"
				}
				return e.Action
			}},
			{title: "RESOURCE", cell: func(e audit.Entry) string { return strings.TrimSpace(string(e.Type) + " " + e.Resource) }},
			{title: "CHANGES", cell: func(e audit.Entry) string { return orDash(e.ChangesText(changes)) }},
		},
		name:  func(e audit.Entry) string { return e.Resource },
		empty: "no entry that you may see matches",
	}
}
