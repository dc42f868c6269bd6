package state

import (
	"fmt"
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
			if tp.NeedsRepair() { // as the leader does
				tp.mustExecute(t, Command{Op: Reserve})
			}
			after := New()
			for _, r := range compact(tp.log, len(tp.log)) {
				change, err := Decode(r, 0)
				if err != nil {
					t.Fatal(err)
				}
				_ = after.Apply(change) // it may be ignored still
			}
			if diff := cmp.Diff(tp.visible(), after.visible()); diff != "" || tp.NeedsRepair() {
				t.Errorf("%s, with the key %s: compaction changes the state: %s", name, key, diff)
			}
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
