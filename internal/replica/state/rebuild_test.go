package state

import "testing"

func TestRebuild(t *testing.T) {
	for name, c := range map[string]struct {
		Continuation
		want RebuildCause
	}{
		"after the leader's start":       {Continuation{Offset: 6, LeaderStart: 5}, ""},
		"at the leader's start":          {Continuation{Offset: 5, HighWatermark: 5, LeaderStart: 5}, UnverifiedStart},
		"there, and compared before":     {Continuation{Offset: 5, LeaderStart: 5, Verified: true}, ""},
		"there, in sync and committed":   {Continuation{Offset: 5, HighWatermark: 5, LeaderStart: 5, Electable: true}, ""},
		"there, in sync and uncommitted": {Continuation{Offset: 5, HighWatermark: 4, LeaderStart: 5, Electable: true}, UnverifiedStart},
		"there, and started there":       {Continuation{Offset: 5, LogStart: 5, LeaderStart: 5, Blank: true}, ""},

		"has all that was removed":    {Continuation{Offset: 10, LeaderPurged: 10}, ""},
		"lacks what was removed":      {Continuation{Offset: 9, LeaderPurged: 10}, MissedPurge},
		"lacks it, by stale metadata": {Continuation{Offset: 9, LeaderPurged: 10, Electable: true}, MissedPurge},
		"lacks it, and may be needed": {Continuation{Offset: 9, LeaderPurged: 10, LeaderCounts: true}, ""},
		"begins to copy":              {Continuation{LeaderPurged: 10, Compacted: 10, Blank: true}, ""},
		"copies under a lease":        {Continuation{Offset: 9, LeaderPurged: 10, Compacted: 10, Leased: true}, ""},

		"has what it was compacted by":   {Continuation{Offset: 10, Compacted: 10}, ""},
		"lacks what it was compacted by": {Continuation{Offset: 9, Compacted: 10}, CompactedByLost},
		"lacks that, and may be needed":  {Continuation{Offset: 9, Compacted: 10, Electable: true}, ""},
	} {
		if got := c.Rebuild(); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
