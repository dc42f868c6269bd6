package pages

import (
	"fmt"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/observe/grouplag"
	"ottla/internal/observe/health"
)

// An Answer is the sentence with which a page begins: how that is which the page is about.
type Answer struct {
	Severity health.Severity `json:"severity" doc:"critical or warning; empty if all is well"`
	Text     string          `json:"text"`
}

func isBehind(age *float64) bool { return seconds(age) > health.BehindAfter.Seconds() }

// seconds returns an age, or -1 if it is unknown.
func seconds(age *float64) float64 {
	if age == nil {
		return -1
	}
	return *age
}

func summary(s admin.ClusterStatus) string {
	serving := humanize.Plural(s.Brokers-s.Unresponsive, "broker") // without a quorum, no broker is fenced
	there := fmt.Sprintf("%s in service, %s.", serving, humanize.Plural(s.Topics, "topic"))
	switch {
	case s.Topics == 0:
		return serving + " in service, and no topics yet."
	case s.Offline > 0:
		return fmt.Sprintf("%s %d of %s cannot be read or written: no leader.", there, s.Offline, humanize.Plural(s.Partitions, "partition"))
	case s.UnderReplicated > 0:
		return fmt.Sprintf("%s Each partition has a leader; in %d of %d, not all replicas are in sync.", there, s.UnderReplicated, s.Partitions)
	}
	return there + " Each partition has a leader and all its replicas in sync" + exceptMoves(s.Reassigning)
}

// exceptMoves ends the sentence that all replicas are in sync.
func exceptMoves(partitions int) string {
	if partitions == 0 {
		return "."
	}
	return fmt.Sprintf(", except for those that a reassignment is adding to %s.", humanize.Plural(partitions, "partition"))
}

func aboutTopics(topics []admin.Topic) Answer {
	var offline, missing []string
	moving := 0
	own, users := only(topics, func(t admin.Topic) bool { return t.Internal }), only(topics, func(t admin.Topic) bool { return !t.Internal })
	for _, t := range append(users, own...) {
		moving += t.Reassigning
		switch {
		case t.Offline > 0:
			offline = append(offline, t.Name)
		case t.UnderReplicated > 0:
			missing = append(missing, t.Name)
		}
	}
	switch {
	case len(topics) == 0:
		return Answer{Text: "There are no topics yet."}
	case len(offline) > 0:
		return Answer{health.Critical, fmt.Sprintf("Parts of %s cannot be read or written.", list(offline))}
	case len(missing) > 0:
		return Answer{health.Warning, fmt.Sprintf("Every partition has a leader. Replicas of %s are not in sync.", list(missing))}
	}
	return Answer{Text: "Every partition has a leader, and all replicas are in sync" + exceptMoves(moving)}
}

func aboutTopic(t admin.TopicDetail) Answer {
	var offline, refusing, missing, moving int
	lacking := map[int32]bool{}
	for _, p := range t.Partitions {
		switch p.State() {
		case "offline", "silent":
			offline++
		case "under-min-isr":
			refusing++
		case "under-replicated", "at-min-isr":
			missing++
		case "reassigning":
			moving++
		}
		for _, b := range p.OutOfSync() {
			lacking[b] = true
		}
	}
	of := humanize.Plural(len(t.Partitions), "partition")
	switch {
	case offline > 0:
		return Answer{health.Critical, fmt.Sprintf("%d of %s cannot be read or written: no leader responds.%s", offline, of, brokersThat(lacking))}
	case refusing > 0:
		return Answer{health.Critical, fmt.Sprintf("%d of %s %s writes with acks=all: too few replicas are in sync.%s", refusing, of, humanize.Word(refusing, "refuses", "refuse"), brokersThat(lacking))}
	case missing > 0:
		return Answer{health.Warning, fmt.Sprintf("The topic is available. %d of %s %s an in-sync replica.%s", missing, of, humanize.Word(missing, "lacks", "lack"), brokersThat(lacking))}
	}
	return Answer{Text: "Every replica is in sync" + exceptMoves(moving)}
}

// brokersThat names the brokers whose replicas are not in sync. It is empty, or a sentence behind a
// blank.
func brokersThat(lack map[int32]bool) string {
	if len(lack) == 0 {
		return ""
	}
	var ids []int32
	for id := range lack {
		ids = append(ids, id)
	}
	return fmt.Sprintf(" Not in sync: %s.", brokers(ids))
}

// aboutGroups is told if there may be more groups, of brokers that do not answer.
func aboutGroups(groups []Group, missing bool) Answer {
	var behind, trailing []string
	unknown, uncommitted := 0, 0
	for _, g := range groups {
		switch {
		case g.Behind || g.Trend == Growing:
			behind = append(behind, g.Name+" "+lagInWords(g.Backlog, g.Trend))
		case g.LagSeconds != nil && !isCurrent(g.LagSeconds) && g.Trend != Steady:
			trailing = append(trailing, g.Name+" "+lagInWords(g.Backlog, g.Trend))
		}
		switch {
		case g.LagSeconds != nil || g.Lag == 0 || len(g.Topics) == 0:
		case g.Lag < 0 && g.lacksOnlyCommits:
			uncommitted++
		default:
			unknown++
		}
	}
	switch {
	case len(behind) > 0:
		return Answer{health.Warning, list(behind) + "."}
	case missing:
		return Answer{health.Warning, "Groups of brokers that do not respond are missing from this list."}
	case len(groups) == 0:
		return Answer{Text: "There are no groups yet."}
	case unknown > 0:
		return Answer{health.Warning, fmt.Sprintf("It is unknown how far %s %s behind.", humanize.Plural(unknown, "group"), humanize.Word(unknown, "is", "are"))}
	case len(trailing) > 0:
		return Answer{Text: list(trailing) + "."}
	case uncommitted > 0:
		return Answer{Text: fmt.Sprintf("No group is known to be behind. The lag of %s is unknown, since offsets were not committed.", humanize.Plural(uncommitted, "group"))}
	}
	return Answer{Text: "All groups keep up."}
}

// ageInWords returns the age of a backlog, which must be known.
func ageInWords(b admin.Backlog) string {
	return humanize.Estimate(humanize.Duration(toDuration(*b.LagSeconds, time.Second)), b.LagEstimated)
}

// lagInWords returns the predicate of a sentence about a group whose age is known.
func lagInWords(b admin.Backlog, trend Trend) string {
	duration := ageInWords(b)
	switch trend {
	case Growing:
		return "is falling behind (" + duration + " so far)"
	case Shrinking:
		return "is catching up (" + duration + " behind)"
	}
	return "is " + duration + " behind"
}

func aboutGroup(g admin.GroupDetail, stuck []health.Stuck, trend Trend) Answer {
	late, unknown, unattended, waitsLong := 0, 0, 0, false
	for _, p := range g.Partitions {
		waitsLong = waitsLong || p.WaitsFor != nil && p.WaitsFor.OpenSeconds >= health.WaitsAfter.Seconds()
		if isBehind(p.LagSeconds) {
			late++
		}
		if p.Unattended {
			unattended++
		}
		if p.Lag < 0 && (p.Committed != grouplag.NoCommit || p.End < 0) { // a quiet partition may never get a commit
			unknown++
		}
	}
	switch {
	case g.State == "NotReady" && len(g.MissingTopics) > 0:
		return Answer{health.Warning, fmt.Sprintf("The group cannot run: topic %s is missing.", g.MissingTopics[0])}
	case g.State == "NotReady":
		return Answer{health.Warning, "The group cannot run with its topics as they are. The application's log says why."}
	case g.ReplaysOf != "":
		return Answer{Text: fmt.Sprintf("The group only holds the progress of the replays of %s.", g.ReplaysOf)}
	case len(g.Partitions) == 0:
		return Answer{Text: "The group reads nothing yet."}
	case g.Lag == 0 && unknown == 0:
		return Answer{Text: "The group has no lag."}
	case g.Lag < 0 && unknown == 0 && unattended > 0:
		return Answer{Text: fmt.Sprintf("The group's lag is unknown: it has no members, and no offset in %d of %s, where there are records.",
			unattended, humanize.Plural(len(g.Partitions), "partition"))}
	case g.Lag < 0 && unknown == 0:
		return Answer{Text: "The group has committed no offset yet, so its lag is unknown."}
	case g.LagSeconds == nil:
		return Answer{health.Warning, "The group's lag is unknown."}
	case waitsLong:
		return Answer{health.Warning, "The group " + g.WaitInWords() + "."}
	case len(stuck) > 0:
		first := stuck[0]
		text := fmt.Sprintf("The group is %s behind. In partition %d of %s it does not get past offset %d", ageInWords(g.Backlog), first.Partition, first.Topic, first.Committed)
		if more := len(stuck) - 1; more > 0 {
			text += fmt.Sprintf(", and it is stuck in %s", humanize.Plural(more, "other partition"))
		}
		return Answer{health.Warning, text + "."}
	case (late > 0 || trend == Growing) && len(g.Members) == 0:
		return Answer{health.Warning, fmt.Sprintf("The group is %s behind, and has no members.", ageInWords(g.Backlog))}
	case trend == Growing:
		return Answer{health.Warning, "The group " + lagInWords(g.Backlog, trend) + ": it reads less than is written."}
	case late > 0:
		return Answer{health.Warning, fmt.Sprintf("The group %s, in %d of %s.", lagInWords(g.Backlog, trend), late, humanize.Plural(len(g.Partitions), "partition"))}
	case unknown > 0:
		return Answer{health.Warning, fmt.Sprintf("The group's lag is unknown in %d of %s.", unknown, humanize.Plural(len(g.Partitions), "partition"))}
	case trend != Steady && !isCurrent(g.LagSeconds):
		return Answer{Text: "The group " + lagInWords(g.Backlog, trend) + "."}
	}
	return Answer{Text: fmt.Sprintf("The group keeps up: %s behind.", ageInWords(g.Backlog))}
}

func aboutBrokers(rows []admin.Broker) Answer {
	var out, missing []int32
	for _, b := range rows {
		switch {
		case b.State != "up":
			out = append(out, b.ID)
		case b.OutOfSync > 0:
			missing = append(missing, b.ID)
		}
	}
	switch {
	case len(out) > 0:
		return Answer{health.Critical, fmt.Sprintf("%d of %s %s in service. Out of service: %s.", len(rows)-len(out), humanize.Plural(len(rows), "broker"), humanize.Word(len(rows)-len(out), "is", "are"), brokers(out))}
	case len(missing) > 0:
		return Answer{health.Warning, fmt.Sprintf("All brokers are in service. Replicas are not in sync on %s.", brokers(missing))}
	case len(rows) == 1:
		return Answer{Text: "The only broker is in service."}
	}
	return Answer{Text: fmt.Sprintf("All %d brokers are in service.", len(rows))}
}

func aboutSettings(settings []Setting, silent []int32) Answer {
	set := 0
	for _, s := range settings {
		if s.Source != "default" {
			set++
		}
	}
	a := Answer{Text: fmt.Sprintf("%s %s set, the others have their defaults.", humanize.Plural(set, "setting"), humanize.Word(set, "is", "are"))}
	if len(silent) > 0 {
		a.Severity = health.Warning
		a.Text += fmt.Sprintf(" No response from %s.", brokers(silent))
	}
	return a
}
