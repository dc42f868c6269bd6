package demo

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestOrders: who applies the changes one after the other has the table, as with those of a real
// database. Each row is before a change as the one before left it.
func TestOrders(t *testing.T) {
	s, table, seen := shop{}, map[string]*order{}, map[string]int{}
	for range 1000 {
		records := s.change(time.Now())
		var c change
		if err := json.Unmarshal(records[0].Value, &c); err != nil {
			t.Fatal(err)
		}
		key := string(records[0].Key)
		if diff := cmp.Diff(table[key], c.Before); diff != "" {
			t.Fatalf("%s is not as it was left: %s", key, diff)
		}
		want := map[bool]string{true: "c", false: "u"}[c.Before == nil]
		if c.After == nil {
			want = "d"
			if len(records) != 2 || string(records[1].Key) != key || records[1].Value != nil {
				t.Errorf("after the deletion of %s there is no record that says so to compaction", key)
			}
		}
		if c.Op != want {
			t.Errorf("from %+v to %+v is called %s", c.Before, c.After, c.Op)
		}
		table[key] = c.After
		seen[c.Op]++
	}
	if len(seen) != 3 {
		t.Errorf("of 1000 changes there are %v", seen)
	}
}
