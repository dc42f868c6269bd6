package controller

import (
	"testing"

	"ottla/internal/protocol"
)

func TestChangedHold(t *testing.T) {
	type hold = protocol.Hold
	const now = 1000
	missed := protocol.Miss{From: 10, To: 20, Records: 8, AtMs: 500}
	old, released := hold{Offset: 50, Version: 7, Missed: missed}, hold{Offset: 50, Version: 7, IdleSinceMs: 100, Released: true, Missed: missed}
	miss := func(from, to int64) hold { return hold{Missed: protocol.Miss{From: from, To: to, Records: to - from}} }
	for name, c := range map[string]struct {
		old       hold
		op        protocol.HoldOp
		arg, want hold
	}{
		"set":                      {old, protocol.SetHold, hold{Offset: 60, Version: 7}, hold{Offset: 60, Version: now, Missed: missed}},
		"set by an older version":  {old, protocol.SetHold, hold{Offset: 60, Version: 6}, old},
		"set after a deletion":     {hold{}, protocol.SetHold, hold{Offset: 60, Version: 7}, hold{}},
		"delete":                   {old, protocol.DeleteHold, old, hold{}},
		"delete an older version":  {old, protocol.DeleteHold, hold{Version: 6}, old},
		"lower":                    {old, protocol.LowerHold, hold{Offset: 30}, hold{Offset: 30, Version: now, Missed: missed}},
		"lower raises nothing":     {old, protocol.LowerHold, hold{Offset: 90}, hold{Offset: 50, Version: now, Missed: missed}},
		"a repeated miss":          {old, protocol.ReportMiss, miss(10, 20), old},
		"a miss that overlaps":     {old, protocol.ReportMiss, miss(15, 25), hold{Offset: 50, Version: 7, Missed: protocol.Miss{From: 10, To: 25, Records: 13, AtMs: now}}},
		"a miss without a hold":    {hold{}, protocol.ReportMiss, miss(0, 5), hold{Version: now, Missed: protocol.Miss{To: 5, Records: 5, AtMs: now}}},
		"a released group is back": {released, protocol.SetHold, hold{Offset: 60, Version: 7}, hold{Offset: 60, Version: now, Missed: protocol.Miss{From: 10, To: 20, Records: 8, AtMs: now}}},
	} {
		if got := changedHold(c.old, protocol.HoldChange{Op: c.op, Hold: c.arg}, now); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
