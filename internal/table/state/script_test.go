package state

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/protocol"
	"ottla/internal/table"
)

// TestScripts runs testdata/*.txt. Its commands are:
//
//	table MODE        a new table, whose topic has a delete.retention.ms of an hour
//	cycle BOUNDS...    START-END or "down" for each partition; each line of the input is a report
//	late              like cycle, but the commit gets no response, and arrives only with "arrive"
//	accept            resume the last pause with its remedy
//	rollback N        to the Nth commit; 0 is a snapshot whose progress has expired
//	wait DURATION
//	owner TEXT, progress   set what the table stores; the progress is the input
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) { datadriven.RunTest(t, path, new(script).run) })
}

type script struct {
	table   table.Assignment
	stored  Stored
	commits []string
	pause   table.Pause
	now     time.Time
	late    func() string
}

func (s *script) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "table":
		def := &table.Definition{Spec: protocol.TableSpec{Name: "t", Mode: protocol.TableMode(d.CmdArgs[0].Key)}, Placement: protocol.TablePlacement{Namespace: "ottla"}}
		*s = script{table: table.Assignment{Definition: def, DeleteRetention: time.Hour}, now: time.UnixMilli(0), commits: []string{""}}
		s.stored = Stored{Exists: true, Owner: Owner("cluster", def)}
	case "cycle":
		return s.cycle(d)()
	case "late":
		s.late = s.cycle(d)
	case "arrive":
		return s.late()
	case "accept":
		s.table.Accepted = append(s.table.Accepted, s.pause)
	case "rollback":
		s.stored.Current = s.commits[number(d.CmdArgs[0].Key)]
	case "wait":
		wait, err := time.ParseDuration(d.CmdArgs[0].Key)
		if err != nil {
			t.Fatal(err)
		}
		s.now = s.now.Add(wait)
	case "owner":
		s.stored.Owner = d.CmdArgs[0].Key
	case "progress":
		s.stored.Current, s.stored.Committed = d.Input, d.Input
	default:
		t.Fatalf("unknown command %q", d.Cmd)
	}
	return ""
}

func number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		panic(err)
	}
	return n
}

// cycle reads, and returns the function that commits and pauses.
func (s *script) cycle(d *datadriven.TestData) func() string {
	var bounds []table.Bounds
	for _, arg := range d.CmdArgs {
		b := table.Bounds{Err: errors.New("no leader")}
		if start, end, ok := strings.Cut(arg.Key, "-"); ok {
			b = table.Bounds{Start: number(start), End: number(end)}
		}
		bounds = append(bounds, b)
	}
	base := s.stored
	cycle, err := Begin("cluster", s.table, base, bounds, s.now)
	for line := range strings.Lines(d.Input) {
		if err == nil {
			err = s.report(cycle, strings.Fields(line))
		}
	}
	return func() string { return s.end(base, cycle, err) }
}

// report takes KIND PARTITION OFFSET.
func (s *script) report(cycle *Cycle, words []string) error {
	const epoch = 7
	switch p, offset := int32(number(words[1])), number(words[2]); words[0] {
	case "gap":
		return cycle.Gap(p, &table.GapError{Start: offset})
	case "diverged":
		return cycle.Diverged(p, offset)
	case "purged":
		return cycle.Fetched(p, offset, s.now)
	case "bad":
		return cycle.BadRecord(p, offset, epoch, errors.New("no key"))
	case "read":
		defer cycle.Advance(p, offset, epoch)
		return cycle.Fetched(p, 0, s.now)
	}
	panic(words)
}

func (s *script) end(base Stored, cycle *Cycle, err error) (out string) {
	if cycle != nil && cycle.Commits() {
		if s.stored != base {
			return "conflict\n"
		}
		text := cycle.Progress(nil)
		s.stored.Current, s.stored.Committed, s.stored.HasSnapshot = text, text, true
		base, s.commits, out = s.stored, append(s.commits, text), text+"\n"
	}
	if incident, ok := errors.AsType[*Incident](err); ok {
		if s.pause, ok = incident.Pause(base, s.stored); !ok {
			return out + "no pause\n"
		}
		return out + fmt.Sprintf("pause %s (%s): %s\n", s.pause.Cause, s.pause.Evidence, s.pause.Message)
	}
	if err != nil {
		out += "retry: " + err.Error() + "\n"
	}
	return out
}
