package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Two registries have raced for the id 1, and the second record is ignored. It must stay so,
// through all that moves or removes the first one, and through compaction.
func TestIgnoredRecordStaysIgnored(t *testing.T) {
	const canonical, other = `{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1}`, `{"subject":%q,"version":%d,"magic":1,"keytype":"SCHEMA"}`
	soft, permanent := Command{Op: DeleteVersion, Scope: "a", Number: 1}, Command{Op: DeleteSubject, Scope: "a", Permanent: true}
	for name, commands := range map[string][]Command{
		"nothing":            nil,
		"soft deletion":      {soft},
		"permanent deletion": {{Op: DeleteSubject, Scope: "a"}, permanent},
		"registered again":   {{Op: DeleteSubject, Scope: "a"}, register("a", `"int"`)},
		"next version":       {register("b", `"double"`), register("a", `"long"`), soft},
		"import":             {{Op: DeleteSubject, Scope: "a"}, {Op: SetMode, Mode: Import}},
	} {
		for _, key := range []string{fmt.Sprintf(canonical, "a", 1), fmt.Sprintf(other, "a", 1), fmt.Sprintf(canonical, "b", 1), fmt.Sprintf(other, "a", 2)} {
			tp := &topic{State: New()}
			tp.mustExecute(t, register("a", `"int"`))
			second := rec(key, `{"id":1,"schema":"\"string\""}`)
			if change, err := Decode(second, 0); err != nil || tp.Apply(change) == nil {
				t.Fatalf("%s is not ignored: %v", key, err)
			}
			tp.log = append(tp.log, second)
			for _, c := range commands {
				tp.mustExecute(t, c)
			}
			tp.checkCompaction(t, name+", with the key "+key)
		}
	}
}

// An ignored record may be a version that another registry serves, so it stays while it is
// harmless.
func TestHarmlessIgnoredRecordIsKept(t *testing.T) {
	tp := &topic{State: New()}
	tp.mustExecute(t, register("a", `"int"`))
	second := rec(`{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}`, `{"id":1,"schema":" \"int\""}`)
	if change, err := Decode(second, 0); err != nil || tp.Apply(change) == nil {
		t.Fatalf("it is not ignored: %v", err)
	}
	for _, c := range []Command{register("c", `"int"`), register("a", `"long"`), {Op: DeleteVersion, Scope: "a", Number: 2}, {Op: Reserve}} {
		tp.mustExecute(t, c)
	}
	for _, r := range tp.log {
		if string(r.Key) == string(second.Key) {
			t.Errorf("it is replaced by %q", r.Value)
		}
	}
}

// The other registry deletes the version in front of an ignored record. That record is kept, and
// means the same wherever compaction ends.
func TestIgnoredRecordAfterForeignDeletion(t *testing.T) {
	const key = `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`
	first, second := rec(fmt.Sprintf(key, "a"), `{"id":1,"schema":"\"int\""}`), rec(fmt.Sprintf(key, "b"), `{"id":1,"schema":"\"string\""}`)
	soft, permanent := rec(fmt.Sprintf(key, "a"), `{"id":1,"schema":"\"int\"","deleted":true}`), Record{Key: first.Key}
	third := rec(fmt.Sprintf(key, "c"), `{"id":1,"schema":"\"long\""}`)
	for name, c := range map[string]struct {
		log    []Record
		holder string
	}{
		"softly":                {[]Record{first, second, soft}, "a"},
		"permanently":           {[]Record{first, second, soft, permanent}, "b"},
		"and gives the id away": {[]Record{first, second, permanent, third}, "b"},
	} {
		repair, _, err := replayed(t, c.log).Decide(&Command{Op: Reserve}, nil)
		if err != nil {
			t.Fatal(err)
		}
		log := append(c.log, repair...)
		tp := &topic{log: log, State: replayed(t, log)}
		tp.checkCompaction(t, name)
		for end := range len(log) + 1 {
			if got := replayed(t, compact(log, end)).holder(contextOf(c.holder), 1); got == nil || got.Subject != c.holder {
				t.Errorf("%s, compacted up to %d: the id is that of %+v, want subject %s", name, end, got, c.holder)
			}
		}
		if !slices.ContainsFunc(compact(tp.log, len(tp.log)), func(r Record) bool { return string(r.Key) == string(second.Key) && r.Value != nil }) {
			t.Errorf("%s: the second record is lost", name)
		}
	}
}

// Confluent's registry removes versions by CLEAR_SUBJECT, and leaves their records in the topic.
func TestClearedVersionsStayRemoved(t *testing.T) {
	version := func(subject string, number int, value string) Record {
		return rec(fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1}`, subject, number), value)
	}
	const first, second = `{"id":1,"schema":"\"int\""}`, `{"id":2,"schema":"\"long\""}`
	deleted := func(upTo int) Record {
		return rec(`{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}`, fmt.Sprintf(`{"version":%d}`, upTo))
	}
	cleared := []Record{version("a", 1, first), version("a", 2, second), deleted(2), rec(`{"keytype":"CLEAR_SUBJECT","magic":0}`, `{}`)}
	imported := version("b", 1, `{"id":2,"schema":"\"string\""}`)
	for name, c := range map[string]struct {
		log      []Record
		commands []Command
	}{
		"deleted again":               {cleared, []Command{register("a", `"float"`), {Op: DeleteSubject, Scope: "a"}}},
		"deleted by the other":        {slices.Concat(cleared, []Record{imported, version("a", 1, first), deleted(1)}), nil},
		"imported, and cleared again": {slices.Concat(cleared, []Record{imported}, cleared[3:]), nil},
	} {
		tp := &topic{log: slices.Clone(c.log), State: replayed(t, c.log)}
		for _, command := range c.commands {
			tp.mustExecute(t, command)
		}
		tp.checkCompaction(t, name)
	}
}

// checkCompaction repairs the topic as the leader does. Compaction must then change nothing.
func (tp *topic) checkCompaction(t *testing.T, name string) {
	t.Helper()
	if tp.NeedsRepair() {
		tp.mustExecute(t, Command{Op: Reserve})
	}
	after := replayed(t, compact(tp.log, len(tp.log)))
	if diff := cmp.Diff(tp.visible(), after.visible()); diff != "" || tp.NeedsRepair() {
		t.Errorf("%s: compaction changes the state: %s", name, diff)
	}
}

func replayed(t *testing.T, log []Record) *State {
	t.Helper()
	s := New()
	for _, r := range log {
		change, err := Decode(r, 0)
		if err != nil {
			t.Fatal(err)
		}
		_ = s.Apply(change) // it may be ignored
	}
	return s
}
