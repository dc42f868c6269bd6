package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestScripts runs the files in testdata. The command `model` makes a cluster, see options, and
// `run` continues with it. Both take one step a line, see verbs, and print the state:
//
//	remote metadata: epoch 1, floor 0, start 2
//	store: [0-1 a0 b1] [2-3 c2 A3 copying]
//	broker 1: from 0, disk [c2 A3] [d4], leader
//	consumer: c2 A3 d4
//
// c2 is a record with the key c at offset 2, and A3 is a tombstone for the key a. The oracle checks
// each step, and each cluster has to settle in the end, so -rewrite cannot hide a violation.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var models []*model
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "model" {
				o := options{replicas: 2, compact: d.HasArg("compact"), untiered: d.HasArg("untiered"), legacy: d.HasArg("legacy")}
				d.MaybeScanArgs(t, "replicas", &o.replicas)
				models = append(models, newModel(o))
			}
			m := models[len(models)-1]
			m.notes = nil
			for line := range strings.Lines(d.Input) {
				if m.take(parseStep(line)); m.problem != "" {
					d.Fatalf(t, "%s: %s\n%s", strings.TrimSpace(line), m.problem, m)
				}
			}
			return m.String()
		})
		for _, m := range models {
			if m.take(parseStep("settle")); m.problem != "" {
				t.Errorf("settle: %s\n%s", m.problem, m)
			}
		}
	})
}

func verbNamed(name string) *verb {
	i := slices.IndexFunc(verbs, func(v verb) bool { return v.name == name })
	if i < 0 {
		panic("unknown verb " + name)
	}
	return &verbs[i]
}

func parseStep(line string) (s step) {
	line, s.until, _ = strings.Cut(strings.TrimSpace(line), " until=")
	words := strings.Fields(line)
	if s.verb, words = verbNamed(words[0]), words[1:]; s.verb.subject != cluster {
		s.broker, words = int(number(words[0])), words[1:]
	}
	if s.until != "" && !slices.Contains(allPauses, s.until) {
		panic("unknown action " + s.until)
	}
	s.arg = strings.Join(words, " ")
	return s
}

// when returns a text if a condition holds.
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func (o options) String() string {
	return fmt.Sprint("model replicas=", o.replicas, when(o.compact, " compact"), when(o.untiered, " untiered"), when(o.legacy, " legacy"))
}

func (s step) String() string {
	return s.verb.name + when(s.verb.subject != cluster, fmt.Sprint(" ", s.broker)) + when(s.arg != "", " "+s.arg) + when(s.until != "", " until="+s.until)
}

func (r *record) String() string {
	s := fmt.Sprintf("%c%d", r.key, r.offset)
	if r.tombstone {
		return strings.ToUpper(s)
	}
	return s
}

// list returns records, each after a space.
func list(records []*record) string {
	return when(len(records) > 0, " "+strings.Trim(fmt.Sprint(records), "[]"))
}

func (o *object) String() string {
	return fmt.Sprintf("%d-%d%s%s", o.BaseOffset, o.LastOffset, list(o.records), when(o.CompactedTo > 0, fmt.Sprint(" compacted=", o.CompactedTo)))
}

func (m *model) String() string {
	b, _ := m.latest.Bounds()
	remoteMetadata := fmt.Sprintf("remote metadata: epoch %d, floor %d, start %d", m.latest.Epoch(), b.Floor, b.Start) +
		when(b.Phase == Disabled, ", disabled") + when(b.Phase == Dropped, ", dropped")
	store := "store:"
	for _, s := range m.latest.Segments() {
		store += fmt.Sprintf(" [%s%s%s]", m.objectOf(s), when(s.State == Copying, " copying"), when(s.State == Deleting, " deleting"))
	}
	lines := append(slices.Clip(m.notes), remoteMetadata, store)
	if !m.dropped {
		for _, b := range m.brokers {
			lines = append(lines, m.describe(b))
		}
		start, _ := m.logStart()
		records, stuck := m.read(m.leader.log, start)
		lines = append(lines, "consumer:"+when(stuck >= 0, fmt.Sprintf(" (gap at %d)", stuck))+list(between(records, 0, m.leader.log.hw)))
	}
	return strings.Join(lines, "\n") + "\n"
}

func (m *model) describe(b *broker) string {
	l := b.log
	s, base := fmt.Sprintf("broker %d: from %d, disk", b.id, l.first), l.bases[0]
	for _, segment := range l.segments() {
		s, base = s+fmt.Sprint(" ", between(l.records, base, segment.Next)), segment.Next
	}
	s += when(l.bases[0] == l.end(), fmt.Sprint(" empty at ", l.end())) + when(!b.isTiered(), ", untiered")
	s += when(b == m.leader, ", leader") + when(b != m.leader && b.leads(), ", stale leader")
	for _, t := range b.tasks {
		s += fmt.Sprintf(", %s paused before %s", t.kind, t.stack[len(t.stack)-1].name)
	}
	return s
}
