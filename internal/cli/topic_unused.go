package cli

import (
	"fmt"
	"strconv"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/config"
)

var unusedListing = listing[admin.Topic]{
	columns: []column[admin.Topic]{
		{title: "NAME", cell: func(t admin.Topic) string { return t.Name }},
		{title: "PARTITIONS", right: true, cell: func(t admin.Topic) string { return number(t.Partitions) }},
		{title: "ON DISK", right: true, cell: func(t admin.Topic) string { return sizeOrDash(t.Bytes) }},
		{title: "REMOTE", right: true, cell: func(t admin.Topic) string { return humanize.Bytes(t.RemoteBytes) }},
		{title: "LAST WRITE", right: true, cell: func(t admin.Topic) string { return lastUse(t.LastWrite, t.WatchedSince) }},
		{title: "LAST READ", right: true, cell: func(t admin.Topic) string { return lastUse(t.LastRead, t.WatchedSince) }},
	},
	name:  func(t admin.Topic) string { return t.Name },
	empty: "no topic is known to be unused",
}

// lastUse formats a topic's last write or read. One that precedes the watch may not be the last.
func lastUse(last, watchedSince *time.Time) string {
	ago := func(t *time.Time) string {
		return humanize.CompactDuration(max(time.Since(*t), 0).Truncate(time.Second))
	}
	switch {
	case watchedSince == nil && last == nil:
		return "unknown"
	case watchedSince == nil:
		return "at most " + ago(last) + " ago"
	case last == nil || last.Before(*watchedSince):
		return "none in " + ago(watchedSince)
	}
	return ago(last) + " ago"
}

// parseUnused returns the duration of --unused, or 0 if the flag is empty.
func parseUnused(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	const century = 100 * 365 * 24 * time.Hour
	ms, err := config.ParseMilliseconds(text)
	if _, bare := strconv.Atoi(text); err != nil || ms <= 0 || ms > century.Milliseconds() || bare == nil { // 30 would be 30 ms, and list all topics
		return 0, usagef("--unused %s: write a duration with its unit, such as 12h or 30d", text)
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// showUnused lists the topics that have had no write and no read for a time. It leaves out those of
// which that is unknown, and counts them in a note.
func (a *app) showUnused(c *admin.Cluster, topics []admin.Topic, quiet time.Duration) error {
	if err := c.WhyUseIsUnknown(); err != nil {
		return fmt.Errorf("cannot tell which topics are unused: %w (see: ottla cluster health)", err)
	}
	var unused []admin.Topic
	unknown, since := 0, time.Now().Add(-quiet)
	for _, t := range topics {
		switch is, known := t.Unused(since); {
		case is:
			unused = append(unused, t)
		case !known:
			unknown++
		}
	}
	if unknown > 0 {
		a.note("%s left out, whose use has been recorded for less than %s (see: ottla topic list -o wide)",
			humanize.PluralOf(unknown, "topic is", "topics are"), humanize.ExactMillis(quiet.Milliseconds()))
	}
	return unusedListing.show(a, unused)
}
