package state

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"ottla/internal/schema/formats"
	_ "ottla/test/rapidseed"
)

var cache formats.Cache

// A topic is _schemas, and the state of its leader.
type topic struct {
	log []Record
	*State
}

type fataler interface{ Fatalf(string, ...any) }

func (tp *topic) append(t fataler, records ...Record) {
	for _, r := range records {
		change, err := Decode(r, 0)
		if err == nil {
			err = tp.Apply(change)
		}
		if err != nil {
			t.Fatalf("apply %s = %s: %v", r.Key, r.Value, err)
		}
		tp.log = append(tp.log, r)
	}
}

func (tp *topic) execute(t fataler, c Command) (Result, error) {
	records, result, err := tp.Decide(&c, &cache)
	if err != nil && records != nil {
		t.Fatalf("%+v has records and the error %v", c, err)
	}
	tp.append(t, records...)
	return result, err
}

// compacted returns the topic after a restart, with the first n records compacted and their
// tombstones removed.
func (tp *topic) compacted(t fataler, n int) *topic {
	next := &topic{State: New()}
	next.append(t, compact(tp.log, n)...)
	return next
}

func compact(log []Record, n int) (kept []Record) {
	for i, r := range log {
		superseded := slices.ContainsFunc(log[min(i+1, n):n], func(later Record) bool { return string(later.Key) == string(r.Key) })
		if i >= n || !superseded && r.Value != nil {
			kept = append(kept, r)
		}
	}
	return kept
}

// visible returns all that the API shows of a state.
func (s *State) visible() any {
	var versions []Version
	for _, v := range s.versionsInScope(":" + globalContext + ":") {
		versions = append(versions, *v)
		for _, referrer := range s.Referrers(v, LiveOrDeleted) {
			versions = append(versions, *referrer)
		}
	}
	return []any{versions, s.configs, s.modes, s.Contexts()}
}

func drawCommand(t *rapid.T, imports *int32) Command {
	subjects := []string{"a", "b", ":.c:a"}
	c := Command{
		Op:        rapid.SampledFrom([]Op{Register, Register, Register, DeleteVersion, DeleteVersion, DeleteSubject, DeleteSubject, SetConfig, DeleteConfig, SetMode, DeleteMode, DeleteContext}).Draw(t, "op"),
		Scope:     rapid.SampledFrom(subjects).Draw(t, "subject"),
		Number:    rapid.SampledFrom([]int32{Latest, 1, 2, 3}).Draw(t, "number"),
		Permanent: rapid.Bool().Draw(t, "permanent"),
	}
	switch c.Op {
	case Register:
		c.Submission.Text = fmt.Sprintf(`{"type":"record","name":"R","doc":"%d","fields":[]}`, rapid.IntRange(0, 5).Draw(t, "text"))
		switch rapid.IntRange(0, 5).Draw(t, "variant") {
		case 0:
			c.Submission.Text, c.Submission.References = `["null","R"]`, []Reference{{"R", "a", c.Number}}
		case 1:
			c.Submission.Metadata = &Metadata{Properties: map[string]string{"owner": "x"}}
		case 2:
			*imports += 1000
			c.Submission.ID, c.Submission.Version = *imports, c.Number
		}
	case SetConfig:
		c.Config = ConfigPatch{"compatibilityLevel": json.RawMessage(`"NONE"`)}
	case SetMode:
		c.Mode, c.Force = rapid.SampledFrom([]Mode{ReadWrite, Import, ReadOnly}).Draw(t, "mode"), c.Permanent
	}
	return c
}

// Whatever clients do, compaction changes nothing that they see, no id names two schemas, and no
// reference dangles.
func TestRandomCommands(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tp, imports := &topic{State: New()}, int32(0)
		named := map[string]*Content{}
		for range 60 {
			c := drawCommand(t, &imports)
			if result, err := tp.execute(t, c); err == nil && c.Op == Register {
				v := result.Version
				id := fmt.Sprint(contextOf(v.Subject), v.ID)
				if earlier := named[id]; earlier != nil && !earlier.equal(&v.Content) {
					t.Fatalf("id %s named %+v, and now %+v", id, earlier, v.Content)
				}
				named[id] = &v.Content
			}
			if rapid.IntRange(0, 7).Draw(t, "compact") > 0 {
				continue
			}
			next := tp.compacted(t, len(tp.log)-min(len(tp.log), rapid.IntRange(0, 3).Draw(t, "active")))
			if diff := cmp.Diff(tp.visible(), next.visible()); diff != "" {
				t.Fatalf("compaction has changed the state: %s", diff)
			}
			tp = next
			for _, v := range tp.versionsInScope(":" + globalContext + ":") {
				if _, err := tp.Source(v); err != nil {
					t.Fatalf("%+v: %v", v, err)
				}
			}
		}
	})
}
