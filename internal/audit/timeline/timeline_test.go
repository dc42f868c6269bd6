package timeline

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ottla/internal/audit"
	"ottla/internal/auth"
)

func TestShownTo(t *testing.T) {
	both := []Topic{{"pay.in", 2}, {"shop.orders", 3}}
	own, other := both[1:], both[:1]
	team := func(_ auth.Operation, _ auth.ResourceType, name string) bool { return strings.HasPrefix(name, "shop.") }
	readers := []Reader{
		{May: team},
		{May: func(op auth.Operation, r auth.ResourceType, name string) bool {
			return r == auth.Cluster || team(op, r, name)
		}},
		{May: func(auth.Operation, auth.ResourceType, string) bool { return true }, SeesAll: true},
	}
	for name, test := range map[string]struct {
		event Event
		want  [3]string // partitions and details, for the team, the team with the cluster, and an administrator
	}{
		"a node":                {Event{}, [3]string{"", "0", "0 details"}},
		"topics of two teams":   {Event{Topics: both}, [3]string{"3", "3", "5 details"}},
		"another team's topic":  {Event{Topics: other}, [3]string{"", "0", "2 details"}},
		"its own problem":       {Event{Topics: own, Problem: "p"}, [3]string{"3 details", "3 details", "3 details"}},
		"a shared problem":      {Event{Topics: both, Problem: "p"}, [3]string{"", "3", "5 details"}},
		"omitted topics":        {Event{Topics: own, OmittedTopics: 1}, [3]string{"3", "3", "3 details"}},
		"its own group":         {Event{Group: "shop.g", Topics: both}, [3]string{"3", "3", "5 details"}},
		"another team's group":  {Event{Group: "pay.g", Topics: own}, [3]string{"", "", "3 details"}},
		"its group's problem":   {Event{Group: "shop.g", Topics: own, Problem: "p"}, [3]string{"3", "3", "3 details"}},
		"its own rebalance":     {Event{Group: "shop.g", Kind: Rebalance}, [3]string{"0 details", "0 details", "0 details"}},
		"a group without topic": {Event{Group: "shop.g"}, [3]string{"0", "0", "0 details"}},
	} {
		test.event.Details = "details"
		for i, reader := range readers {
			got := ""
			if e, ok := test.event.Sanitized().ShownTo(reader); ok {
				got = strings.TrimSpace(fmt.Sprint(e.Partitions, " ", e.Details))
				if text, _ := json.Marshal(e); !reader.SeesAll && (strings.Contains(string(text), "pay.") || e.OmittedTopics > 0) {
					t.Errorf("%s: reader %d sees %s", name, i, text)
				}
			}
			if got != test.want[i] {
				t.Errorf("%s: reader %d sees %q, want %q", name, i, got, test.want[i])
			}
		}
	}
	for topic, want := range map[string]bool{"shop.orders": true, "pay.in": false} {
		if _, ok := OfChange(audit.New(audit.Delete, audit.Topic, topic)).ShownTo(readers[1]); ok != want {
			t.Errorf("the deletion of %s is shown: %v", topic, ok)
		}
	}
}

func TestSanitized(t *testing.T) {
	hostile := "a\n\x1b[2J" + strings.Repeat("x", 1<<20)
	e := Event{Summary: hostile, Details: hostile, Group: hostile, Reason: hostile, Member: Member{hostile, hostile, hostile}, Topics: []Topic{{"__consumer_offsets", 1}}}
	for i := range 5000 {
		e.Topics = append(e.Topics, Topic{fmt.Sprint("topic-", i), 2})
	}
	e = e.Sanitized()
	text, _ := json.Marshal(e)
	if len(text) > 32<<10 || strings.ContainsAny(e.Summary+e.Details+e.Group+e.Member.ID+e.Facts(), "\n\x1b") {
		t.Errorf("%d bytes: %.200q", len(text), e.Facts())
	}
	if e.Partitions != 10_001 || len(e.Topics)+e.OmittedTopics != 5001 || e.Topics[0].Name != "topic-0" {
		t.Errorf("%d partitions of %d and %d topics, first %v", e.Partitions, len(e.Topics), e.OmittedTopics, e.Topics[0])
	}
}
