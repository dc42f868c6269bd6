package status

import (
	"strings"
	"testing"
	"time"

	"ottla/internal/capacity"
	"ottla/internal/observe/health"
)

func TestMemoryWarningNamesWhoGrows(t *testing.T) {
	tracker, now := capacity.NewTracker(capacity.Groups, 1000), time.Unix(0, 0)
	var history memoryHistory
	after := func(d time.Duration, phrases ...string) {
		t.Helper()
		var problems []health.Problem
		for end := now.Add(d); now.Before(end); now = now.Add(lookInterval) {
			problems = health.Problems(health.Facts{Memory: history.look(now, capacity.Trackers{capacity.Groups: tracker})})
		}
		if len(problems) != min(len(phrases), 1) || !health.Healthy(problems) {
			t.Fatalf("problems: %+v", problems)
		}
		for _, phrase := range phrases {
			if text := problems[0].What + ". " + problems[0].Means; !strings.Contains(text, phrase) {
				t.Errorf("%q lacks %q", text, phrase)
			}
		}
	}
	tracker.Charge("User:steady", 400)
	after(time.Hour)
	tracker.Charge("User:runaway", 200)
	after(time.Minute, "over half", "User:steady holds the most", "User:runaway has grown the most", "ottla.memory.groups.bytes")
	tracker.NoteRefusal("User:runaway")
	after(time.Minute, "refuses", "1 request", "most recently of User:runaway")
	tracker.Charge("User:runaway", -200)
	after(health.MemoryWindow)
}

// TestWarningPrecedesRefusal: whatever others hold, health warns before a principal is refused.
func TestWarningPrecedesRefusal(t *testing.T) {
	for others := int64(0); others < 1000; others += 50 {
		tracker, claim := capacity.NewTracker(capacity.Groups, 1000), capacity.Claim{Principal: "User:a", Bytes: 10}
		tracker.Charge("User:other", others)
		var problems []health.Problem
		for refused := false; !refused; tracker.Charge(claim.Principal, claim.Bytes) {
			problems = health.Problems(health.Facts{Memory: new(memoryHistory).look(time.Unix(0, 0), capacity.Trackers{capacity.Groups: tracker})})
			refused = tracker.Admit(claim) != nil
		}
		if len(problems) != 1 || !strings.Contains(problems[0].What, "over half") {
			t.Errorf("others hold %d bytes; before the first refusal: %+v", others, problems)
		}
	}
}

func TestHeapWarning(t *testing.T) {
	for live, want := range map[int64]int{800: 0, 950: 1} {
		if problems := health.Problems(health.Facts{Heap: health.Heap{Live: live, Limit: 1000}}); len(problems) != want {
			t.Errorf("with %d of 1,000 bytes: %+v", live, problems)
		}
	}
}
