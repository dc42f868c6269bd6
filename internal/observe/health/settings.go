package health

import (
	"fmt"
	"net/url"
	"unicode/utf8"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// FaultySettings are stored settings that cannot work, or that would be refused today. An earlier
// release or Apache Kafka has accepted them, or the cluster has changed since.
type FaultySettings struct {
	DeadLetters []UnusableDeadLetterTopic // by group
	// Unpermitted are the dead-letter topics that the owner of a group's settings may not write.
	Unpermitted []Unpermitted
	// TableNames are the tables with the default name of a topic that their owner may not alter.
	TableNames []Unpermitted
}

// An UnusableDeadLetterTopic is one to which the brokers cannot write a share group's dead letters.
type UnusableDeadLetterTopic struct {
	Group string
	Why   error
}

// An Unpermitted is a group or a table whose owner lacks a permission on a topic.
type Unpermitted struct{ Name, Owner, Topic string }

// problems has one for each of the first groups whose dead letters cannot be written, and one for
// each other kind of fault.
func (s *FaultySettings) problems() (out []Problem) {
	others := 0
	for _, d := range s.DeadLetters {
		if len(out) == namesInAList || len(d.Group) > 255 || !utf8.ValidString(d.Group) {
			others++
			continue
		}
		out = append(out, Problem{Kind: DeadLetterTopic, Severity: Warning, Path: groupsPage + "/" + url.PathEscape(d.Group), subject: d.Group,
			What: fmt.Sprintf("Dead letters of group %s cannot be written", d.Group),
			Means: sentence(humanize.Truncate(d.Why.Error(), maxCause)) + " Failed jobs wait for that, and enough of them stop the queue. To keep them in a built-in topic instead, run `" +
				quote.Command("ottla config unset group", "", d.Group, "errors.deadletterqueue.topic.name") + "`."})
	}
	if others > 0 {
		out = append(out, Problem{Kind: DeadLetterTopic, Severity: Warning, Path: groupsPage, subject: OtherGroups,
			What:  fmt.Sprintf("Dead letters of %s cannot be written", humanize.Plural(others, "more group")),
			Means: "`ottla group describe` shows the cause for each group."})
	}
	if n := len(s.Unpermitted); n > 0 {
		out = append(out, Problem{Kind: BeyondPermissions, Severity: Warning, Path: groupsPage, subject: groupsPage,
			What: fmt.Sprintf("Dead letters of %s go to a topic that the owner may not write", humanize.Plural(n, "group")),
			Means: listUnpermitted(s.Unpermitted, "group %s of %s writes to %s") +
				" The letters are still written. Allow the owner WRITE on the topic, or give the group another one."})
	}
	if n := len(s.TableNames); n > 0 {
		out = append(out, Problem{Kind: BeyondPermissions, Severity: Warning, Path: tablesPage, subject: tablesPage,
			What: fmt.Sprintf("%s the default name of another owner's topic", humanize.PluralOf(n, "table has", "tables have")),
			Means: listUnpermitted(s.TableNames, "table %s of %s is named like topic %s") +
				" Queries for that topic's table get other rows. Delete the table, and create it with another --name."})
	}
	return out
}

// listUnpermitted returns a sentence about the first of all. format has the name, owner and topic.
func listUnpermitted(all []Unpermitted, format string) string {
	var clauses []string
	for _, u := range all[:min(len(all), namesInAList)] {
		clauses = append(clauses, fmt.Sprintf(format, quote.Words(humanize.Truncate(u.Name, maxSubject)), humanize.Truncate(u.Owner, maxSubject), u.Topic))
	}
	return sentence(list(clauses, len(all)))
}
