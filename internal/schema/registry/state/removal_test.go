package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// A reader has a prefix of the topic, and gets the rest after compaction, with the tombstones that
// no later record supersedes. It must reach the state of the leader, also if an id was reused.
func TestReaderThatWasAway(t *testing.T) {
	const a = ":.c:a b"
	imported := func(subject, text string, id int32) Command {
		c := register(subject, text)
		c.Submission.ID = id
		return c
	}
	soft, mode := Command{Op: DeleteSubject, Scope: a}, Command{Op: SetMode, Scope: ":.c:", Mode: Import}
	purge := []Command{soft, {Op: DeleteSubject, Scope: a, Permanent: true}}
	for name, commands := range map[string][]Command{
		"same subject":      slices.Concat(purge, []Command{mode, imported(a, `"long"`, 1)}),
		"purged by a mode":  {soft, mode, imported(a, `"long"`, 1)},
		"ids swapped":       {soft, mode, imported(":.c:b", `"long"`, 1), imported(a, `"int"`, 2)},
		"purged again":      slices.Concat([]Command{soft, mode, imported(":.c:b", `"long"`, 1), imported(a, `"int"`, 2)}, purge),
		"moved, and purged": {soft, register(a, `"int"`), soft, mode, imported(a, `"long"`, 1)},
	} {
		tp := &topic{State: New()}
		for _, c := range append([]Command{register(a, `"int"`)}, commands...) {
			tp.mustExecute(t, c)
		}
		for left := range tp.log {
			seen := slices.Clone(tp.log[:left])
			for i, r := range tp.log[left:] {
				if !slices.ContainsFunc(tp.log[left+i+1:], func(later Record) bool { return string(later.Key) == string(r.Key) }) {
					seen = append(seen, r)
				}
			}
			if diff := cmp.Diff(tp.visible(), replayed(t, seen).visible()); diff != "" {
				t.Errorf("%s, away from offset %d: %s", name, left, diff)
			}
		}
	}
}

// replayAway returns the state of a reader that has read a log up to left, and gets the rest after
// compaction has passed all below end.
func replayAway(t fataler, log []Record, left, end int) *State {
	s := New()
	for i, r := range log {
		compacted := left <= i && i < end
		if compacted && slices.ContainsFunc(log[i+1:end], func(later Record) bool { return string(later.Key) == string(r.Key) }) {
			continue
		}
		change, err := Decode(r, 0)
		if err != nil {
			t.Fatalf("%v", err)
		}
		change.Compacted = compacted
		_ = s.Apply(change) // it may be ignored
	}
	return s
}

func foreignVersion(subject string, id int, text string) Record {
	return rec(fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject), fmt.Sprintf(`{"id":%d,"schema":"\"%s\""}`, id, text))
}

// Another registry deletes versions and gives their ids to other schemas, without a second
// tombstone. Wherever a reader leaves and compaction ends, the reader gets the whole topic's state.
func TestReaderThatMissedForeignDeletions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var log []Record
		whole := New()
		for range 12 {
			subject, id := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "subject"), rapid.IntRange(1, 3).Draw(t, "id")
			r := foreignVersion(subject, id, rapid.SampledFrom([]string{"int", "long"}).Draw(t, "text"))
			if whole.get(versionKey{subject, 1}) != nil {
				r.Value = nil
			}
			if change, _ := Decode(r, 0); r.Value == nil || !whole.isIDTaken(change.value.(*Version)) {
				_, log = whole.Apply(change), append(log, r)
			}
		}
		left, end := rapid.IntRange(0, len(log)).Draw(t, "left"), rapid.IntRange(0, len(log)).Draw(t, "end")
		away := replayAway(t, log, left, end)
		if diff := cmp.Diff(whole.visible(), away.visible()); diff != "" || len(away.ignored) > 0 {
			t.Fatalf("%d records are ignored; %s", len(away.ignored), diff)
		}
	})
}

// Confluent's registry clears a version, imports another with its id, deletes that, and clears
// again. The second CLEAR_SUBJECT supersedes the first.
func TestReaderThatMissedAClear(t *testing.T) {
	deleted := func(subject string) Record {
		return rec(fmt.Sprintf(`{"keytype":"DELETE_SUBJECT","subject":%q,"magic":0}`, subject), `{"version":1}`)
	}
	cleared := rec(`{"keytype":"CLEAR_SUBJECT","magic":0}`, `{}`)
	imported := []Record{foreignVersion("a", 1, "int"), deleted("a"), cleared, foreignVersion("b", 1, "long")}
	for name, rest := range map[string][]Record{
		"kept": {cleared}, "deleted": {cleared, deleted("b")}, "deleted and cleared": {deleted("b"), cleared},
	} {
		log := slices.Concat(imported, rest)
		if diff := cmp.Diff(replayed(t, log).visible(), replayAway(t, log, 1, len(log)).visible()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// However a subject's last version is purged, compaction leaves only the reservation of its id.
func TestPurgeLeavesNoRecord(t *testing.T) {
	soft := Command{Op: DeleteSubject, Scope: "a"}
	version := func(n int32) Command { return Command{Op: DeleteVersion, Scope: "a", Number: n, Permanent: true} }
	for name, commands := range map[string][]Command{
		"subject":  {soft, {Op: DeleteSubject, Scope: "a", Permanent: true}},
		"versions": {soft, version(1), version(2)},
		"mode":     {soft, {Op: SetMode, Mode: Import}, {Op: DeleteMode}},
	} {
		tp := &topic{State: New()}
		for _, c := range append([]Command{register("a", `"int"`), register("a", `"long"`)}, commands...) {
			tp.mustExecute(t, c)
		}
		if left := compact(tp.log, len(tp.log)); !cmp.Equal(left, []Record{Reservation(".", 2)}) {
			t.Errorf("%s: compaction leaves %s", name, left)
		}
	}
}

// A purge keeps a DELETE_SUBJECT that also covers a record which the state has no version for.
func TestPurgeKeepsDeletionOfHiddenRecord(t *testing.T) {
	deleted := rec(`{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}`, `{"subject":"a","version":2}`)
	second := rec(`{"keytype":"SCHEMA","subject":"a","version":2,"magic":1}`, `{"id":2,"schema":"\"long\""}`)
	cleared := rec(`{"keytype":"CLEAR_SUBJECT","subject":"a","magic":0}`, `{}`)
	for name, log := range map[string][]Record{
		"ignored": {foreignVersion("b", 1, "string"), foreignVersion("a", 1, "int"), second, deleted},
		"cleared": {foreignVersion("a", 1, "int"), deleted, cleared, second, deleted},
	} {
		records, _, err := replayed(t, log).Decide(&Command{Op: DeleteSubject, Scope: "a", Permanent: true}, &cache)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		log = append(log, records...)
		log = append(log, rec(`{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}`, "")) // frees the id
		if live := Live.apply(replayed(t, compact(log, len(log))).subjects["a"]); len(live) > 0 {
			t.Errorf("%s: compaction brings back %+v", name, live[0])
		}
	}
}
