package state

import (
	"testing"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/table"
)

// A gap in a tiered topic counts from when the table was last up to date, not from its last commit.
func TestGapInTieredTopic(t *testing.T) {
	a := table.Assignment{Definition: &table.Definition{Spec: protocol.TableSpec{Mode: protocol.TableLastValue}}, Tiered: true, DeleteRetention: time.Hour}
	stored := Stored{Exists: true, Owner: Owner("cluster", a.Definition)}
	for _, step := range []struct {
		minute, readTo, end int64
		pauses              bool
	}{{0, 5, 10, false}, {50, 20, 20, false}, {109, 25, 30, false}, {110, 30, 30, true}} {
		a.Tiered = step.minute < 100 // Switching it off brings no tombstone back.
		now := time.Unix(60*step.minute, 0)
		cycle, err := Begin("cluster", a, stored, []table.Bounds{{End: step.end}}, now)
		if err != nil {
			t.Fatal(err)
		}
		if err := cycle.Compacted(0, now); (err != nil) != step.pauses {
			t.Fatalf("%+v: got the error %v", step, err)
		}
		cycle.Advance(0, step.readTo, 0)
		stored.Current = cycle.Progress(nil)
		stored.Committed = stored.Current
	}
}
