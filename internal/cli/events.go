package cli

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/audit/timeline"
)

// eventsFlags are the flags of `ottla events`.
type eventsFlags struct {
	filter             timeline.Filter
	node, since, until string
	kinds              []string
	limit              int
}

// defaultEvents is how many events are listed without --since and -n.
const defaultEvents = 50

func (a *app) events() *cobra.Command {
	var flags eventsFlags
	var set *pflag.FlagSet
	return a.leaf(leaf{
		use: "events", short: "Show what has happened in the cluster, and why: events and changes in one timeline.",
		example: "ottla events --since 12h\nottla events --node 2 -o wide\nottla events --group billing --kind rebalance\n" +
			"ottla events --since 2026-01-02T03:00:00Z --until 2026-01-02T03:20:00Z -o jsonl",
		result: []timeline.Event{},
		flags: func(f *pflag.FlagSet) {
			set = f
			f.StringVar(&flags.node, "node", "", "list only the events about the node with this `id`; * matches any")
			f.StringVar(&flags.filter.Topic, "topic", "", "list only the events about this `topic`; a final * matches any rest")
			f.StringVar(&flags.filter.Group, "group", "", "list only the events about this `group`; a final * matches any rest")
			f.StringSliceVar(&flags.kinds, "kind", nil, "list only these `kinds`: "+strings.Join(eventKinds(), ", "))
			f.StringVar(&flags.since, "since", "", "list all events from this `time` on, such as 2026-01-02T15:04:05Z, or 12h for twelve hours ago")
			f.StringVar(&flags.until, "until", "", "list events before this `time`")
			f.IntVarP(&flags.limit, "num", "n", defaultEvents, "`number` of the newest events to list; 0 lists all, which is the default with --since")
		},
		run: func(ctx context.Context, _ []string) error {
			filter, err := flags.parse(time.Now())
			if err != nil {
				return err
			}
			if flags.since != "" && !set.Changed("num") {
				flags.limit = 0
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			page, err := a.ask(client).Events(ctx, filter, flags.limit)
			if err != nil {
				return err
			}
			if page.Partial {
				a.note("no active controller has responded with events; these are the ones that one node knows")
			}
			if page.More {
				a.note("there are older events; -n 0 lists all")
			}
			slices.Reverse(page.Events) // as in a log
			return eventsListing().show(a, page.Events)
		},
	})
}

func eventKinds() (names []string) {
	for _, kind := range timeline.Kinds {
		names = append(names, string(kind))
	}
	return names
}

// parse returns the filter that the flags describe.
func (f eventsFlags) parse(now time.Time) (_ timeline.Filter, err error) {
	if f.limit < 0 {
		return f.filter, usagef("-n %d: specify a number of events, or 0 for all", f.limit)
	}
	switch id, err := strconv.ParseUint(f.node, 10, 31); {
	case f.node == "*":
		f.filter.Node = new(timeline.AnyNode)
	case err == nil:
		f.filter.Node = new(int32(id))
	case f.node != "":
		return f.filter, usagef("--node %s: specify the id of a node, or *", f.node)
	}
	for _, kind := range f.kinds {
		if err := oneOf("--kind", kind, eventKinds()); err != nil {
			return f.filter, err
		}
		f.filter.Kinds = append(f.filter.Kinds, timeline.Kind(kind))
	}
	f.filter.Since, f.filter.Until, err = parseSinceUntil(f.since, f.until, now)
	return f.filter, err
}

func eventsListing() listing[timeline.Event] {
	return listing[timeline.Event]{
		columns: []column[timeline.Event]{
			{title: "TIME", cell: func(e timeline.Event) string { return e.Time.Local().Format(time.DateTime) }},
			{title: "SEVERITY", cell: func(e timeline.Event) string { return string(e.Severity) }},
			{title: "KIND", wide: true, cell: func(e timeline.Event) string { return string(e.Kind) }},
			{title: "CAUSE", wide: true, cell: func(e timeline.Event) string { return orDash(e.Cause) }},
			{title: "RECORDED BY", wide: true, right: true, cell: func(e timeline.Event) string { return number(e.RecordedBy) }},
			{title: "EVENT", cell: func(e timeline.Event) string {
				if facts := e.Facts(); facts != "" {
					return e.Summary + " (" + facts + ")"
				}
				return e.Summary
			}},
			{title: "DETAILS", wide: true, cell: func(e timeline.Event) string { return orDash(e.Details) }},
		},
		name:  func(e timeline.Event) string { return string(e.Kind) },
		empty: "no event that you may see matches",
	}
}
