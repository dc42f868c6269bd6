package state

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

func TestUsageFollowsHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // which empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	version := func(c Content) func(int32) Record {
		return func(i int32) Record {
			v := &Version{Subject: fmt.Sprint("subject-", i), Number: 1, ID: i + 1, Content: c}
			v.Text += v.Subject
			v.GUID = v.guid()
			return versionRecord(v)
		}
	}
	for name, record := range map[string]func(int32) Record{
		"short":    version(Content{}),
		"long":     version(Content{Text: strings.Repeat("x", 2000)}),
		"contract": version(Content{Metadata: &Metadata{Properties: map[string]string{"owner": "shop"}}, References: []Reference{{"M", "money", 1}}}),
		"config": func(i int32) Record {
			return Record{marshal(key{Type: configKey, Subject: fmt.Sprint("subject-", i)}), marshal(Config{Level: "FULL"})}
		},
	} {
		s, before := New(), heap()
		applyAll := func(tombstones bool) {
			for i := range int32(2000) {
				r := record(i)
				if tombstones {
					r.Value = nil
				}
				c, err := Decode(r, 0)
				if err := errors.Join(err, s.Apply(c)); err != nil {
					t.Fatal(err)
				}
			}
		}
		applyAll(false)
		if used, estimate := heap()-before, s.usage[""]; used > estimate*5/4 || used < estimate/2 {
			t.Errorf("%s: %d bytes are used, and the estimate is %d", name, used, estimate)
		}
		if applyAll(true); len(s.usage) > 0 {
			t.Errorf("%s: an empty state is charged %v", name, s.usage)
		}
	}
}

// TestLeftoversAreCharged: a command claims what it adds, and memory that stays is still charged.
func TestLeftoversAreCharged(t *testing.T) {
	s := New()
	run := func(principal string, c Command) (charged int64) {
		t.Helper()
		records, result, err := s.Decide(&c, &cache)
		if err != nil {
			t.Fatal(err)
		}
		before := s.usage["User:a"]
		claimed, _ := s.Growth(&c, result)
		for _, r := range records {
			change, err := Decode(r, 0)
			change.Owner = s.OwnerOf(r, principal)
			if err := errors.Join(err, s.Apply(change)); err != nil {
				t.Fatal(err)
			}
			if _, reserves := change.value.(reservationValue); reserves && change.Owner != "User:a" {
				t.Errorf("after compaction the context belongs to %s", change.Owner)
			}
		}
		if charged = s.usage["User:a"] - before; claimed != max(charged, 0) {
			t.Errorf("%s claims %d bytes, and is charged %d", c.Op, claimed, charged)
		}
		return charged
	}
	mode := Command{Op: SetMode, Scope: "s", Mode: ReadOnly}
	if first, again := run("User:a", mode), run("User:a", mode); first == 0 || again != 0 {
		t.Errorf("a mode is charged %d bytes, and its change %d", first, again)
	}
	run("User:a", Command{Op: DeleteMode, Scope: "s"})
	run("User:a", Command{Op: DeleteContext, Scope: ":.missing:"})
	if len(s.usage)+len(s.contexts) > 0 {
		t.Errorf("deletions leave the charges %v and the contexts %v", s.usage, s.contextNames())
	}
	run("User:a", Command{Op: Register, Scope: ":.c:s", Submission: Submission{Content: Content{Text: `"int"`}}})
	run("User:admin", Command{Op: DeleteSubject, Scope: ":.c:s"})
	run("User:admin", Command{Op: DeleteSubject, Scope: ":.c:s", Permanent: true})
	run("User:admin", Command{Op: DeleteContext, Scope: ":.c:"})
	if s.usage["User:a"] == 0 || run("User:a", Command{Op: ReserveID, Scope: ":.d:", Submission: Submission{ID: 7}}) == 0 {
		t.Error("a context without versions is not charged")
	}
}
