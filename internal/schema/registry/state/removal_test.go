package state

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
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
