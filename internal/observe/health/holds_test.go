package health

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/protocol"
)

func TestHoldProblems(t *testing.T) {
	now := time.UnixMilli(1e12)
	table, queue := protocol.Reader{Kind: protocol.TableReader, Name: "prices"}, protocol.Reader{Kind: protocol.QueueReader, Name: "workers"}
	held := func(since, overridden time.Time) Holds {
		return Holds{Held: []HeldPartition{{Reader: table, Topic: "p", Offset: 7, Since: since, OverriddenAt: overridden}}}
	}
	missed := func(at time.Time) Holds {
		return Holds{Missed: []QueueMiss{{queue, protocol.MissedJobs{Topic: "jobs", Miss: protocol.Miss{From: 2, To: 5, Records: 3, AtMs: at.UnixMilli()}}}}}
	}
	for name, c := range map[string]struct {
		holds Holds
		kind  Kind
		names string
	}{
		"a short wait":    {holds: held(now.Add(-LongHold/2), time.Time{})},
		"a long wait":     {held(now.Add(-LongHold), time.Time{}), RetentionHeld, "table prices (retention of p-0, from offset 7)"},
		"an override":     {held(now, now), HoldOverridden, "`ottla table describe prices`"},
		"an old override": {holds: held(time.Time{}, now.Add(-MissShown))},
		"a miss":          {missed(now), QueueMissed, "group workers (up to 3 jobs at offsets 2 to 4 of jobs-0)"},
		"an old miss":     {holds: missed(now.Add(-MissShown))},
		"no more fit":     {Holds{Full: true}, RetentionHeld, "Delete the share groups"},
	} {
		c.holds.Now = now
		got := Problems(Facts{Holds: c.holds})
		if c.kind == "" && len(got) > 0 || c.kind != "" && (len(got) != 1 || got[0].Kind != c.kind || !strings.Contains(got[0].Means, c.names)) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
