//go:build slow

package acceptance

import (
	"os"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/observe/history"
	"ottla/internal/protocol"
)

// historyIncidents leave what a node remembers of its past.
var historyIncidents = []incident{
	{"audit-trail", []string{"data/ottla-audit"}, writeAuditTrail, checks{"the entries stay": checkAuditTrail}},
	{"events", []string{"data/ottla-events"}, writeEvents, checks{"the events stay": checkEvents}},
	{"charts", []string{"data/ottla-charts-*"}, writeCharts, checks{
		"the hour":          func(t *testing.T, s site) { checkChart(t, s, history.Hour) },
		"the day":           func(t *testing.T, s site) { checkChart(t, s, history.Day) },
		"the week":          func(t *testing.T, s site) { checkChart(t, s, history.Week) },
		"the use of topics": checkTopicUse,
	}},
	{"arrivals", []string{"data/t-0/ottla-arrivals", "data/undated-0/ottla-arrivals"}, writeArrivals, checks{"retention counts from them": checkArrivals}},
}

func writeAuditTrail(t *testing.T, s site) {
	n := s.start(t)
	n.create(t, "t")
	n.run(t, "topic", "delete", "t", "--yes")
	n.stop(t)
}

func checkAuditTrail(t *testing.T, s site) {
	s.eachStart(t, func(n *dataNode) {
		out := runHere(t, "audit", "--topic", "t", "-o", "jsonl", "-b", n.address)
		if created, deleted, _ := strings.Cut(out, "\n"); !strings.Contains(created, `"action":"create"`) || !strings.Contains(deleted, `"action":"delete"`) {
			t.Errorf("the audit trail has %s", out)
		}
	})
}

func writeEvents(t *testing.T, s site) { s.start(t).stop(t) }

func checkEvents(t *testing.T, s site) {
	s.with("ottla.events.retention.ms="+century).eachStart(t, func(n *dataNode) {
		out := runHere(t, "events", "--kind", "node_started", "-o", "jsonl", "-b", n.address)
		if !strings.Contains(out, `"cause":"first_start"`) {
			t.Errorf("the events lack the first start: %s", out)
		}
	})
}

// writeCharts names the log directory by its portable path, so that [pack] keeps all charts.
func writeCharts(t *testing.T, s site) {
	n := s.with("log.dirs=ROOT/data").start(t)
	writeThree(t, n, "t")
	n.stop(t)
}

// checkChart reads the file of one span, without the others from which it could be completed. It
// starts no node, whose first sample would overwrite the recorded step on some dates.
func checkChart(t *testing.T, s site, span history.Span) {
	file := "data/" + history.FilePrefix + span.String()
	for _, other := range s.require(t, "data/"+history.FilePrefix+"*") {
		if other != file {
			s.lose(t, other)
		}
	}
	files := history.Files{FS: vfs.OS, Dir: s.path("data"), Store: new(history.Store), Uses: new(history.TopicUses)}
	must(t, files.Load())
	written, err := os.Stat(s.path(segmentFile("t", 0, ".log")))
	must(t, err)
	query := history.Query{Kind: history.Topic, Span: span, End: written.ModTime().Add(time.Minute), Totals: true}
	found, _ := files.Store.Read(query, []history.Subject{{Name: "t"}})
	if len(found) != 1 {
		t.Fatalf("the topic has %d series", len(found))
	}
	equal(t, "bytes written and read", words(found[0].Values), words([]int64{written.Size(), 0}))
}

func checkTopicUse(t *testing.T, s site) {
	s.eachStart(t, func(n *dataNode) {
		use := call[*protocol.DescribeTopicUseResponse](dial(t, n.address), &protocol.DescribeTopicUseRequest{Topics: []string{"t"}})
		if len(use.Topics) != 1 || use.Topics[0].WrittenMs == 0 || use.Topics[0].ReadMs != 0 {
			t.Errorf("the topic was written and never read, but its use is %+v", use.Topics)
		}
	})
}

const frequentRetention = "log.retention.check.interval.ms=100"

// writeArrivals leaves two topics whose records are years older than their arrival. A log saves
// that after an eighth of its retention.
func writeArrivals(t *testing.T, s site) {
	n := s.with(frequentRetention).start(t)
	for _, topic := range []string{"t", "undated"} {
		writeThree(t, n, topic, "retention.ms=24000", "segment.ms=86400000")
		await(t, "1", func() string { return words(len(s.find(t, "data/"+topic+"-0/ottla-arrivals"))) })
		n.run(t, "config", "set", "topic", topic, "retention.ms=-1", "--yes")
	}
	n.stop(t)
}

// checkArrivals makes the segments as old as their records, and sets a retention that has ended for
// both. The topic that has lost its arrival times shows that retention has run.
func checkArrivals(t *testing.T, s site) {
	s.lose(t, "data/undated-0/ottla-arrivals")
	for _, topic := range []string{"t", "undated"} {
		must(t, os.Chtimes(s.path(segmentFile(topic, 0, ".log")), time.Time{}, time.UnixMilli(hour(2))))
	}
	retention := "retention.ms=" + words(time.Now().UnixMilli()-hour(24))
	s.with(frequentRetention).eachStart(t, func(n *dataNode) {
		for _, topic := range []string{"t", "undated"} {
			n.run(t, "config", "set", "topic", topic, retention, "--yes")
		}
		w := dial(t, n.address)
		await(t, "3", func() string { return offsetsAt(w, "undated", earliestOffset) })
		equal(t, "records", n.readAll(t, "t", 2), threeRecords)
	})
}
